/** A metric: what it measures, and by what its values are told apart. */
export interface MetricRow {
  readonly type: 'gauge' | 'counter'
  readonly labels: readonly string[]
  readonly help: string
}

/** One value of a metric. */
export interface Sample {
  readonly labels: Readonly<Record<string, string>>
  readonly value: number
}

const gauge = (help: string, ...labels: string[]): MetricRow => ({ type: 'gauge', labels, help })
const counter = (help: string, ...labels: string[]): MetricRow => ({
  type: 'counter',
  labels,
  help,
})

/** Every metric of ceptra, once. docs/operational_runbook.md repeats the table; a test compares the two. */
export const metricTable = {
  clustor_feed_staleness_ms: gauge('Time since a feed of the control plane was read last.', 'feed'),
  clustor_feed_latency_ms: gauge('How long the last read of a feed took.', 'feed'),
  clustor_system_logs_total: counter('Events of the system log, which stderr has too.', 'kind'),
  ceptra_ready_partitions_ratio: gauge('Critical partitions that are ready, from 0 to 1.'),
  ceptra_partition_ready: gauge('1 while a partition is ready.', 'partition_id'),
  ceptra_partitions_total: gauge('Partitions of this node.'),
  ceptra_partition_committed_index: gauge('Index of the last committed entry.', 'partition_id'),
  ceptra_partition_match_index: gauge(
    'Up to where a replica has the log; the leader knows.',
    'partition_id',
    'replica_id',
  ),
  ceptra_partition_last_index: gauge(
    'The last entry applied, or in the log.',
    'partition_id',
    'kind',
  ),
  ceptra_partition_term: gauge('The Raft term.', 'partition_id'),
  ceptra_partition_leader_known: gauge('1 while a leader is known.', 'partition_id'),
  ceptra_partition_leader_info: gauge(
    '1; the label names the leader.',
    'partition_id',
    'leader_id',
  ),
  ceptra_partition_pending_entries: gauge('Entries that wait.', 'partition_id', 'status'),
  ceptra_pending_entries_total: gauge('Entries that wait, of all partitions.'),
  ceptra_apply_lag_ms: gauge(
    'How long committed entries have waited for the engine.',
    'partition_id',
  ),
  ceptra_replication_lag_ms: gauge('How far the slowest follower is behind.', 'partition_id'),
  ceptra_applied_events_total: counter('Events that the engine has evaluated.', 'partition_id'),
  ceptra_apply_dedup_skipped_total: counter('Events that had come before.', 'partition_id'),
  ceptra_dedup_window_ms: gauge('How far back events are known.', 'partition_id'),
  ceptra_derived_emissions_total: counter('Derived events.', 'partition_id'),
  ceptra_emission_drops_total: counter(
    'Derived events dropped before every sink had them.',
    'partition_id',
  ),
  ceptra_emission_refusals_total: counter(
    'Derived events that a sink refused, and that were set aside.',
    'partition_id',
  ),
  ceptra_sink_failing: gauge(
    '1 while requests to a sink fail and are retried.',
    'partition_id',
    'sink',
  ),
  ceptra_sink_secret_unreadable: gauge('Sinks whose files this node cannot use.'),
  ceptra_ap_watermark_ts_ms: gauge('Up to when windows are complete.', 'partition_id', 'bundle'),
  ceptra_ap_late_events_total: counter(
    "Samples dropped as late, and events far from the leader's clock.",
    'partition_id',
    'bundle',
    'reason',
  ),
  ceptra_uncounted_events_total: counter(
    'Accepted events that a bundle did not count: late, no_room or not_a_number.',
    'partition_id',
    'bundle',
    'reason',
  ),
  ceptra_state_bytes: gauge('Memory charged to state_bytes_max.', 'partition_id'),
  ceptra_state_full: gauge('1 while new series and lanes are refused.', 'partition_id'),
  ceptra_clock_skew_ms: gauge(
    'How far the newest time in the log is ahead of the clock of this node.',
    'partition_id',
  ),
  ceptra_rule_errors_total: counter('Expressions without a value.', 'partition_id', 'bundle'),
  ceptra_definition_lane_overflow_total: counter(
    'Samples, alerts and deadlines beyond the limits of a query or rule.',
    'partition_id',
    'bundle',
  ),
  ceptra_rule_matches_total: counter(
    'Evaluations of a rule that were true.',
    'partition_id',
    'bundle',
    'rule',
  ),
  ceptra_rule_failures_total: counter(
    'Evaluations that failed; optional fields do not count.',
    'partition_id',
    'bundle',
    'rule',
  ),
  ceptra_rule_failing: gauge('1 while a rule keeps failing.', 'partition_id', 'bundle', 'rule'),
  ceptra_sender_lag_ms: gauge(
    'How far the sender that holds the watermark is behind the newest event.',
    'partition_id',
    'bundle',
  ),
  ceptra_definition_warmup_pending: gauge(
    '1 while a staged version reads the log.',
    'partition_id',
    'bundle',
  ),
  ceptra_apply_dedup_divergent_total: counter(
    'Duplicates that differ from the first event.',
    'partition_id',
  ),
  ceptra_ingest_rate: gauge('Events evaluated per second, as a moving average.', 'partition_id'),
  ceptra_ap_apply_latency_ms: gauge('How long the engine took for its last batch.', 'partition_id'),
  ceptra_ap_event_lateness_ms: gauge(
    'How far the oldest event of the last request was behind the watermark.',
    'partition_id',
  ),
  ceptra_finalized_horizon_ms: gauge(
    'Event time up to which all windows are final.',
    'partition_id',
  ),
  ceptra_finalized_horizon_stall: gauge(
    '1 while one bundle holds the horizon back.',
    'partition_id',
  ),
  ceptra_partitions_throttled: gauge('Partitions that have no credit for more requests.'),
  leader_credit_window_hint_bytes: gauge(
    'Bytes that the leader accepts before it throttles.',
    'partition_id',
  ),
  wal_durability_fence_active: gauge(
    '1 while the log cannot be written: stopped, or the disk is full.',
    'partition_id',
  ),
  queue_depth: gauge(
    'Entries waiting for the engine, and alerts waiting for sinks.',
    'partition_id',
    'type',
  ),
  ap_emit_queue_utilization: gauge(
    'Backlog of the slowest sink, from 0 to 1; at 1 alerts are dropped.',
    'partition_id',
  ),
  ceptra_backup_damaged: gauge('1 when the last check of the backup failed.'),
  config_version_current: gauge('Version of the settings.'),
  ceptra_security_cert_expiry_ms: gauge('Time until the certificate of this node ends.'),
} as const satisfies Record<string, MetricRow>

export type MetricName = keyof typeof metricTable
