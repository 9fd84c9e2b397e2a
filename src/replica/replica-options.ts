import type { SessionOwner } from '../apply/command.js'
import type { StateMachine, StateRoom } from '../apply/state-machine.js'
import type { ClustorError } from '../base/errors.js'
import type { PartitionHistory } from '../base/history.js'
import type { LogIndex, ReplicaId } from '../base/ids.js'
import type { Payload } from '../base/values.js'
import type { Random } from '../base/random.js'
import type { TenantLimits } from '../flow/tenants.js'
import type { MembershipChange, MembershipConfiguration } from '../raft/membership.js'
import type { PartitionBackup } from '../snapshot/backup/partition-backup.js'
import type { SnapshotStore } from '../snapshot/snapshot-store.js'
import type { PieceSource } from '../transport/peer/pull-frames.js'
import type { PeerMessage } from '../transport/wire/message-codec.js'
import type { PartitionLink } from '../transport/peer/transport.js'
import type { ReplicaLog } from '../wal/replica-log.js'
import type { ClientAccess } from './loop/leader-replacement.js'
import type { RestoredSnapshot } from './replica-start.js'
import type { ReplicaObserver } from './proposals/proposal-times.js'
import type { ReadGate } from './reads/read-gate.js'
import type { ReplicaSettings } from './settings.js'
import type { WriteTimes } from './snapshots/write-times.js'
import type { TickDriver } from './ticks.js'
import type { ForwardedResult, ForwardOptions } from './replica-api.js'
import type { LogBudget } from './snapshots/log-budget.js'

/** A node that may lead: its name and where its clients connect. */
export interface NodeAddress {
  readonly node: string
  readonly clientAddress: string
}

/** A replica's way to its peers. */
export type ReplicaLink = Pick<PartitionLink, 'send' | 'detach'> &
  Partial<Pick<PartitionLink, 'pulse'>>

export interface ReplicaOptions<Machine extends StateMachine> {
  /** Of the partition. */
  readonly name: string
  readonly id: ReplicaId
  /** The history that this replica's log belongs to; absent where there is only ever one. */
  readonly history?: () => PartitionHistory
  /** Hears when the state machine's code makes a snapshot fail, once for each new reason. */
  readonly onSnapshotFailed?: (error: ClustorError) => void
  /** When its log was created, by the wall clock. The time to the first snapshot counts from then, and not from the opening. */
  readonly createdMs?: number | undefined
  /** Whether a peer may be waiting until its admission is stored. */
  readonly hasUnsavedPeers?: () => boolean
  /** Absent: a leader stays whether or not clients can connect to its node. */
  readonly clientAccess?: ClientAccess
  /** Why no proposal for the state machine is accepted now; null if they are. */
  readonly writeRefusal?: () => ClustorError | null
  /** Whether subscribers get the last entry of each group, with an empty payload; by default they do not. */
  readonly showsGroupEnds?: () => boolean
  /** Whether the gate `histories` is open; closed by default. */
  readonly usesHistories?: () => boolean
  /** Whether the gate `machine-storage` is open. */
  readonly usesMachineStorage?: () => boolean
  /** The voters of the configuration before the first entry of the log, the same on every replica and at every start;
   *  who joined or left later is in the log. */
  readonly voters: readonly ReplicaId[]
  /** The learners of that configuration; none by default. */
  readonly learners?: readonly ReplicaId[]
  /** Open and recovered; the replica closes it. */
  readonly log: ReplicaLog
  readonly machine: Machine
  /** The log was lost and begins anew: this replica votes for nobody before this entry is back (docs/explanation/replica-loss.md). */
  readonly abstainBefore?: LogIndex | undefined
  /** Until then it ignores leaders of earlier terms. */
  readonly termMin?: number | undefined
  /** Where snapshots are kept; absent: none are taken, and the log stays whole. */
  readonly snapshots?: SnapshotStore | undefined
  /** The newest one, whose state the machine has; absent: the log is replayed from its first entry. */
  readonly restored?: RestoredSnapshot | undefined
  /** Where the leader brings snapshots and log; absent: nowhere. */
  readonly backup?: PartitionBackup | undefined
  /** Dates the entries in the backup. */
  readonly writeTimes?: WriteTimes | undefined
  /** See BaseParts.verdictIndex. */
  readonly verdictIndex?: () => number
  /** See BackupParts.onFailed. */
  readonly onBackupFailed?: (error: ClustorError) => void
  /** See BackupParts.onLeftOut. */
  readonly onBackupLeftOut?: (error: ClustorError) => void
  /** Opens the snapshot of another replica, by its content hash or the newest; absent: this replica installs none. */
  pullSnapshot?(replica: ReplicaId, contentHash: string | null): Promise<PieceSource>
  /** A snapshot was installed, and this configuration is in force; the changes that led to it are not told. */
  membershipRestored?(configuration: MembershipConfiguration, index: LogIndex): void
  /** Entries are about to be removed from the log for good: what others know only from replaying them must be kept elsewhere. */
  beforeCut?(): Promise<void>
  readonly disk?: ReplicaDisk
  readonly ticks: TickDriver
  readonly random: Random
  readonly settings: ReplicaSettings
  /** What tenants may write; all the same by default. */
  readonly tenants?: ReadonlyMap<string, TenantLimits>
  /** What linearizable reads wait for besides a quorum; nothing by default. */
  readonly readGate?: ReadGate | undefined
  /** Hears how long proposals took, and which were refused. */
  readonly observer?: ReplicaObserver
  /** How much memory the machines of this process may still take; without a bound by default. */
  readonly stateRoom?: StateRoom
  /** Whom a session is to belong to; by default to whoever asks for it.
   *  @param asked null for this process itself. */
  sessionOwner?(asked: SessionOwner): SessionOwner
  /** Carries a proposal to the leader; absent: this replica cannot forward. */
  forward?(payload: Payload, options: Omit<ForwardOptions, 'forward'>): Promise<ForwardedResult>
  /** Joins the network; called once. */
  connect(
    receive: (message: PeerMessage) => void,
    unreachable: (replica: ReplicaId) => void,
  ): ReplicaLink
  /** Null for an unknown replica and for none. */
  readonly addressOf: (replica: ReplicaId) => NodeAddress | null
  /** A configuration is in force from this entry of the log on; also while the log is replayed. `change` is what the entry
   *  holds. */
  membershipApplied?(
    configuration: MembershipConfiguration,
    index: LogIndex,
    change: MembershipChange,
  ): void
  /** The replica stopped by itself and will not go on: a poisoned log, an apply fault, a broken invariant. */
  onStopped?(error: ClustorError): void
}

/** What the node knows of the disk under its replicas. */
export interface ReplicaDisk {
  /** Shared by the replicas on it. */
  readonly logBudget?: LogBudget
  /** Whether it is four fifths full. */
  readonly isShort: boolean
  /** Sets space aside for the snapshot that lets so much log be cut. */
  reserveFor(logBytes: number): void
  /** A snapshot has been taken and the log compacted, so the reserve may be refilled. */
  noteCompacted(): void
  /** Frees a part of the reserve. @returns false when nothing is left of it. */
  spendReserve?(): Promise<boolean>
}
