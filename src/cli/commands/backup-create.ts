/** `clustor backup create`: asks the leader of each partition to bring its backup up to date. */
import { setTimeout as pause } from 'node:timers/promises'

import { connectToAny } from '../connect.js'
import type { CommandContext } from '../context.js'
import { printAnswers } from '../each-node.js'
import type { NodeAnswer } from '../each-node.js'
import { exitCodes } from '../exit-codes.js'
import type { ClientFlags } from '../flags.js'
import { nodesAt } from '../member-endpoints.js'
import { askWithProgress } from '../snapshot-work.js'
import { formatTable } from '../tables.js'

type Answers = readonly NodeAnswer<{ readonly index: number }>[]

const control = '_control'
/** Nobody leads during an election, which ends within a few of these pauses. */
const election = { pauseMs: 500, pausesMax: 10 }
/** For finding the partitions; the uploads have the deadline of `--timeout`. */
const listMs = 10_000

/** Backs up the partition that the flags name. */
export async function createOne(flags: ClientFlags, context: CommandContext): Promise<void> {
  const answers = await askLeader(flags, context)
  context.exitCode = answers.every((each) => 'answer' in each) ? exitCodes.ok : exitCodes.failed
  const row = ({ index }: { index: number }): string[][] => [[String(index)]]
  printAnswers(answers, ['last entry'], row, { flags, output: context.output })
}

/** Backs up every partition and `_control`, so that the whole cluster can be restored. */
export async function createAll(flags: ClientFlags, context: CommandContext): Promise<void> {
  const results = new Map<string, Answers>()
  const backUp = async (partition: string): Promise<void> => {
    results.set(partition, await askLeader({ ...flags, partition }, context))
  }
  const first = await listPartitions(flags, context)
  for (const partition of first) await backUp(partition)
  await backUp(control)
  // `_control` may have recorded creations and deletions meanwhile.
  const last = await listPartitions(flags, context)
  for (const partition of last.filter((name) => !first.includes(name))) await backUp(partition)
  for (const partition of first.filter((name) => !last.includes(name))) results.delete(partition)
  if (isNotBackedUp(results.get(control) ?? [], results.size, context)) results.delete(control)
  const isDone = [...results.values()].flat().every((each) => 'answer' in each)
  context.exitCode = isDone ? exitCodes.ok : exitCodes.failed
  print(results, flags, context)
}

async function listPartitions(
  flags: ClientFlags,
  context: CommandContext,
): Promise<readonly string[]> {
  const timeout = Math.min(flags.timeout, listMs)
  await using client = await connectToAny({ ...flags, timeout }, context)
  return (await client.cluster.partitions()).map(({ partition }) => partition)
}

/** Whether `_control` has no backup by design: the cluster has no control plane, or has not finished an upgrade. */
function isNotBackedUp(answers: Answers, resultCount: number, { output }: CommandContext): boolean {
  const codes = answers.map((each) => ('error' in each ? each.error.code : null))
  if (codes.every((code) => code === 'ERR_PARTITION_UNKNOWN')) return true
  // A node of an earlier version answers that `_control` has no backup configured.
  const isClosed = codes.includes('ERR_GATE_CLOSED') || codes.includes('ERR_INVALID_ARGUMENT')
  if (!isClosed || resultCount === 1) return false
  output.note(
    'warning: _control was not backed up, so a restore would lose roles and revocations; it needs backupTo on every node and `clustor upgrade finalize`',
  )
  return true
}

/** @returns the leader's answer, or else the errors that explain why there is none. */
async function askLeader(given: ClientFlags, context: CommandContext): Promise<Answers> {
  let flags = given
  for (let pauses = 0; ; pauses++) {
    const answers: Answers = await askWithProgress({ operation: 'backup' }, flags, context)
    const shipped = answers.filter((each) => 'answer' in each)
    if (shipped.length > 0) return shipped
    const codes = answers.map((each) => ('error' in each ? each.error.code : null))
    const isElsewhere = codes.some((code) => code === 'ERR_NOT_LEADER')
    if (pauses === 0 && (isElsewhere || codes.includes('ERR_PARTITION_UNKNOWN'))) {
      flags = { ...flags, endpoints: await allEndpoints(flags, context) }
      continue
    }
    const isLeaderless =
      isElsewhere && codes.every((code) => code === 'ERR_NOT_LEADER' || code === 'ERR_UNAVAILABLE')
    if (!isLeaderless || pauses === election.pausesMax) {
      const failed = answers.filter((_, at) => codes[at] !== 'ERR_NOT_LEADER')
      return failed.length > 0 && !isLeaderless ? failed : answers
    }
    await pause(election.pauseMs, undefined, { signal: context.signal })
  }
}

/** The leader need not be among the nodes that were named. */
async function allEndpoints(
  { endpoints, identity, cluster }: ClientFlags,
  { signal }: CommandContext,
): Promise<readonly string[]> {
  const nodes = await nodesAt({ endpoints, identity, cluster, signal })
  const listed = nodes.map(({ clientListen }) => clientListen).filter((each) => each !== '')
  return listed.every((each) => endpoints.includes(each))
    ? endpoints
    : [...new Set([...endpoints, ...listed])]
}

function print(
  results: ReadonlyMap<string, Answers>,
  { json }: ClientFlags,
  { output }: CommandContext,
): void {
  const all = [...results].flatMap(([partition, answers]) =>
    answers.map((each) => ({ partition, ...each })),
  )
  const rows: string[][] = []
  for (const each of all) {
    const { partition, endpoint } = each
    if ('error' in each) {
      const { code, message } = each.error
      if (json) output.json({ partition, endpoint, error: { code, message } })
      else output.note(`${partition} on ${endpoint}: ${message} (${code})`)
    } else if (!json) rows.push([endpoint, partition, String(each.answer.index)])
    // Scripts expect one line for each of their own partitions.
    else if (partition !== control) output.json(each)
  }
  if (rows.length === 0) return
  output.line(formatTable(['node', 'partition', 'last entry'], rows, output, ['last entry']))
}
