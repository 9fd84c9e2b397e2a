import { setTimeout as pause } from 'node:timers/promises'
import type { Command } from 'commander'
import { jsonLine } from '../../base/json-line.js'
import { ClustorError } from '../../client.js'
import type { CommandContext } from '../context.js'
import { askEachNode } from '../each-node.js'
import type { NodeAnswer } from '../each-node.js'
import { exitCodes } from '../exit-codes.js'
import type { ClientFlags } from '../flags.js'
import { addClientFlags } from '../flags.js'
import { formatAge, formatSize } from '../quantities.js'
import { withProgress } from '../snapshot-work.js'
import { formatTable } from '../tables.js'

interface RepairFlags extends ClientFlags {
  readonly forget?: true
  readonly wait?: true
}

interface Repair {
  readonly partition: string
  readonly damage: string
  readonly sinceMs: number
  readonly state: string
  readonly obstacle: string | null
}

interface Report {
  readonly node: string
  readonly repairs: readonly Repair[]
  readonly aside: readonly { readonly directory: string; readonly bytes: number }[]
}

const forgetTimeoutMs = 24 * 60 * 60 * 1000
const slowForgetMs = 10_000
/** Of one node; more are summed up. */
const asideLinesMax = 20

/** `clustor repair`: what nodes do about damaged data by themselves, and the same by hand. */
export function addRepair(program: Command, context: CommandContext): void {
  const command = program
    .command('repair')
    .description('show or start repairs of corrupt replicas')
    .argument('[node]', "replace this node's replica of --partition with a copy from the others")
    .option('--wait', 'show progress until all repairs are done')
    .option('--forget', 'delete the files that repairs set aside, on every node')
  addClientFlags(command, context).action((node: string | undefined, flags: RepairFlags) => {
    // A node wakes each sleeping partition for its question. The client still gives up on one that goes silent.
    const isOpenEnded = flags.forget && command.getOptionValueSource('timeout') === 'default'
    return repair(node, isOpenEnded ? { ...flags, timeout: forgetTimeoutMs } : flags, context)
  })
}

async function repair(
  node: string | undefined,
  flags: RepairFlags,
  context: CommandContext,
): Promise<void> {
  if (node !== undefined && flags.forget) {
    throw new ClustorError('ERR_INVALID_ARGUMENT', 'name a node, or say --forget: not both')
  }
  const { partition } = flags
  const operation =
    node === undefined
      ? { operation: flags.forget ? 'forget-damaged' : 'repairs' }
      : { operation: 'repair', node, partition }
  const asked = askEachNode<Report>(operation, { ...flags, partition: null }, context)
  const first = await (flags.forget && !flags.json ? explainIfSlow(asked, context) : asked)
  const answers = flags.wait
    ? await withProgress(untilDone(first, flags, context), flags, context)
    : first
  print(answers, flags, context)
  // One that has refused may be the node.
  const isFound = answers.some((each) => 'error' in each || each.answer.node === node)
  if (node === undefined || isFound) return
  context.exitCode = exitCodes.failed
  context.output.note(`none of the endpoints is node ${node}`)
}

function explainIfSlow<Result>(work: Promise<Result>, { output }: CommandContext): Promise<Result> {
  const note =
    'still comparing the copies with their partitions, which takes minutes for thousands of sleeping ones; the nodes go on if you stop this command'
  const timer = setTimeout(() => output.note(note), slowForgetMs)
  return work.finally(() => clearTimeout(timer))
}

const lookMs = 250

/** Tells every state of a repair once. */
async function untilDone(
  first: readonly NodeAnswer<Report>[],
  flags: RepairFlags,
  context: CommandContext,
): Promise<readonly NodeAnswer<Report>[]> {
  const told = new Set<string>()
  for (let answers = first; ;) {
    const notes = answers.flatMap((each) => ('error' in each ? [] : notesOf(each.answer, flags)))
    if (notes.length === 0) return answers
    for (const note of notes.filter((each) => !told.has(each))) {
      told.add(note)
      context.output.note(note)
    }
    await pause(lookMs, undefined, { signal: context.signal })
    answers = await askEachNode({ operation: 'repairs' }, { ...flags, partition: null }, context)
  }
}

const notesOf = ({ node, repairs }: Report, { json }: RepairFlags): readonly string[] =>
  repairs
    .filter(({ state }) => state !== 'done')
    .map((each) =>
      json ? jsonLine({ node, repair: each }) : `${node}: ${each.partition}: ${stateOf(each)}`,
    )

function print(
  answers: readonly NodeAnswer<Report>[],
  { json, forget }: RepairFlags,
  { output }: CommandContext,
): void {
  const reports = answers.flatMap((each) => ('error' in each ? [] : each.answer))
  for (const each of answers) {
    if ('error' in each) output.note(`${each.endpoint}: ${each.error.message} (${each.error.code})`)
  }
  if (json) {
    for (const report of reports) output.json(report)
    return
  }
  const rows = reports.flatMap(({ node, repairs }) => repairs.map((each) => rowOf(node, each)))
  const head = ['node', 'partition', 'since', 'state', 'damage']
  if (rows.length > 0) output.line(formatTable(head, rows, output, ['since']))
  else if (!forget && reports.length > 0)
    output.line('no corruption was found since the nodes started')
  for (const { node, aside } of reports) {
    const what = forget ? 'removed' : 'set aside'
    for (const { directory, bytes } of aside.slice(0, asideLinesMax))
      output.line(`${node}: ${formatSize(bytes)} ${what}: ${directory}`)
    const rest = aside.slice(asideLinesMax)
    const size = formatSize(rest.reduce((sum, { bytes }) => sum + bytes, 0))
    if (rest.length > 0) output.line(`${node}: ${size} ${what} in ${rest.length} more directories`)
  }
}

function rowOf(node: string, found: Repair): string[] {
  const { partition, sinceMs, damage } = found
  return [node, partition, formatAge(Date.now() - sinceMs), stateOf(found), damage]
}

const stateOf = ({ state, obstacle }: Repair): string =>
  obstacle === null ? state : `${state}: ${obstacle}`
