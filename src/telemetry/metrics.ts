import type { Histogram } from './histogram.js'

/** A metric: what it measures, and by what it is told apart. */
export interface MetricRow {
  readonly type: 'gauge' | 'counter' | 'histogram'
  readonly labels: readonly string[]
  readonly help: string
}

const rowOf =
  (type: MetricRow['type']) =>
  (help: string, ...labels: readonly string[]): MetricRow => ({ type, labels, help })
const [gauge, counter, histogram] = [rowOf('gauge'), rowOf('counter'), rowOf('histogram')]

/** Every metric of clustor, once. docs/reference/metrics.md repeats the table; a test compares the two. */
export const metricTable = {
  clustor_build_info: gauge(
    'Always 1; the labels identify the version and the node.',
    'version',
    'cluster',
    'node',
  ),
  clustor_ready: gauge('1 if /readyz succeeds.'),
  clustor_event_loop_lag_ms: gauge('99th percentile of event-loop delay over the last minute.'),
  clustor_control_age_ms: gauge(
    'Time since the last contact with the leader of `_control`; 0 while in contact.',
  ),
  clustor_strict_fallback_state: gauge(
    '1 while a local partition cannot store durability proofs in `_control`, or the copy of `_control` has expired.',
  ),
  clustor_wal_fsync_latency_ms: histogram('Latency of log segment syncs.'),
  clustor_raft_commit_latency_ms: histogram('Latency from proposal to commit, on the leader.'),
  clustor_proposal_stage_ms: histogram(
    'Proposal latency by stage: queue, disk, quorum, apply.',
    'stage',
  ),
  clustor_proposals_total: counter(
    'Completed proposals by outcome: applied, not-applied or unknown.',
    'outcome',
  ),
  clustor_refusals_total: counter('Proposals that were not applied, by error code.', 'reason'),
  clustor_elections_total: counter('Elections that this node won.'),
  clustor_replica_failures_total: counter(
    'Replicas that have stopped or could not be opened, by error code.',
    'reason',
  ),
  clustor_partition_leader: gauge('1 on the node that leads the partition.', 'partition'),
  clustor_partition_term: gauge('Current Raft term.', 'partition'),
  clustor_partition_commit_index: gauge('Index of the last committed entry.', 'partition'),
  clustor_partition_applied_index: gauge('Index of the last applied entry.', 'partition'),
  clustor_partition_lag_entries: gauge(
    'On the leader, the lag of the slowest replica; elsewhere, entries not yet applied.',
    'partition',
  ),
  clustor_partition_entry_credits: gauge(
    'Additional proposals that the leader would admit now.',
    'partition',
  ),
  clustor_partition_snapshot_age_ms: gauge('Age of the newest snapshot here.', 'partition'),
  clustor_application_active: gauge(
    '1 on the node whose application is the active one, as `/activez` reports it. Only with `standby`.',
    'partition',
  ),
  clustor_application_since_ms: gauge(
    'Unix time at which the active application took over; the labels give its node and the cause.',
    'partition',
    'node',
    'cause',
  ),
  clustor_calls_total: counter(
    'Calls of a state machine, and statements of libraries and mounts, that ran on this node.',
    'partition',
    'kind',
    'name',
  ),
  clustor_call_errors_total: counter(
    'Those calls that threw or were interrupted.',
    'partition',
    'kind',
    'name',
  ),
  clustor_call_time_ms_total: counter(
    'The time that those calls took.',
    'partition',
    'kind',
    'name',
  ),
  clustor_transactions_total: counter(
    'Interactive transactions that held the write lock on this node.',
    'partition',
  ),
  clustor_transactions_expired_total: counter(
    'Those transactions that were rolled back at a time limit.',
    'partition',
  ),
  clustor_transactions_lost_total: counter(
    'Those transactions that were rolled back although their SQL was right, by cause.',
    'partition',
    'cause',
  ),
  clustor_transaction_time_ms_total: counter(
    'How long those transactions kept other writers out.',
    'partition',
  ),
  clustor_transaction_open_ms: gauge(
    'Age of the transaction that holds the write lock on this node; 0 without one.',
    'partition',
  ),
  clustor_transactions_waiting: gauge(
    'Interactive transactions that wait for the write lock on this node.',
    'partition',
  ),
  clustor_write_queue_wait_ms_total: counter(
    "Time that all writes spent in a database's queue, by what held it: call, transaction, task or replication.",
    'partition',
    'holder',
  ),
  clustor_timers_pending: gauge('Timers that have not fired yet.', 'partition'),
  clustor_database_file_bytes: gauge("Size of each of a database's files.", 'partition', 'file'),
  clustor_partitions_not_shown: gauge(
    'Partitions omitted from the metrics because of metricsPartitionsMax.',
  ),
  clustor_disk_free_bytes: gauge('Free space on the volume of the data directory.'),
  clustor_certificate_expiry_ms: gauge(
    "Time until the node's certificate or its CA expires; absent without one.",
  ),
  clustor_disk_log_bytes: gauge('Bytes of all logs of this node.'),
  clustor_backups_failing: gauge('Partitions led by this node whose last backup upload failed.'),
  clustor_backup_age_ms: gauge(
    'The longest that a partition led by this node has had entries waiting since its last backup upload. Absent unless some node has `backupTo`.',
  ),
  clustor_partition_progress_age_ms: gauge(
    'How long work has waited since the last success, by activity: commit, apply, snapshot or backup; 0 while none waits.',
    'partition',
    'activity',
  ),
  clustor_resource_used: gauge(
    'Use of a bounded resource, in bytes or as a count; of the fullest partition if each has its own limit.',
    'resource',
  ),
  clustor_resource_limit: gauge('The limit of a bounded resource.', 'resource'),
  clustor_resource_state: gauge(
    '1 while a bounded resource is near its limit, 2 while it is exhausted, otherwise 0.',
    'resource',
  ),
  clustor_partition_lag_ms: gauge(
    'Age of the oldest entry that is not applied here or, on the leader, that a replica lacks.',
    'partition',
  ),
  clustor_start_time_ms: gauge(
    'When the process started, since 1970; `changes` of it counts restarts.',
  ),
  clustor_log_lines_dropped_total: counter('Log lines that could not be written.'),
  clustor_settings_differing: gauge('Compared settings that differ between the running nodes.'),
} as const satisfies Record<string, MetricRow>

export type MetricName = keyof typeof metricTable
export const metricNames = Object.keys(metricTable) as MetricName[]

type Labels = Readonly<Record<string, string>>

/** One value of a gauge or counter, or one histogram. */
export interface Sample {
  readonly labels: Labels
  readonly value: number | Histogram
}

/** The values of all metrics at one moment; one that is missing has none. */
export type Samples = Readonly<Partial<Record<MetricName, readonly Sample[]>>>

interface Line {
  readonly labels: Readonly<Record<string, string | number>>
  readonly value: number
  readonly metricName?: string
}

/** The lines in which Prometheus reads a sample. */
export function linesOf(metricName: string, { labels, value }: Sample): readonly Line[] {
  if (typeof value === 'number') return [{ labels, value }]
  let count = 0
  const buckets = [...value.bounds, '+Inf'].map((le, at) => {
    count += value.counts[at] ?? 0
    return { labels: { ...labels, le }, value: count, metricName: `${metricName}_bucket` }
  })
  return [
    ...buckets,
    { labels, value: value.sum, metricName: `${metricName}_sum` },
    { labels, value: count, metricName: `${metricName}_count` },
  ]
}
