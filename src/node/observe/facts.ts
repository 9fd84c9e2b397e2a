import type { ReplicaId } from '../../base/ids.js'
import { databaseFailed } from '../../machine/storage/storage.js'
import type { PartitionStatus } from '../../replica/status/partition-status.js'
import type { Facts, LagFacts, LostQuorumFacts, PartitionFacts } from '../../telemetry/facts.js'
import type { NodeStatus } from '../../replica/status/node-status.js'
import type { ReplicaLags } from './replica-lags.js'

/** The other side has answered with one of these. */
const rejections: readonly string[] = [
  'ERR_CERTIFICATE',
  'ERR_CLUSTER_MISMATCH',
  'ERR_REPLICA_MISMATCH',
  'ERR_VERSION_MISMATCH',
]

/** A partition needs a majority of each set. */
export interface PartitionVoters {
  readonly partition: string
  readonly voterSets: readonly (readonly ReplicaId[])[]
}

/** What a status says of partitions and neighbours. */
export function factsOf(
  { partitions, peers }: NodeStatus,
  whyNotSettled: (partition: string) => string | null,
  control: PartitionStatus | undefined,
  lags: ReplicaLags,
  sleeping: () => readonly PartitionVoters[],
): Pick<Facts, 'partitions' | 'unreachable' | 'connected' | 'lostQuorums' | 'controlError'> {
  const connected = new Set(peers.flatMap(({ state, node }) => (state === 'connected' ? node : [])))
  const absent = peers.filter(({ state, lastError }) => state !== 'connected' && lastError !== null)
  const all = control === undefined ? partitions : [...partitions, control]
  return {
    partitions: partitions.map((status) => ({
      ...partitionFacts(status, connected, lags),
      placementWaitsFor: status.role === 'leader' ? whyNotSettled(status.partition) : null,
    })),
    controlError: control === undefined ? null : failureOf(control),
    connected: [...connected],
    lostQuorums:
      absent.length === 0
        ? []
        : [...all.map(votersOf), ...sleeping()].flatMap((each) => lostQuorumOf(each, absent)),
    unreachable: absent.map(({ node, address, lastError }) => ({
      node,
      address,
      error: lastError?.message ?? '',
      isRejected: rejections.includes(lastError?.code ?? ''),
    })),
  }
}

/** The error that has stopped a replica; null if it runs, or was closed. */
function failureOf({ troubles }: PartitionStatus): string | null {
  return /^stopped: (?!ERR_CLOSED:)(.*)/s.exec(troubles[0] ?? '')?.[1] ?? null
}

/** During a change of members, both sets of voters need a majority. */
const votersOf = ({ partition, configuration }: PartitionStatus): PartitionVoters => ({
  partition,
  voterSets: [configuration.incoming, configuration.outgoing],
})

function lostQuorumOf(
  { partition, voterSets }: PartitionVoters,
  absent: NodeStatus['peers'],
): LostQuorumFacts[] {
  const lost = voterSets.flatMap((voters) => {
    const missing = absent.filter(({ replica }) => voters.includes(replica))
    return 2 * missing.length >= voters.length ? missing.map(({ node }) => node) : []
  })
  return lost.length === 0 ? [] : [{ partition, absent: [...new Set(lost)].sort() }]
}

function partitionFacts(
  status: PartitionStatus,
  connected: ReadonlySet<string>,
  lags: ReplicaLags,
): Omit<PartitionFacts, 'placementWaitsFor'> {
  const { partition, role, term, leader, log, troubles, peers, lastIndex, snapshots } = status
  const named = peers.map((peer) => ({ ...peer, node: peer.node ?? `replica ${peer.replica}` }))
  return {
    partition,
    role,
    term,
    leader,
    stopped:
      role === 'stopped' ? (troubles[0]?.replace(/^stopped: /, '') ?? 'it was closed') : null,
    isApplyFault:
      role === 'stopped' &&
      troubles[0]?.startsWith('stopped: ERR_APPLY_FAULT:') === true &&
      !troubles[0].includes(databaseFailed),
    diskFull: role === 'stopped' ? null : status.diskFull,
    stalledMs: log.stalledMs,
    // An idle partition hears nothing of anybody for a while; who is connected would answer.
    silent: named
      .filter(({ recentActive, node }) => !recentActive && !connected.has(node))
      .map(({ node }) => node),
    behind: named
      .filter(({ matchIndex }) => matchIndex < lastIndex)
      .map(({ node, matchIndex }) => ({
        ...lagFacts(node, lastIndex - matchIndex, log),
        lagMs: lags.replicaLagMs(partition, matchIndex),
      })),
    applyLagMs: lags.applyLagMs(status),
    unapplied: status.commitIndex - status.appliedIndex,
    frozen: role === 'leader' && status.fence.isFrozen ? status.fence.epoch : null,
    snapshotsPaused: snapshots?.pausedFor ?? null,
    backupError: snapshots?.backup?.lastError ?? null,
    backupSharedUntilMs: snapshots?.backup?.sharedUntilMs,
    backupAheadMs: snapshots?.backup?.aheadMs,
    snapshotError: snapshots?.lastError ?? null,
    transferError: snapshots?.incoming?.isDiskError === true ? snapshots.incoming.lastError : null,
  }
}

/** Entries of a log are alike enough to say how much a number of them is. */
function lagFacts(
  node: string,
  entries: number,
  log: PartitionStatus['log'],
): Omit<LagFacts, 'lagMs'> {
  const { firstIndex, lastIndex, diskBytes } = log
  const bytes = Math.round((diskBytes * entries) / Math.max(1, lastIndex - firstIndex + 1))
  return { node, entries, bytes, needsSnapshot: lastIndex - entries < firstIndex - 1 }
}
