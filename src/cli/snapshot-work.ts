/** What the nodes are doing about the snapshots and the backup of a partition, for people who wait. */
import { setTimeout as pause } from 'node:timers/promises'
import { jsonLine } from '../base/json-line.js'
import type { Operation } from '../client.js'
import type { Progress, SnapshotStatus } from '../index.js'
import { viewCluster } from './cluster-view.js'
import type { NodeView, ReachedNode } from './cluster-view.js'
import type { CommandContext } from './context.js'
import { askEachNode } from './each-node.js'
import type { NodeAnswer } from './each-node.js'
import type { ClientFlags } from './flags.js'
import { formatProgress, progressMs } from './progress-notes.js'

/** A state of gigabytes takes its time. */
export const workTimeoutMs = 600_000

/** As `askEachNode`, and tells every second how far each node is. */
export const askWithProgress = <Answer>(
  operation: Operation,
  flags: ClientFlags,
  context: CommandContext,
): Promise<readonly NodeAnswer<Answer>[]> =>
  withProgress(askEachNode<Answer>(operation, flags, context), flags, context)

export async function withProgress<Result>(
  work: Promise<Result>,
  flags: ClientFlags,
  { output }: CommandContext,
): Promise<Result> {
  const done = new AbortController()
  // It ends by the signal alone, and whatever else goes wrong is told by the work itself.
  watch(flags, output, done.signal).catch(() => undefined)
  try {
    return await work
  } finally {
    done.abort()
  }
}

async function watch(
  { endpoints, partition, identity, json }: ClientFlags,
  output: CommandContext['output'],
  signal: AbortSignal,
): Promise<never> {
  for (;;) {
    await pause(progressMs, undefined, { signal })
    const nodes = await viewCluster(endpoints, partition, signal, identity)
    for (const view of nodes.filter((each) => each.reachable)) {
      const node = view.nodeId
      for (const progress of workOf(view)) {
        output.note(json ? jsonLine({ node, progress }) : `${node}: ${formatProgress(progress)}`)
      }
    }
  }
}

/** Lines for `clustor status`: what keeps the logs, what is under way, how far the backup is. */
export function snapshotRemarks(nodes: readonly NodeView[]): readonly string[] {
  const saidBy = new Map<string, readonly string[]>()
  for (const node of nodes.filter((each) => each.reachable)) {
    for (const remark of remarksOf(node))
      saidBy.set(remark, [...(saidBy.get(remark) ?? []), node.nodeId])
  }
  return [...saidBy].map(([remark, names]) => `${names.join(', ')}: ${remark}`)
}

function* remarksOf(node: ReachedNode): Generator<string> {
  const { keepsLog, incoming, backup } = snapshotsOf(node)
  if (keepsLog !== undefined) yield `log kept: ${keepsLog}`
  yield* workOf(node).map(formatProgress)
  if (typeof incoming?.lastError === 'string') yield `the transfer waits: ${incoming.lastError}`
  if (typeof backup?.index === 'number') yield `backed up to entry ${backup.index}`
  if (typeof backup?.lastError === 'string') yield `the backup fails: ${backup.lastError}`
}

function workOf(node: ReachedNode): readonly Progress[] {
  const { progress, backup, incoming } = snapshotsOf(node)
  const receiving = incoming && {
    step: `receiving the snapshot of entry ${incoming.index}`,
    unit: 'bytes' as const,
    done: incoming.bytes,
    total: incoming.totalBytes,
  }
  return [progress, backup?.progress, receiving].flatMap((each) => each ?? [])
}

/** A node of an older version says less. */
const snapshotsOf = ({ details }: ReachedNode): Partial<SnapshotStatus> =>
  (details as { readonly snapshots?: SnapshotStatus | null }).snapshots ?? {}
