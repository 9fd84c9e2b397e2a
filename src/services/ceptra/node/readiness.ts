import type { Health } from 'clustor/admin'
import type { Peers } from '../cluster/peers.js'
import type { PartitionService } from '../partition/partition-service.js'
import type { Services } from './services.js'

/** Partitions that must be ready for the node to be. */
const threshold = 0.99
const applyLagMsMax = 2_000
const replicationLagMsMax = 10_000
const certificateMsMin = 3 * 86_400_000
const backlogMax = 1_000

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
  partitions_below_threshold: { blocks: true, help: 'fewer than 99 % of the partitions are ready' },
  replication_lag_exceeded: { blocks: false, help: 'a follower is behind; is its node running?' },
  warmup_pending: {
    blocks: false,
    help: 'a staged version still reads the log; the one in force goes on',
  },
  certificate_expiring: { blocks: false, help: 'the certificate ends within three days; renew it' },
  delivery_backlog: { blocks: false, help: 'a sink does not take alerts; standard error says why' },
} as const
export type ReadinessReason = keyof typeof reasonTable

/** One partition in the report. */
export interface PartitionReadiness {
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

export function readinessOf({ partitions, feeds, identity, peers }: Services): Readiness {
  const reports = partitions.names.map((name) => {
    const partition = partitions.find(name)
    return [name, partition === undefined ? closed : judge(partition, peers)] as const
  })
  const readyCount = reports.filter(([, { ready }]) => ready).length
  const reasons = new Set(reports.flatMap(([, report]) => report.reasons))
  if (!isEnough(readyCount, reports.length)) reasons.add('partitions_below_threshold')
  if (feeds.some(({ name, isStale }) => name === 'placement' && isStale))
    reasons.add('placement_feed_stale')
  const expiresAtMs = identity?.expiresAtMs ?? Infinity
  if (expiresAtMs - Date.now() < certificateMsMin) reasons.add('certificate_expiring')
  return {
    ready: [...reasons].every((reason) => !reasonTable[reason].blocks),
    threshold,
    reasons: [...reasons],
    partitions: Object.fromEntries(reports),
  }
}

/** Whether so many ready partitions reach the threshold. */
export const isEnough = (readyCount: number, count: number): boolean =>
  readyCount / count >= threshold

const closed: PartitionReadiness = {
  ready: false,
  reasons: ['leader_unknown'],
  metrics: { apply_lag_ms: 0, replication_lag_ms: 0 },
}

function judge({ status, view, lagMs, leads }: PartitionService, peers: Peers): PartitionReadiness {
  const found: Partial<Record<ReadinessReason, boolean>> = {
    leader_unknown: !leads && peers.urlOf(status.leader) === null,
    apply_lag_exceeded: lagMs.apply > applyLagMsMax,
    replication_lag_exceeded: lagMs.replication > replicationLagMsMax,
    warmup_pending: view.staged.some(({ live }) => !live),
    delivery_backlog: view.backlog > backlogMax,
  }
  const reasons = (Object.keys(found) as ReadinessReason[]).filter((reason) => found[reason])
  return {
    ready: reasons.every((reason) => !reasonTable[reason].blocks),
    reasons,
    metrics: { apply_lag_ms: lagMs.apply, replication_lag_ms: lagMs.replication },
  }
}

/** The check that `/readyz` asks. */
export function healthOf(readiness: Readiness): Health {
  const { ready, reasons } = readiness
  const sentences = reasons.map((reason) => `${reason}: ${reasonTable[reason].help}`)
  const status = !ready ? 'unhealthy' : reasons.length > 0 ? 'degraded' : 'ok'
  return { status, message: sentences.join('; '), fields: { ...readiness } }
}
