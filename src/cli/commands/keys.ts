import type { Command } from 'commander'
import type { KeyRow } from '../../control.js'
import { createKeyFile, rotateKeyFile, type KeyFileSummary } from '../../log.js'
import type { CommandContext } from '../context.js'
import { addClientFlags, readPositive } from '../flags.js'
import type { ClientFlags } from '../flags.js'
import { administer } from './nodes.js'

interface KeysFlags {
  readonly json?: true
}

/** `clustor keys`: makes the files that `--keys` and the setting keysFile name. */
export function addKeys(program: Command, context: CommandContext): void {
  const keys = program.command('keys').description('create and rotate encryption keys')
  const file = 'the key file; only its owner may read it'
  keys
    .command('create')
    .description('create a key file with one data key and one MAC key')
    .argument('<file>', file)
    .option('--json', 'print JSON')
    .action((path: string, flags: KeysFlags) => {
      print('created', createKeyFile(path), flags, context)
    })
  keys
    .command('rotate')
    .description('add a data key and a MAC key under the next epochs; older ones stay')
    .argument('<file>', file)
    .option('--json', 'print JSON')
    .action((path: string, flags: KeysFlags) => {
      print('rotated', rotateKeyFile(path), flags, context)
    })
  addStatus(keys, context)
  addActivate(keys, context)
}

function addStatus(keys: Command, context: CommandContext): void {
  const command = keys.command('status').description('show the key epochs of every node')
  addClientFlags(command, context).action((flags: ClientFlags) =>
    administer(flags, context, async (cluster) => {
      const nodes = await cluster.keys()
      const head = ['node', 'writes with', 'holds', 'newest fingerprint', '']
      return { table: { head, rows: nodes.map(cellsOf) }, json: { nodes } }
    }),
  )
}

const cellsOf = ({ node, active, fingerprints, problem }: KeyRow): string[] => [
  node,
  active === 0 ? 'no keys' : String(active ?? '-'),
  Object.keys(fingerprints).join(','),
  Object.values(fingerprints).at(-1) ?? '',
  problem ?? '',
]

function addActivate(keys: Command, context: CommandContext): void {
  const command = keys
    .command('activate')
    .description('switch all nodes to a key epoch once they all hold it')
    .argument('[epoch]', 'by default the newest that a node holds', readPositive)
  addClientFlags(command, context).action((epoch: number | undefined, flags: ClientFlags) =>
    administer(flags, context, async (cluster) => {
      const asked = epoch === undefined ? {} : { epoch }
      const json = await cluster.activateKeys({ ...asked, timeoutMs: flags.timeout })
      return { line: `every node writes with key epoch ${json.epoch}`, json }
    }),
  )
}

function print(
  done: string,
  found: KeyFileSummary,
  flags: KeysFlags,
  { output }: CommandContext,
): void {
  if (flags.json) {
    output.json(found)
    return
  }
  const { path, activeDek, activeMac, dekEpochs, macEpochs } = found
  output.line(`${done} ${path}: new segments use data key ${activeDek} and MAC key ${activeMac}`)
  if (done === 'created')
    output.line('Keep a copy of it elsewhere: without its keys a log is lost.')
  else {
    output.line(`It holds data keys ${dekEpochs.join(', ')} and MAC keys ${macEpochs.join(', ')}.`)
    output.line('For a cluster: copy it to every node, then run clustor keys activate.')
  }
}
