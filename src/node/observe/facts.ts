import type { PartitionStatus } from '../../replica/partition-status.js'
import type { Facts, LagFacts, PartitionFacts } from '../../telemetry/facts.js'
import type { NodeStatus } from '../node-status.js'

/** Entries that a replica may lack before it is worth a word: less than a second of a busy partition. */
const behindEntriesMin = 10_000
/** Fewer syncs say too little about a disk. */
const syncsMin = 128

/** What a status says of partitions and neighbours. */
export function factsOf(
  { partitions, peers }: NodeStatus,
  whyNotSettled: (partition: string) => string | null,
): Pick<Facts, 'partitions' | 'unreachable' | 'syncMs'> {
  const connected = new Set(peers.flatMap(({ state, node }) => (state === 'connected' ? node : [])))
  return {
    partitions: partitions.map((status) => ({
      ...partitionFacts(status, connected),
      placementWaitsFor: status.role === 'leader' ? whyNotSettled(status.partition) : null,
    })),
    syncMs: averageSyncMs(partitions),
    unreachable: peers
      .filter(({ state, lastError }) => state !== 'connected' && lastError !== null)
      .map(({ node, address, lastError }) => ({ node, address, error: lastError?.message ?? '' })),
  }
}

function averageSyncMs(partitions: readonly PartitionStatus[]): number {
  const syncs = partitions.map(({ log }) => log.stages.sync)
  const count = syncs.reduce((sum, each) => sum + each.count, 0)
  const totalUs = syncs.reduce((sum, each) => sum + each.totalUs, 0)
  return count < syncsMin ? 0 : Math.round(totalUs / count / 1_000)
}

function partitionFacts(
  status: PartitionStatus,
  connected: ReadonlySet<string>,
): Omit<PartitionFacts, 'placementWaitsFor'> {
  const { partition, role, term, leader, log, troubles, peers, lastIndex, snapshots } = status
  const named = peers.map((peer) => ({ ...peer, node: peer.node ?? `replica ${peer.replica}` }))
  return {
    partition,
    role,
    term,
    leader,
    stopped: role === 'stopped' ? (troubles[0] ?? 'it was closed') : null,
    isApplyFault:
      role === 'stopped' && troubles[0]?.startsWith('stopped: ERR_APPLY_FAULT:') === true,
    diskFull: role === 'stopped' ? null : status.diskFull,
    stalledMs: log.stalledMs,
    // An idle partition hears nothing of anybody for a while; who is connected would answer.
    silent: named
      .filter(({ recentActive, node }) => !recentActive && !connected.has(node))
      .map(({ node }) => node),
    behind: named
      .filter(({ matchIndex }) => lastIndex - matchIndex >= behindEntriesMin)
      .map(({ node, matchIndex }) => lagFacts(node, lastIndex - matchIndex, log)),
    unapplied: status.commitIndex - status.appliedIndex,
    frozen: role === 'leader' && status.fence.isFrozen ? status.fence.epoch : null,
    snapshotsPaused: snapshots?.pausedFor ?? null,
    backupError: snapshots?.backup?.lastError ?? null,
    snapshotError: snapshots?.lastError ?? null,
  }
}

/** Entries of a log are alike enough to say how much a number of them is. */
function lagFacts(node: string, entries: number, log: PartitionStatus['log']): LagFacts {
  const { firstIndex, lastIndex, diskBytes } = log
  const bytes = Math.round((diskBytes * entries) / Math.max(1, lastIndex - firstIndex + 1))
  return { node, entries, bytes, needsSnapshot: lastIndex - entries < firstIndex - 1 }
}
