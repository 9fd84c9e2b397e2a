import type { Health } from 'clustor/admin'
import type { Peers } from '../cluster/peers.js'
import type { SenderFault } from '../engine/sender-faults.js'
import type { SettingValues } from '../engine/settings.js'
import type { PartitionService } from '../partition/partition-service.js'
import { failingRulesOf } from '../partition/rule-log.js'
import type { Services } from './services.js'

const applyLagMsMax = 2_000
const replicationLagMsMax = 10_000
const certificateMsMin = 3 * 86_400_000
/** A stray event shows in `status`, but does not make a node degraded. */
const faultsMin = 3
const backlogMax = 1_000
const clockSkewMsMax = 5_000
/** Late events are reported for so long after the last event of their bundle. */
const lateReportMs = 15 * 60_000
/** More than the longest default of `time.idle`, so that a sender that has merely stopped is not reported. */
const senderBehindMsMax = 120_000

/** Why a node is not as ready as it should be. What stands in the way of requests to this very node makes it unready; what only its
 *  operator can mend, or another node suffers from, is told and takes no traffic away. */
export const reasonTable = {
  placement_feed_stale: {
    blocks: true,
    help: 'the routing feed was not read yet, or not for 30 s; look at CEPTRA_CONTROL_PLANE_URL',
  },
  leader_unknown: {
    blocks: true,
    help: 'a partition has no leader; start a majority of its nodes',
  },
  apply_lag_exceeded: {
    blocks: true,
    help: 'the engine is behind the log; `ceptra status` shows by how much',
  },
  partitions_below_threshold: {
    blocks: true,
    help: 'the share of critical partitions that are ready is below ready_threshold',
  },
  replication_lag_exceeded: { blocks: false, help: 'a follower is behind; is its node running?' },
  warmup_pending: {
    blocks: false,
    help: 'a staged version is still replaying the log; the active one keeps running',
  },
  certificate_expiring: { blocks: false, help: 'the certificate ends within three days; renew it' },
  delivery_backlog: {
    blocks: false,
    help: 'more than 1,000 alerts wait for sinks; `ceptra status` shows for which',
  },
  delivery_failing: {
    blocks: false,
    help: 'the last request to a sink failed or was refused; `ceptra status` says why',
  },
  sink_secret_unreadable: {
    blocks: false,
    help: 'this node cannot use a file that a sink names; `ceptra status` says which',
  },
  watermark_stall: {
    blocks: false,
    help: 'the events of one bundle lag behind the others; compare their watermarks in `ceptra status`',
  },
  events_late: {
    blocks: false,
    help: 'most recent events of a bundle were too late to count; see `ceptra late`, and `ceptra reset-clock` if the watermark is ahead of the feed',
  },
  rule_failing: {
    blocks: false,
    help: 'a rule cannot be evaluated or has dropped a match, so alerts are missing; `ceptra status` names it and the cause',
  },
  sender_behind: {
    blocks: false,
    help: 'a sender is more than two minutes behind the others; `ceptra status` names it: check its clock and its backlog',
  },
  events_in_future: {
    blocks: false,
    help: 'the clock of a sender is more than 5 s ahead of the leader; `ceptra status` names it',
  },
  ids_reused: {
    blocks: false,
    help: 'different events have the same id, and only the first counts; `ceptra status` names the sender',
  },
  clock_skew: {
    blocks: false,
    help: "the log has a time that is ahead of this node's clock; correct the clocks, then run `ceptra reset-clock`",
  },
  state_full: {
    blocks: false,
    help: 'new series and lanes are refused; raise the setting state_bytes_max, or remove a bundle',
  },
  backup_damaged: {
    blocks: false,
    help: 'the last check of the backup failed; `clustor backup verify $CEPTRA_BACKUP_TO` shows where',
  },
  restart_pending: {
    blocks: false,
    help: 'a changed setting takes effect when this node is restarted',
  },
} as const
export type ReadinessReason = keyof typeof reasonTable

/** One partition in the report. */
export interface PartitionReadiness {
  /** Whether it counts for the threshold. */
  readonly critical: boolean
  readonly ready: boolean
  readonly reasons: readonly ReadinessReason[]
  readonly metrics: { readonly apply_lag_ms: number; readonly replication_lag_ms: number }
}

/** What `/readyz` says beside the checks. */
export interface Readiness {
  readonly ready: boolean
  readonly threshold: number
  readonly reasons: readonly ReadinessReason[]
  readonly partitions: Readonly<Record<string, PartitionReadiness>>
}

export function readinessOf(services: Services): Readiness {
  const { partitions, peers } = services
  const reports = partitions.names.map((name) => {
    const partition = partitions.find(name)
    return [name, partition === undefined ? closed : judge(partition, peers)] as const
  })
  return gate(reports, ownReasons(services), partitions.settings)
}

type Report = Omit<PartitionReadiness, 'critical'>

/** A lagging engine takes traffic away through the threshold alone; a partition without a leader does so in any case. */
export function gate(
  reports: readonly (readonly [string, Report])[],
  own: readonly ReadinessReason[],
  settings: SettingValues,
): Readiness {
  const { ready_threshold: threshold, noncritical_partitions: spared } = settings
  const partitions = Object.fromEntries(
    reports.map(([name, report]) => [name, { ...report, critical: !spared.includes(name) }]),
  )
  const reasons = [...new Set(reports.flatMap(([, report]) => report.reasons)), ...own]
  if (readyRatio(partitions) < threshold) reasons.push('partitions_below_threshold')
  const ready = reasons.every(
    (reason) => reason === 'apply_lag_exceeded' || !reasonTable[reason].blocks,
  )
  return { ready, threshold, reasons, partitions }
}

/** The share of the critical partitions that are ready. */
export function readyRatio(partitions: Readiness['partitions']): number {
  const counted = Object.values(partitions).filter(({ critical }) => critical)
  return counted.length === 0 ? 1 : counted.filter(({ ready }) => ready).length / counted.length
}

const holding = (found: Partial<Record<ReadinessReason, boolean>>): ReadinessReason[] =>
  (Object.keys(found) as ReadinessReason[]).filter((reason) => found[reason])

const ownReasons = ({
  feeds,
  identity,
  maintenance,
  bootSettings,
  secrets,
}: Services): ReadinessReason[] =>
  holding({
    placement_feed_stale: feeds.some(({ name, isStale }) => name === 'placement' && isStale),
    certificate_expiring: (identity?.expiresAtMs ?? Infinity) - Date.now() < certificateMsMin,
    backup_damaged: maintenance.backupProblem !== null,
    sink_secret_unreadable: secrets.problems.length > 0,
    restart_pending: bootSettings.pending.length > 0,
  })

const closed: Report = {
  ready: false,
  reasons: ['leader_unknown'],
  metrics: { apply_lag_ms: 0, replication_lag_ms: 0 },
}

const isRepeated = (faults: readonly SenderFault[], kind: SenderFault['kind']): boolean =>
  faults.reduce((total, fault) => total + (fault.kind === kind ? fault.count : 0), 0) >= faultsMin

function judge({ status, view, lagMs, leads }: PartitionService, peers: Peers): Report {
  const reasons = holding({
    leader_unknown: !leads && peers.urlOf(status.leader) === null,
    apply_lag_exceeded: lagMs.apply > applyLagMsMax,
    replication_lag_exceeded: lagMs.replication > replicationLagMsMax,
    warmup_pending: view.staged.some(({ live }) => !live),
    delivery_backlog: view.backlog > backlogMax,
    delivery_failing: view.sinks.some(({ problem }) => problem !== null),
    events_late: view.bundles.some(
      ({ mostlyLate, recent }) => mostlyLate && Date.now() - recent.atMs < lateReportMs,
    ),
    rule_failing: failingRulesOf(view).size > 0,
    sender_behind: view.bundles.some(
      ({ senders }) =>
        senders !== null &&
        (senders.cutOff !== null || (senders.slowest?.behindMs ?? 0) > senderBehindMsMax),
    ),
    events_in_future: isRepeated(view.faults, 'ahead'),
    ids_reused: isRepeated(view.faults, 'reused_id'),
    clock_skew: view.leaderMs - Date.now() > clockSkewMsMax,
    state_full: view.memory.isFull,
    watermark_stall: view.stall !== null,
  })
  return {
    ready: reasons.every((reason) => !reasonTable[reason].blocks),
    reasons,
    metrics: { apply_lag_ms: lagMs.apply, replication_lag_ms: lagMs.replication },
  }
}

/** The check that `/readyz` asks. */
export function healthOf(services: Services): Health {
  const readiness = readinessOf(services)
  const failing = new Map(services.partitions.open.flatMap(({ view }) => [...failingRulesOf(view)]))
  const { ready, reasons } = readiness
  const sentences = reasons.map((reason) => `${reason}: ${reasonTable[reason].help}`)
  const status = !ready ? 'unhealthy' : reasons.length > 0 ? 'degraded' : 'ok'
  return {
    status,
    message: [...sentences, ...failing.values()].join('; '),
    fields: { ...readiness },
  }
}
