import type { LogIndex, ReplicaId, Term } from '../base/ids.js'
import type { Random } from '../base/random.js'
import type { EntryRun } from './entry-range.js'
import type { MembershipConfiguration } from './membership.js'
import type { HardState } from './ready.js'
import type { SnapshotDescription } from './snapshot-description.js'

/** A log as found on disk, without the payloads. */
export interface RecoveredEntries {
  /** The first entry that is there; lastIndex + 1 when there is none. */
  readonly firstIndex: LogIndex
  /** firstIndex - 1 when there is none. */
  readonly lastIndex: LogIndex
  /** The term of the entry right before firstIndex; 0 when firstIndex is 1. */
  readonly prevTerm: Term
  readonly runs: readonly EntryRun[]
  readonly byteLengths: Uint32Array
}

/** What a replica finds when it starts again. */
export interface RecoveredState {
  readonly hardState: HardState
  readonly entries: RecoveredEntries
  /** The last index that the state machine has applied; the entries after it are handed out again. */
  readonly appliedIndex: LogIndex
  /** The configuration in force at appliedIndex; that of the options when absent. */
  readonly configuration?: MembershipConfiguration
  /** The newest snapshot that can be sent to followers. */
  readonly snapshot?: SnapshotDescription
  /** Replicas that had left the configuration at appliedIndex, and not voted since; `describeApplied` told them. */
  readonly former?: readonly ReplicaId[]
}

/** What replay up to the applied index has made of the core, for a snapshot to take its place. */
export interface AppliedState {
  readonly snapshot: SnapshotDescription
  readonly former: readonly ReplicaId[]
}

/** How to make a core. Ticks are as long as the caller makes them; the defaults take them as 10 ms. */
export interface CoreOptions {
  readonly id: ReplicaId
  /** Every voter, this replica among them if it is one. */
  readonly voters: readonly ReplicaId[]
  /** Every learner; none by default. */
  readonly learners?: readonly ReplicaId[]
  /** The one source of randomness: spreads election timeouts. */
  readonly random: Random
  /** Absent for a replica that has never run. */
  readonly recovered?: RecoveredState
  /** Shortest election timeout, and the check-quorum interval; default 15 (150 ms). Must exceed heartbeatTicks. */
  readonly electionTicksMin?: number
  /** Longest election timeout, inclusive; default 30 (300 ms). */
  readonly electionTicksMax?: number
  /** Added to a follower's timeout and to the leader's quorum check while the silent peers are connected; default 0. */
  readonly patienceTicks?: number
  /** Between two heartbeats of a leader; default 5 (50 ms). */
  readonly heartbeatTicks?: number
  /** Whether a campaign asks first if it could win (dissertation §9.6); default true. */
  readonly preVote?: boolean
  /** Whether a leader that hears no quorum steps down, and a follower that hears a leader ignores candidates; default true. */
  readonly checkQuorum?: boolean
  /** Most frame bytes in one append, unless a single entry is larger; default 1 MiB. */
  readonly appendBytesMax?: number
  /** Most entries in one append; default 16384. */
  readonly appendEntriesMax?: number
  /** Most unanswered appends per follower; default 256. */
  readonly inflightMessagesMax?: number
  /** Most unanswered frame bytes per follower; default 32 MiB, 0 for no limit. */
  readonly inflightBytesMax?: number
  /** Most frame bytes that a leader holds uncommitted before it refuses proposals; default 64 MiB, 0 for no limit. */
  readonly uncommittedBytesMax?: number
  /** Most frame bytes of committed entries in one Ready, unless a single entry is larger; default 4 MiB. */
  readonly committedBytesMax?: number
  /** Most frame bytes of committed entries handed out and not yet acknowledged as applied; default 16 MiB. */
  readonly applyingBytesMax?: number
  /** This replica neither votes nor campaigns until the entry at this index is committed and durable here; default 0. For one
   *  whose log was lost: docs/explanation/replica-loss.md, "A corrupt log". */
  readonly abstainBefore?: LogIndex
  /** While it abstains, it ignores messages of earlier terms than this; default 0. The lost log would have rejected them. */
  readonly termMin?: number
  /** Whether entries may be applied before they are durable here, once a quorum has them; default true. */
  readonly applyBeforeDurable?: boolean
  /** Whether a leader that was removed, or made a learner, steps down when it applies that; default true. */
  readonly stepDownOnRemoval?: boolean
  /** What a leader asks of a membership change. strict (default): an entry of its own term is committed, no change waits
   *  to be applied, and it is possible. pending: only that no other waits and that it fits to being joint or not. none:
   *  nothing. The latter two are for tests against other implementations. */
  readonly membershipGuard?: 'strict' | 'pending' | 'none'
  /** Frame bytes of an entry without payload (a new leader's, and the one that leaves a joint configuration); default 33. */
  readonly noopBytes?: number
  /** How long after a heartbeat that a quorum answered its leader serves reads without asking; default 0, never. The same
   *  on every replica of a partition. Needs checkQuorum, and leaseTicks + leaseRoundTripTicks + leaseDriftTicks +
   *  heartbeatTicks < electionTicksMin (dissertation §6.4.1); refused with ERR_INVALID_ARGUMENT otherwise. */
  readonly leaseTicks?: number
  /** How far two clocks drift apart in an election timeout, at most; default 1. Only leases rely on it. */
  readonly leaseDriftTicks?: number
  /** Room for the answer to a heartbeat in the inequality of leaseTicks; default 1. */
  readonly leaseRoundTripTicks?: number
  /** A leader hands leadership over when it has led for so long, not before; default 75 (750 ms), 0 for at once. */
  readonly leaderTicksMin?: number
  /** How long nothing must happen before the leader stops its heartbeats, and its followers their election timers, until
   *  something happens; default 0, never. The same on every replica; not together with leaseTicks. */
  readonly quiesceTicks?: number
  /** How long a candidate with a majority waits for the other voters, and steps back once if one has a longer log; default 0,
   *  never. Below electionTicksMin. */
  readonly longestLogWaitTicks?: number
  /** A learner that lacks at most so many entries for `promotionRounds` is told by `promotableLearner`; default 0, never.
   *  Needs checkQuorum; refused with ERR_INVALID_ARGUMENT otherwise. */
  readonly promotionLagEntriesMax?: number
  /** Check-quorum intervals on end for which a learner must keep up; default 3. */
  readonly promotionRounds?: number
  /** Added to every election timeout: replicas with a smaller one campaign first, so they lead more often. Default 0. */
  readonly electionBiasTicks?: number
  /** Average round trip of heartbeats to a follower from which on a candidate that asks it waits longer; default 15 (150 ms), 0
   *  for never. */
  readonly highRoundTripTicks?: number
}
