import type { Fence } from '../../apply/fence.js'
import { describeMachine } from '../../apply/state-machine.js'
import type {
  ApplicationStatus,
  DatabaseFileStatus,
  DatabaseLogStatus,
  Described,
  StateMachine,
} from '../../apply/state-machine.js'
import type { ClustorError } from '../../base/errors.js'
import type { PartitionHistory } from '../../base/history.js'
import type { Credits } from '../../flow/throttle.js'
import { noReplica } from '../../base/ids.js'
import type { LogIndex, ReplicaId, Term } from '../../base/ids.js'
import { isVoterOf } from '../../raft/membership.js'
import type { MembershipConfiguration, VoterSets } from '../../raft/membership.js'
import type { CoreStatus, ProgressStatus } from '../../raft/core-status.js'
import type { Role } from '../../raft/ready.js'
import type { LogStatus } from '../../wal/log-report.js'
import type { SnapshotStatus } from '../snapshots/snapshot-status.js'

/** What a leader knows of one replica. */
export interface PeerProgress extends Omit<
  ProgressStatus,
  'id' | 'roundTripTicks' | 'previouslyActive' | 'isUnreachable'
> {
  /** Whether it was heard of in this check-quorum interval or the one before: at the start of an interval no peer has answered yet. */
  readonly recentActive: boolean
  /** Present from the loss of its connection, or of messages to it, until its next message. */
  readonly isUnreachable?: true
  /** The numeric id of the replica that this row describes. */
  readonly replica: ReplicaId
  /** The node's name; null when it is not configured. */
  readonly node: string | null
  /** Average round trip of heartbeats to it and back in this leadership, in steps of a tick (option tickMs); null before the
   *  first is answered. */
  readonly roundTripMs: number | null
}

/** Why a leader that still ran was replaced (docs/explanation/liveness.md). */
export type ReplacementCause =
  | 'disk-full'
  | 'no-descriptors'
  | 'disk-hung'
  | 'log-unreadable'
  | 'no-commits'
  | 'uncallable'
  | 'disk-slow'

/** A leadership that was ended because it did not serve. */
export interface ReplacedLeader {
  /** The term of that leadership. */
  readonly term: Term
  /** Why it was ended. */
  readonly cause: ReplacementCause
}

/** One replica of a partition, for people and metrics. Every call makes a new one. */
export interface PartitionStatus {
  /** The partition's name, which is the same on every node. */
  readonly partition: string
  /** The history that its indexes belong to; absent before the replica runs. */
  readonly history?: PartitionHistory
  /** The kind of its state machine; null when that does not tell. */
  readonly machine: string | null
  /** Of a typed machine, what `version()` gives on this replica. */
  readonly machineVersion?: number
  /** Of a state in SQLite. */
  readonly databaseFile?: DatabaseFileStatus
  /** Of a database. */
  readonly databaseLog?: DatabaseLogStatus
  /** Of a database that an application with `standby` has mounted. */
  readonly application?: ApplicationStatus
  /** The disk space of a SQLite file's temporary files. They have no names, so `du` does not show them. */
  readonly temporaryBytes?: number
  /** Memory that the state takes, about; null when the machine does not tell. */
  readonly stateBytes: number | null
  /** The numeric id of the replica that reports. */
  readonly replica: ReplicaId
  /** `stopped`: it takes part in nothing any more; `why` says the reason. */
  readonly role: Role | 'stopped'
  /** The newest Raft term that this replica knows. */
  readonly term: Term
  /** The leader's node name as far as known. */
  readonly leader: string | null
  /** For how long none has been known here; 0 while one is. */
  readonly leaderlessMs: number
  /** The last entry that this replica knows to be committed. */
  readonly commitIndex: LogIndex
  /** The last entry applied on this replica; it may trail `commitIndex`. */
  readonly appliedIndex: LogIndex
  /** On stable storage here, and recorded in the ledger. */
  readonly durableIndex: LogIndex
  /** The oldest entry still in the local log. */
  readonly firstIndex: LogIndex
  /** The newest entry in the local log; it may not be durable or committed yet. */
  readonly lastIndex: LogIndex
  /** The term of that entry; absent before the replica runs. */
  readonly lastTerm?: Term
  /** The newest entry that is committed, and durable here: a log of this replica without it is an old copy. */
  readonly anchor: { readonly index: LogIndex; readonly term: Term }
  /** Those of both halves of a joint configuration. */
  readonly voters: readonly ReplicaId[]
  /** The one in force here: that of the applied index. */
  readonly configuration: MembershipConfiguration
  /** The target of the leadership transfer in progress, or null. */
  readonly transferTarget: ReplicaId | null
  /** The last leadership that this replica has ended since it opened: its own, or with `no-commits` that of its leader. */
  readonly replacedLeader?: ReplacedLeader
  /** Whether it withholds its vote, because its log was lost and is not back yet. */
  readonly abstains: boolean
  /** Whether the partition is idle and sends no heartbeats (option quiesceMs). */
  readonly quiesced: boolean
  /** Whether it answers linearizable reads by its lease, without asking anybody (option leaseMs). */
  readonly leaseHeld: boolean
  /** Whether the leader reports a high round-trip time to this replica (option highRoundTripMs). */
  readonly highRoundTrip: boolean
  /** How often `highRoundTrip` has become true since the replica started. */
  readonly highRoundTripCount: number
  /** Election timeouts since the start that were twice the usual ones, because of such a round trip. */
  readonly widenedTimeoutCount: number
  /** Empty unless leader. */
  readonly peers: readonly PeerProgress[]
  /** Proposals without an index, entries of ours not yet applied, reads not yet served, writes not yet durable. */
  readonly pending: {
    readonly waitingProposals: number
    readonly inFlightProposals: number
    readonly reads: number
    readonly writes: number
  }
  /** How much more the leader takes at the moment; null elsewhere. */
  readonly flow: Credits | null
  /** The number of open exactly-once sessions. */
  readonly sessions: number
  /** Whether it takes writes, and the epoch of the newest freeze. */
  readonly fence: Fence
  /** Times this process was stalled for so long that an election timeout would have been its own fault. */
  readonly stalls: number
  /** The counters and health of this replica's log. */
  readonly log: LogStatus
  /** Why it takes no entries until there is space; null while it does. */
  readonly diskFull: string | null
  /** Null for a replica that keeps none. */
  readonly snapshots: SnapshotStatus | null
  /** Sentences: why it does not lead, why it stopped, why it refuses proposals. Empty for a leader in good health. */
  readonly why: readonly string[]
  /** Those of them that need an operator: it stopped, its disk is full or does not answer. */
  readonly troubles: readonly string[]
  /** With `sleepAfterMs`, in `Node.status`: the first thing that keeps this replica from falling asleep, such as `a subscription`. */
  readonly keptAwakeBy?: string
}

/** What a status is made of. */
export interface StatusParts {
  readonly partition: string
  readonly machine: StateMachine
  readonly core: CoreStatus
  readonly log: LogStatus
  readonly snapshots: SnapshotStatus | null
  readonly tickMs: number
  readonly pending: PartitionStatus['pending']
  readonly flow: Credits
  readonly history?: PartitionHistory | undefined
  readonly leaderlessMs: number
  readonly sessions: number
  readonly fence: Fence
  readonly stalls: number
  readonly replacedLeader?: ReplacedLeader | null
  readonly stopError: ClustorError | null
  readonly diskError: ClustorError | null
  readonly nameOf: (replica: ReplicaId) => string | null
}

export function buildStatus(parts: StatusParts): PartitionStatus {
  const { core, log, stopError, nameOf } = parts
  const troubles = troublesOf(parts)
  const described = (parts.machine as Described)[describeMachine]?.()
  return {
    partition: parts.partition,
    ...(parts.history !== undefined && { history: parts.history }),
    machine: parts.machine.kind ?? null,
    ...(described && { machineVersion: described.version }),
    ...(described?.databaseFile && { databaseFile: described.databaseFile }),
    ...(described?.temporaryBytes !== undefined && { temporaryBytes: described.temporaryBytes }),
    ...(described?.databaseLog && { databaseLog: described.databaseLog }),
    ...(described?.application && { application: described.application }),
    stateBytes: parts.machine.stateBytes ?? null,
    replica: core.id,
    role: stopError === null ? core.role : 'stopped',
    term: core.term,
    leader: stopError === null ? nameOf(core.leader) : null,
    commitIndex: core.commitIndex,
    appliedIndex: core.appliedIndex,
    durableIndex: log.durableIndex,
    firstIndex: log.firstIndex,
    lastIndex: log.lastIndex,
    lastTerm: core.lastTerm,
    anchor: core.anchor,
    voters: bothHalves(core.voters),
    configuration: core.configuration,
    abstains: core.abstains,
    quiesced: stopError === null && core.quiesced,
    leaseHeld: stopError === null && core.leaseHeld,
    highRoundTrip: stopError === null && core.highRoundTrip,
    highRoundTripCount: core.highRoundTripCount,
    widenedTimeoutCount: core.widenedTimeoutCount,
    transferTarget: core.transferee === noReplica ? null : core.transferee,
    ...(parts.replacedLeader && { replacedLeader: parts.replacedLeader }),
    peers: stopError === null ? core.progress.map((peer) => peerProgress(peer, parts)) : [],
    leaderlessMs: parts.leaderlessMs,
    pending: parts.pending,
    flow: stopError === null && core.role === 'leader' ? parts.flow : null,
    sessions: parts.sessions,
    fence: parts.fence,
    stalls: parts.stalls,
    log,
    diskFull: parts.diskError?.message ?? null,
    snapshots: parts.snapshots,
    why:
      stopError === null
        ? [...whyNotLeader(parts), ...troubles, ...(described?.remarks ?? [])]
        : troubles,
    troubles,
  }
}

const bothHalves = ({ incoming, outgoing }: VoterSets): readonly ReplicaId[] =>
  outgoing.length === 0 ? incoming : [...new Set([...incoming, ...outgoing])]

function peerProgress(peer: ProgressStatus, { nameOf, tickMs }: StatusParts): PeerProgress {
  const { roundTripTicks } = peer
  return {
    replica: peer.id,
    node: nameOf(peer.id),
    roundTripMs: roundTripTicks === null ? null : Math.round(roundTripTicks) * tickMs,
    state: peer.state,
    matchIndex: peer.matchIndex,
    nextIndex: peer.nextIndex,
    inflightMessages: peer.inflightMessages,
    inflightBytes: peer.inflightBytes,
    pendingSnapshotIndex: peer.pendingSnapshotIndex,
    learner: peer.learner,
    paused: peer.paused,
    recentActive: peer.recentActive || peer.previouslyActive,
    ...(peer.isUnreachable && { isUnreachable: true }),
  }
}

/** What somebody must look after. */
function troublesOf({ stopError, diskError, log }: StatusParts): readonly string[] {
  const troubles: string[] = []
  if (stopError !== null) return [`stopped: ${stopError.code}: ${stopError.message}`]
  if (diskError !== null)
    troubles.push(`refuses entries until there is space: ${diskError.message}`)
  if (log.stalledMs > 0)
    troubles.push(`waits for the disk: no answer for ${seconds(log.stalledMs)}`)
  return troubles
}

const seconds = (durationMs: number): string => `${(durationMs / 1000).toFixed(1)} s`

function whyNotLeader({ core, tickMs, nameOf }: StatusParts): readonly string[] {
  const { role, term, leader } = core
  switch (role) {
    case 'leader':
      return []
    case 'candidate':
      return [`is requesting votes in term ${term}`]
    case 'pre-candidate':
      return [`is in the pre-vote phase after term ${term}`]
    case 'follower': {
      const name = nameOf(leader)
      if (name !== null) return [`${name} leads term ${term}`]
      if (core.abstains) return ['does not vote until its log is restored from the other replicas']
      if (!isVoterOf(core.configuration, core.id)) return [whyNoVoter(core)]
      const waitMs = Math.max(0, core.electionTimeoutTicks - core.electionElapsedTicks) * tickMs
      return [`knows no leader in term ${term}; campaigns in ${waitMs} ms`]
    }
  }
}

function whyNoVoter({ configuration, id, term }: CoreStatus): string {
  const { learners } = configuration
  const what = learners.includes(id) ? 'is a learner' : 'does not belong to the partition'
  return `${what} and knows no leader in term ${term}; it does not campaign`
}
