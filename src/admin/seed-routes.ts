import type { ProofFacts } from '../telemetry/facts.js'
import { parameter } from './route.js'
import type { Route } from './route.js'
import { partitionOf } from './status-routes.js'
import { cacheState } from './seed-refusals.js'
import type { AdminSubject, PlainPartition } from './subject.js'

/** The paths, names and spellings that scripts of an earlier system know: snake_case, and wide integers as text. */
export function seedRoutes(subject: AdminSubject): readonly Route[] {
  const why = (question: string, answer: (status: PlainPartition) => object): Route => ({
    method: 'get',
    path: `/why/${question}/:partition`,
    role: 'observer',
    summary: 'Compatibility form of `/v1/why`, for one condition.',
    handle: async (request) => {
      const status = await partitionOf(subject, parameter(request, 'partition'))
      return { header: headerOf(status, subject), ...answer(status), runtime_terms: [] }
    },
  })
  return [
    why('not-leader', (status) => ({
      ...whyNotLeader(status),
      ...strictFallback(subject.proofOf(status.partition)),
      cp_cache_state: cacheState(subject.controlAgeMs()),
    })),
    why('snapshot-blocked', ({ snapshots }) => ({
      manifest_id: snapshots === null ? null : String(snapshots.index),
      delta_chain: null,
      error: snapshots?.lastError ?? snapshots?.pausedFor ?? null,
    })),
    why('credit-zero', ({ pending, diskFull, flow }) => ({
      ingest_status: ingestStatus(diskFull, flow),
      credit_hint: flow?.creditHint ?? null,
      entry_credits: flow?.entryCredits ?? null,
      byte_credits: flow?.byteCredits ?? null,
      waiting_proposals: pending.waitingProposals,
      in_flight_proposals: pending.inFlightProposals,
    })),
    why('disk-blocked', ({ diskFull }) => ({ blocked: diskFull !== null, reason: diskFull })),
    why('quarantined', ({ log }) => ({
      quarantined: log.quarantined !== null,
      reason: log.quarantined?.message ?? null,
    })),
    readyWhy(subject),
  ]
}

function ingestStatus(diskFull: string | null, flow: PlainPartition['flow']): string {
  if (diskFull !== null) return 'PermanentDurability'
  return flow?.entryCredits === 0 || flow?.byteCredits === 0 ? 'TransientBackpressure' : 'Healthy'
}

const headerOf = ({ partition }: PlainPartition, subject: AdminSubject): object => ({
  schema_version: 1,
  generated_at_ms: String(Date.now()),
  partition_id: partition,
  routing_epoch: String(subject.routingEpochOf(partition)),
  durability_mode_epoch: '0',
})

/** Whether a partition of this node may be counted on, in an older form. */
const readyWhy = (subject: AdminSubject): Route => ({
  method: 'get',
  path: '/readyz/why/:partition',
  role: 'observer',
  summary: "Compatibility form of a partition's status.",
  handle: async (request) => {
    const { partition, leader, commitIndex, appliedIndex, why } = await partitionOf(
      subject,
      parameter(request, 'partition'),
    )
    const ratio = commitIndex === 0 ? 1 : Math.min(1, appliedIndex / commitIndex)
    return {
      partition_id: partition,
      partition_ready_ratio: ratio,
      health: leader === null ? 'WarmupPending' : ratio < 1 ? 'PartitionLagging' : 'Healthy',
      why,
    }
  },
})

const roles: Readonly<Record<string, string>> = { leader: 'Leader', follower: 'Follower' }

const strictFallback = (proof: ProofFacts | undefined): object => ({
  strict_state: proof?.state ?? 'Healthy',
  strict_fallback_why:
    proof?.state === 'LocalOnly'
      ? {
          operation: 'ReadIndex',
          state: proof.state,
          pending_entries: String(proof.pendingEntries),
          blocking_reason: 'NeededForReadIndex',
        }
      : null,
})

function whyNotLeader(status: PlainPartition): object {
  const { leader, role, term, commitIndex, lastIndex, voters } = status
  return {
    leader_id: leader,
    local_role: roles[role] ?? 'Candidate',
    quorum_status: {
      committed_index: String(commitIndex),
      committed_term: String(term),
      quorum_size: Math.floor(voters.length / 2) + 1,
    },
    pending_entries: String(lastIndex - commitIndex),
  }
}
