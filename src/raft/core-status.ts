import type { LogIndex, ReplicaId, Term } from '../base/ids.js'
import type { LogPosition } from './log-view.js'
import type { MembershipConfiguration, VoterSets } from './membership.js'
import type { Role } from './ready.js'

/** How a leader sends to one replica: one append at a time until it knows where the logs meet, pipelined, or not at all
 *  while a snapshot is on its way. */
export type ProgressState = 'probe' | 'replicate' | 'snapshot'

/** What a leader knows of one replica. */
export interface ProgressStatus {
  /** The numeric id of the replica that this row describes. */
  readonly id: ReplicaId
  /** `probe`: one append at a time. `replicate`: pipelined. `snapshot`: waiting for a transfer. */
  readonly state: ProgressState
  /** The last entry known to match the leader's log. */
  readonly matchIndex: LogIndex
  /** The first entry that the leader will send next. */
  readonly nextIndex: LogIndex
  /** Appends sent to the replica and not yet acknowledged. */
  readonly inflightMessages: number
  /** The size of the entries in those appends. */
  readonly inflightBytes: number
  /** The index of the snapshot that is on its way; 0 for none. */
  readonly pendingSnapshotIndex: LogIndex
  /** Whether it receives the log without voting. */
  readonly learner: boolean
  /** Whether no append may be sent right now. */
  readonly paused: boolean
  /** Whether it was heard of in the current check-quorum interval. */
  readonly recentActive: boolean
  /** Whether it was heard of in the interval before. */
  readonly previouslyActive: boolean
  /** Whether messages to it were lost, and it has sent none since. */
  readonly isUnreachable: boolean
  /** The average round trip of heartbeats in this leadership; null before the first is answered. */
  readonly roundTripTicks: number | null
}

/** A snapshot of the core for people and metrics. */
export interface CoreStatus {
  readonly id: ReplicaId
  readonly role: Role
  readonly leader: ReplicaId
  readonly term: Term
  readonly vote: ReplicaId
  readonly commitIndex: LogIndex
  readonly appliedIndex: LogIndex
  readonly durableIndex: LogIndex
  readonly firstIndex: LogIndex
  readonly lastIndex: LogIndex
  readonly lastTerm: Term
  /** The newest entry that is committed, and durable here: this replica never loses it. */
  readonly anchor: LogPosition
  /** Frame bytes of proposals that are not committed (leader). */
  readonly uncommittedBytes: number
  /** Ticks since the election timer was last reset, and the timeout in force. */
  readonly electionElapsedTicks: number
  readonly electionTimeoutTicks: number
  readonly voters: VoterSets
  readonly configuration: MembershipConfiguration
  /** Whether it votes for nobody until its log is back (`abstainBefore`). */
  readonly abstains: boolean
  /** Whether no timer runs because nothing happens. */
  readonly quiesced: boolean
  /** Whether it serves reads without asking anybody. */
  readonly leaseHeld: boolean
  /** Whether the last heartbeat said that the round trip to this replica is high, and how often that began since the start. */
  readonly highRoundTrip: boolean
  readonly highRoundTripCount: number
  /** Election timeouts since the start that were drawn from the wider interval, because voters had a high round trip. */
  readonly widenedTimeoutCount: number
  /** The target of a leadership transfer that is under way; 0 for none. */
  readonly transferee: ReplicaId
  /** Per replica, this one included, sorted by id; empty unless leader. */
  readonly progress: readonly ProgressStatus[]
}
