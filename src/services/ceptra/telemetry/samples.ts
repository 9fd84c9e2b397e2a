import { feedNames } from '../cluster/feed-schemas.js'
import { readinessOf, readyRatio } from '../node/readiness.js'
import type { Services } from '../node/services.js'
import type { PartitionService } from '../partition/partition-service.js'
import type { PartitionView } from '../partition/queries.js'
import type { MetricName, Sample } from './metrics.js'

type Samples = Partial<Record<MetricName, Sample[]>>

/** The values of all metrics at one moment. */
export function takeSamples(services: Services): Samples {
  const { node, partitions, feeds, identity, systemLog } = services
  const samples: Samples = {}
  const add: Add = (name, value, labels) => (samples[name] ??= []).push({ labels, value })
  const sumOf = (name: MetricName): number =>
    (samples[name] ?? []).reduce((sum, { value }) => sum + value, 0)
  for (const [kind, value] of systemLog.counts) add('clustor_system_logs_total', value, { kind })
  for (const feed of feedNames) {
    // A node that is its own control plane knows at once what the feeds would say.
    const { stalenessMs = 0, latencyMs = 0 } = feeds.find(({ name }) => name === feed) ?? {}
    add('clustor_feed_staleness_ms', stalenessMs, { feed })
    add('clustor_feed_latency_ms', latencyMs, { feed })
  }
  if (identity !== null)
    add('ceptra_security_cert_expiry_ms', identity.expiresAtMs - Date.now(), {})
  const reports = readinessOf(services).partitions
  for (const [name, { ready }] of Object.entries(reports)) {
    add('ceptra_partition_ready', Number(ready), { partition_id: name })
  }
  for (const partition of partitions.open) {
    addLog(partition, node.nodeId, add)
    addEngine(partition, add)
  }
  const flows = partitions.open.flatMap(({ status }) => status.flow ?? [])
  add(
    'ceptra_partitions_throttled',
    flows.filter((flow) => Math.min(flow.entryCredits, flow.byteCredits) <= 0).length,
    {},
  )
  add('ceptra_backup_damaged', Number(services.maintenance.backupProblem !== null), {})
  add('ceptra_sink_secret_unreadable', services.secrets.problems.length, {})
  add('config_version_current', partitions.find('p0')?.view.settings.version ?? 0, {})
  add('ceptra_partitions_total', partitions.names.length, {})
  add('ceptra_ready_partitions_ratio', readyRatio(reports), {})
  add('ceptra_pending_entries_total', sumOf('ceptra_partition_pending_entries'), {})
  return samples
}

type Add = (name: MetricName, value: number, labels: Sample['labels']) => void

function addLog(partition: PartitionService, nodeId: string, add: Add): void {
  const { status, lagMs } = partition
  const labels = { partition_id: partition.name }
  const { waitingProposals, inFlightProposals } = status.pending
  const behind = status.commitIndex - status.appliedIndex
  add('ceptra_partition_committed_index', status.commitIndex, labels)
  add('ceptra_partition_last_index', status.appliedIndex, { ...labels, kind: 'applied' })
  add('ceptra_partition_last_index', status.lastIndex, { ...labels, kind: 'log' })
  add('ceptra_partition_term', status.term, labels)
  add('ceptra_partition_leader_known', status.leader === null ? 0 : 1, labels)
  if (status.leader !== null) {
    add('ceptra_partition_leader_info', 1, { ...labels, leader_id: status.leader })
  }
  add('ceptra_partition_pending_entries', waitingProposals + inFlightProposals, {
    ...labels,
    status: 'quorum',
  })
  add('ceptra_partition_pending_entries', behind, { ...labels, status: 'apply' })
  for (const { node, replica, matchIndex } of status.peers) {
    if (replica === status.replica) continue
    add('ceptra_partition_match_index', matchIndex, {
      ...labels,
      replica_id: node ?? String(replica),
    })
  }
  add('ceptra_partition_match_index', status.durableIndex, {
    ...labels,
    replica_id: nodeId,
  })
  add('ceptra_apply_lag_ms', lagMs.apply, labels)
  add('ceptra_replication_lag_ms', lagMs.replication, labels)
  add('queue_depth', behind, { ...labels, type: 'commit_apply' })
  add(
    'wal_durability_fence_active',
    Number(status.role === 'stopped' || status.diskFull !== null),
    labels,
  )
  if (status.flow !== null) add('leader_credit_window_hint_bytes', status.flow.byteCredits, labels)
}

function addEngine({ name: partition, view, rate, applyMs }: PartitionService, add: Add): void {
  const labels = { partition_id: partition }
  add('ceptra_ingest_rate', rate.perSecond, labels)
  add('ceptra_ap_apply_latency_ms', applyMs, labels)
  add('ceptra_ap_event_lateness_ms', view.latenessMs, labels)
  add('ceptra_ap_late_events_total', view.futureSkew, { ...labels, reason: 'FUTURE_SKEW' })
  add('ceptra_ap_late_events_total', view.pastSkew, { ...labels, reason: 'PAST_SKEW' })
  if (view.horizon !== null) add('ceptra_finalized_horizon_ms', view.horizon, labels)
  add('ceptra_finalized_horizon_stall', Number(view.stall !== null), labels)
  add('queue_depth', view.backlog, { ...labels, type: 'emission' })
  add('ap_emit_queue_utilization', view.backlogUtilization, labels)
  add('ceptra_apply_dedup_divergent_total', view.divergent, labels)
  add('ceptra_applied_events_total', view.taken, labels)
  add('ceptra_apply_dedup_skipped_total', view.repeated, labels)
  add('ceptra_dedup_window_ms', view.dedupWindowMs, labels)
  add('ceptra_derived_emissions_total', view.derived, labels)
  add('ceptra_state_bytes', view.memory.usedBytes, labels)
  add('ceptra_state_full', Number(view.memory.isFull), labels)
  add('ceptra_clock_skew_ms', Math.max(0, view.leaderMs - Date.now()), labels)
  add('ceptra_emission_drops_total', view.dropped, labels)
  add('ceptra_emission_refusals_total', view.setAside, labels)
  for (const { key, isBlocked } of view.sinks)
    add('ceptra_sink_failing', Number(isBlocked), { ...labels, sink: key })
  for (const bundle of view.bundles) addBundle(bundle, { ...labels, bundle: bundle.name }, add)
  for (const { name, live } of view.staged) {
    add('ceptra_definition_warmup_pending', live ? 0 : 1, { ...labels, bundle: name })
  }
}

function addBundle(
  bundle: PartitionView['bundles'][number],
  labels: Sample['labels'],
  add: Add,
): void {
  if (bundle.watermark !== null) add('ceptra_ap_watermark_ts_ms', bundle.watermark, labels)
  for (const [reason, count] of Object.entries(bundle.lateByReason)) {
    add('ceptra_ap_late_events_total', count, { ...labels, reason })
  }
  for (const [reason, count] of Object.entries(bundle.uncounted))
    add('ceptra_uncounted_events_total', count, { ...labels, reason })
  add('ceptra_rule_errors_total', bundle.errors, labels)
  for (const { name: rule, matched, failed, isFailing } of bundle.health) {
    add('ceptra_rule_matches_total', matched, { ...labels, rule })
    add('ceptra_rule_failures_total', failed, { ...labels, rule })
    add('ceptra_rule_failing', Number(isFailing), { ...labels, rule })
  }
  if (bundle.senders !== null) {
    add('ceptra_sender_lag_ms', bundle.senders.slowest?.behindMs ?? 0, labels)
  }
  add('ceptra_definition_lane_overflow_total', bundle.overflows, labels)
}
