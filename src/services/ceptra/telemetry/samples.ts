import { feedNames } from '../cluster/feed-schemas.js'
import { readinessOf } from '../node/readiness.js'
import type { Services } from '../node/services.js'
import type { PartitionService } from '../partition/partition-service.js'
import type { BundleStatus } from '../partition/queries.js'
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
  for (const [name, { ready }] of Object.entries(readinessOf(services).partitions)) {
    add('ceptra_partition_ready', Number(ready), { partition_id: name })
  }
  for (const partition of partitions.open) addPartition(partition, node.nodeId, add)
  add('ceptra_partitions_total', partitions.names.length, {})
  add(
    'ceptra_ready_partitions_ratio',
    sumOf('ceptra_partition_ready') / partitions.names.length,
    {},
  )
  add('ceptra_pending_entries_total', sumOf('ceptra_partition_pending_entries'), {})
  return samples
}

type Add = (name: MetricName, value: number, labels: Sample['labels']) => void

function addPartition(partition: PartitionService, nodeId: string, add: Add): void {
  const { status, view, lagMs } = partition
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
  add('ceptra_applied_events_total', view.taken, labels)
  add('ceptra_apply_dedup_skipped_total', view.repeated, labels)
  add('ceptra_dedup_window_ms', view.dedupWindowMs, labels)
  add('ceptra_derived_emissions_total', view.derived, labels)
  add('ceptra_emission_drops_total', view.dropped, labels)
  for (const bundle of view.bundles) addBundle(bundle, { ...labels, bundle: bundle.name }, add)
  for (const { name, live } of view.staged) {
    add('ceptra_definition_warmup_pending', live ? 0 : 1, { ...labels, bundle: name })
  }
}

function addBundle(bundle: BundleStatus, labels: Sample['labels'], add: Add): void {
  if (bundle.watermark !== null) add('ceptra_ap_watermark_ts_ms', bundle.watermark, labels)
  add('ceptra_ap_late_events_total', bundle.late, labels)
  add('ceptra_rule_errors_total', bundle.errors, labels)
  add('ceptra_definition_lane_overflow_total', bundle.overflows, labels)
}
