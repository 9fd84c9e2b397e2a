import type { TimeCount } from '../../native/log-stats.js'
import { Histogram, latencyBoundsMs } from '../../telemetry/histogram.js'
import type { Sample, Samples } from '../../telemetry/metrics.js'
import { packageVersion } from '../../telemetry/package-version.js'
import type { NodeStatus } from '../../replica/status/node-status.js'
import type { PartitionStatus } from '../../replica/status/partition-status.js'

/** What the metrics of a node are made of, besides its status. */
export interface MetricParts {
  readonly status: NodeStatus
  readonly isReady: boolean
  readonly diskFreeBytes: number | null
  readonly eventLoopLagMs: number
  readonly controlAgeMs: number
  readonly isInStrictFallback: boolean
  /** Until the node's certificate ends; null without one. */
  readonly certificateMs: number | null
  readonly syncTimes: Iterable<readonly TimeCount[]>
  /** Of replicas, by error code. */
  readonly failureCounts: Readonly<Record<string, number>>
  /** Of the partitions, those to show. */
  readonly shown: readonly PartitionStatus[]
}

/** Gauges of a node and its partitions, and the times of its disk. */
export function nodeSamples(parts: MetricParts): Samples {
  const { cluster, node, partitions } = parts.status
  const logBytes = partitions.reduce((sum, { log }) => sum + log.diskBytes, 0)
  // A series that begins with its first failure shows no increase.
  const failureCounts = { ERR_IO: 0, ERR_LOG_POISONED: 0, ...parts.failureCounts }
  return {
    clustor_build_info: [{ labels: { version: packageVersion, cluster, node }, value: 1 }],
    clustor_ready: single(Number(parts.isReady)),
    clustor_event_loop_lag_ms: single(parts.eventLoopLagMs),
    clustor_control_age_ms: single(parts.controlAgeMs),
    clustor_strict_fallback_state: single(Number(parts.isInStrictFallback)),
    clustor_wal_fsync_latency_ms: single(syncHistogram(parts)),
    clustor_partitions_not_shown: single(partitions.length - parts.shown.length),
    clustor_disk_free_bytes: parts.diskFreeBytes === null ? [] : single(parts.diskFreeBytes),
    clustor_disk_log_bytes: single(logBytes),
    clustor_certificate_expiry_ms: parts.certificateMs === null ? [] : single(parts.certificateMs),
    clustor_backups_failing: single(partitions.filter(isBackupFailing).length),
    clustor_replica_failures_total: Object.entries(failureCounts).map(([reason, value]) => ({
      labels: { reason },
      value,
    })),
    ...partitionSamples(parts.shown),
  }
}

const single = (value: number | Histogram): readonly Sample[] => [{ labels: {}, value }]

const isBackupFailing = ({ snapshots }: PartitionStatus): boolean =>
  typeof snapshots?.backup?.lastError === 'string'

function partitionSamples(shown: readonly PartitionStatus[]): Samples {
  const each = (value: (status: PartitionStatus) => number): readonly Sample[] =>
    shown.map((status) => ({ labels: { partition: status.partition }, value: value(status) }))
  return {
    clustor_partition_leader: each(({ role }) => Number(role === 'leader')),
    clustor_partition_term: each(({ term }) => term),
    clustor_partition_commit_index: each(({ commitIndex }) => commitIndex),
    clustor_partition_applied_index: each(({ appliedIndex }) => appliedIndex),
    clustor_partition_lag_entries: each(lagOf),
    clustor_partition_entry_credits: shown.flatMap(({ partition, flow }) =>
      flow === null ? [] : [{ labels: { partition }, value: flow.entryCredits }],
    ),
    clustor_partition_snapshot_age_ms: shown.flatMap(({ partition, snapshots }) => {
      const value = snapshots?.ageMs ?? null
      return value === null ? [] : [{ labels: { partition }, value }]
    }),
  }
}

function lagOf({ role, peers, lastIndex, commitIndex, appliedIndex }: PartitionStatus): number {
  if (role !== 'leader') return commitIndex - appliedIndex
  return Math.max(0, ...peers.map(({ matchIndex }) => lastIndex - matchIndex))
}

function syncHistogram({ syncTimes, status }: MetricParts): Histogram {
  const histogram = new Histogram(latencyBoundsMs)
  for (const times of syncTimes) {
    for (const { upToMs, count } of times) histogram.observe(upToMs, count)
  }
  // Buckets say how many, the log itself how long they took together.
  histogram.sum =
    status.partitions.reduce((sum, { log }) => sum + log.stages.sync.totalUs, 0) / 1_000
  return histogram
}

/** Finds the partitions with the most writes since it was last asked. */
export class BusiestPartitions {
  readonly #countMax: number
  #commitIndexes = new Map<string, number>()

  constructor(countMax: number) {
    this.#countMax = countMax
  }

  of(partitions: readonly PartitionStatus[]): readonly PartitionStatus[] {
    const before = this.#commitIndexes
    this.#commitIndexes = new Map(
      partitions.map(({ partition, commitIndex }) => [partition, commitIndex]),
    )
    if (partitions.length <= this.#countMax) return partitions
    const writes = ({ partition, commitIndex }: PartitionStatus): number =>
      commitIndex - (before.get(partition) ?? 0)
    return partitions.toSorted((a, b) => writes(b) - writes(a)).slice(0, this.#countMax)
  }
}
