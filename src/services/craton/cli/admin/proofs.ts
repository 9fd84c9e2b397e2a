import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { homedir } from 'node:os'
import path from 'node:path'
import type { Command } from 'commander'
import type { CratonClient } from '../../client/client.js'
import { CratonError } from '../../core/errors.js'
import { canonicalText } from '../../core/event.js'
import type { CloudEvent } from '../../core/event.js'
import { parseReceipt, verifyReceipt, verifierFor } from '../../core/note.js'
import { logNameOf } from '../../core/origin.js'
import { contentHash, parseHead } from '../../core/record.js'
import { readIdentity } from '../../store/identity.js'
import type { Repair } from '../../store/repair.js'
import { verifyLog } from '../../store/verify.js'
import { common, connect, print } from '../run.js'

/** Every byte of the log is read. */
const repairMs = 3_600_000

interface VerifyOptions {
  readonly dataDir?: string
  readonly receipt?: string
  readonly key?: string
  readonly event?: string
}

/** Commands that prove and check. */
export function addProofCommands(program: Command): void {
  program
    .command('receipt')
    .description('print the receipt of an event, a proof that can be verified offline')
    .argument('<POSITION>')
    .action(receipt)
  program
    .command('verify')
    .description('check a data directory or a receipt, offline')
    .option('--data-dir <PATH>', 'data directory of a node')
    .option('--receipt <FILE>', 'output of craton-admin receipt; - for standard input')
    .option('--event <FILE>', 'with --receipt: also check that the receipt is for this JSON event')
    .option(
      '--key <KEY>',
      'public key of the log; default: the key saved when the receipt was fetched',
    )
    .action(verify)
  const log = program
    .command('log')
    .description('verify or repair the log, or print its public key')
  log
    .command('verify')
    .description('check every byte of the log of a data directory, offline')
    .requiredOption('--data-dir <PATH>', 'data directory of a node')
    .action(verifyDirectory)
  log
    .command('repair')
    .description('check the log of a running node, and replace damaged records from other nodes')
    .action(repair)
  log
    .command('key')
    .description('print the public key of the log')
    .action(async (_options, command: Command) => {
      console.log(await fetchKey(connect(common(command))))
    })
}

async function receipt(position: string, _options: unknown, command: Command): Promise<void> {
  const client = connect(common(command))
  const text = await client.receipt(position)
  rememberKey(await fetchKey(client))
  process.stdout.write(text)
}

function verify(options: VerifyOptions, command: Command): void {
  const { receipt: file, dataDir } = options
  if (file !== undefined) checkReceipt(file, options)
  else if (dataDir !== undefined) verifyDirectory({ dataDir }, command)
  else throw new CratonError('invalid_request', 'say --data-dir PATH or --receipt FILE')
}

function checkReceipt(file: string, options: VerifyOptions): void {
  // A receipt that came by mail may have other line ends.
  const text = `${readFileSync(file === '-' ? 0 : file, 'utf8')
    .replaceAll('\r\n', '\n')
    .trim()}\n`
  const proven = verifyReceipt(text, options.key ?? findKey(text, options.dataDir))
  const problem = typeof proven === 'string' ? proven : checkEvent(proven, options.event)
  if (problem !== null || typeof proven === 'string') {
    console.log(`NOT VALID: ${problem ?? ''}`)
    process.exitCode = 1
    return
  }
  const { position, time } = parseHead(proven.leaf)
  const { origin, size } = proven.checkpoint
  console.log(
    `OK: position ${position} of ${origin}, written at ${time}, is one of its ${size} records`,
  )
}

function checkEvent({ leaf, salt }: { leaf: string; salt: Buffer }, file?: string): string | null {
  if (file === undefined) return null
  const { position, version, ...event } = JSON.parse(readFileSync(file, 'utf8')) as Record<
    string,
    unknown
  >
  const isSame = contentHash(salt, canonicalText(event as CloudEvent)) === parseHead(leaf).content
  return isSame
    ? null
    : `the event in ${file} is not the one at position ${String(position ?? version)}`
}

function verifyDirectory({ dataDir }: { readonly dataDir: string }, command: Command): void {
  const verdict = verifyLog(dataDir)
  const { ok, positions, root, firstBad } = verdict
  print(common(command), verdict, () =>
    ok
      ? `OK: ${positions} records, root ${root}`
      : `DAMAGED at position ${firstBad?.position ?? ''}, ${firstBad?.segment ?? ''} byte ${firstBad?.offset ?? ''}: ${firstBad?.reason ?? ''}`,
  )
  if (!ok) process.exitCode = 1
}

async function repair(_options: unknown, command: Command): Promise<void> {
  const client = connect(common(command))
  const answer = await client.request('POST', '/v1/log/repair', {}, { timeoutMs: repairMs })
  const result = JSON.parse(await answer.text()) as Repair
  const describe = (what: string, places: Repair['repaired']): string[] =>
    places.map(
      ({ segment, first, last }) => `${what}: positions ${first} to ${last}, segment ${segment}`,
    )
  print(common(command), result, () =>
    [
      ...describe('REPAIRED', result.repaired),
      ...describe('DAMAGED, and no other node has them whole', result.damaged),
      `${result.positions} records checked`,
    ].join('\n'),
  )
  if (result.damaged.length > 0) process.exitCode = 1
}

const fetchKey = async (client: CratonClient): Promise<string> =>
  (await (await client.request('GET', '/v1/log/key')).text()).trim()

/** Keys of logs that were met, by origin: as ssh knows its hosts. */
const keysFile = (): string =>
  path.join(
    process.env['XDG_CONFIG_HOME'] ?? path.join(homedir(), '.config'),
    'craton',
    'logs.json',
  )

function knownKeys(): Record<string, string> {
  try {
    return JSON.parse(readFileSync(keysFile(), 'utf8')) as Record<string, string>
  } catch {
    return {}
  }
}

/** @throws forbidden when the log showed another key before. */
function rememberKey(key: string): void {
  const [origin = ''] = key.split('+')
  const known = knownKeys()
  if (known[origin] === key) return
  if (known[origin] !== undefined) {
    const message = `the log ${origin} has another key than when it was first met; if that is right, remove it from ${keysFile()}`
    throw new CratonError('forbidden', message)
  }
  mkdirSync(path.dirname(keysFile()), { recursive: true })
  writeFileSync(keysFile(), `${JSON.stringify({ ...known, [origin]: key }, null, 2)}\n`)
}

function findKey(text: string, dataDirectory: string | undefined): string {
  const [origin = ''] = parseReceipt(text)?.checkpoint.split('\n') ?? []
  const key =
    dataDirectory === undefined ? knownKeys()[origin] : readIdentity(dataDirectory)?.log_key
  if (key === undefined) {
    const message = `the key of ${origin === '' ? 'this log' : origin} is not known here; say --key KEY, which craton-admin log key prints`
    throw new CratonError('not_found', message)
  }
  // A receipt from before a recovery has an earlier origin than the directory.
  return logNameOf(key.split('+')[0] ?? '') === logNameOf(origin) ? verifierFor(origin, key) : key
}
