import type { ApplicationStatus } from '../apply/state-machine.js'
import type { ThrottleReason } from '../flow/throttle.js'
import type { ProgramCommands } from './explanations.js'
import type { ResourceUse } from './resource-table.js'

/** What a node knows of itself and its neighbours at one moment: all that reasons are found in. Plain data. */
export interface Facts extends StandingFacts {
  readonly node: string
  readonly site: SiteFacts
  /** It is closing, or about to. */
  readonly isStopping: boolean
  /** Partitions whose logs are being recovered. */
  readonly opening: readonly string[]
  /** Partitions whose log was damaged here, and is being replaced by a copy from the others. */
  readonly repairing: readonly RepairFacts[]
  readonly partitions: readonly PartitionFacts[]
  /** Nodes that this one has no connection to. */
  readonly unreachable: readonly UnreachableFacts[]
  /** Partitions, `_control` included, of whose voters no majority is reachable. */
  readonly lostQuorums?: readonly LostQuorumFacts[]
  /** The nodes that it is connected to. */
  readonly connected?: readonly string[]
  /** Replicas whose old files are still on the disk. */
  readonly replaced?: readonly ReplacedFacts[]
  readonly slowWrites: readonly SlowWriteFacts[]
  /** Writes that were refused within the last minute because there was too much to do. */
  readonly refusedWrites: readonly RefusedWriteFacts[]
  /** How long ago the node heard the leader of `_control`, whose copy it holds; 0 while it does, and without one. */
  readonly controlAgeMs: number
  readonly readGate: 'quorum' | 'proven'
  /** Median time of the logs' recent syncs; 0 if there were too few to tell. */
  readonly syncMs: number
  /** Mount options below the node's directories by which a sync promises nothing. */
  readonly unsafeMounts: readonly { readonly mountPoint: string; readonly option: string }[]
  /** What has happened lately. */
  readonly events?: readonly EventFacts[]
  readonly calls?: readonly CallFacts[]
  readonly holders?: readonly HolderFacts[]
  readonly crashLoop?: CrashLoopFacts | null
  /** Connected nodes whose client address does not answer this one. */
  readonly unreachableClients?: readonly ClientAddressFacts[]
  readonly lossyLinks?: readonly LossyLinkFacts[]
  /** Null while libuv's thread pool takes calls. */
  readonly threadPoolBlockedMs?: number | null
  /** Where the data are; null while nobody has looked. */
  readonly disk: { readonly freeBytes: number; readonly totalBytes: number } | null
  /** Until the first certificate of the node's chain expires; null without TLS. */
  readonly certificateMs: number | null
  readonly certificate?: CertificateFacts
  /** Whether it listens beyond this machine without certificates. */
  readonly isInsecure: boolean
  /** Options by which an acknowledged write can be lost: `answerBeforeSync`, `unsafeFileSystem`. */
  readonly riskyOptions: readonly string[]
  readonly resources?: readonly ResourceUse[]
  readonly progress?: readonly ProgressFacts[]
  readonly failingWrites?: readonly FailingWriteFacts[]
  readonly differences?: readonly SettingDifference[]
  /** These two are absent unless the other nodes were asked. */
  readonly clockSkew?: ClockSkewFacts | null
  readonly intactCopies?: readonly IntactCopyFacts[]
}

export type EventKind = 'stall' | 'slow-call' | 'election' | 'replacement' | 'timer'

/** The recent events of one kind that have the same partition and name. */
export interface EventFacts {
  readonly kind: EventKind
  readonly partition?: string
  /** Of the call, or the cause of a replacement. */
  readonly name?: string
  readonly error?: string
  /** The slowest statement of the last call, without its values. */
  readonly statement?: string
  readonly count: number
  readonly longestMs: number
  readonly totalMs: number
}

/** One row of a partition's table of calls: see CallSummary. */
export interface CallFacts {
  readonly partition: string
  readonly kind: string
  readonly name: string
  readonly count: number
  readonly errorCount: number
  readonly totalMs: number
  readonly recentShare: number
  readonly slowestStatement: string | null
  readonly fault: {
    readonly message: string
    readonly streak: number
    readonly isOfMount?: true
  } | null
}

/** An interactive transaction that has kept the writers of a database waiting: see HolderReport. */
export interface HolderFacts {
  readonly partition: string
  readonly client: string
  readonly statement: string | null
  readonly lastWrite?: string | null
  readonly heldMs: number
  readonly isOpen: boolean
  readonly expiredCount: number
}

export interface CrashLoopFacts {
  readonly count: number
  readonly withinMs: number
  /** The memory that was nearly used up before the last crash. */
  readonly shortage: ResourceUse | null
}

export interface ClientAddressFacts extends UnreachableFacts {
  /** Whether the address has answered since this node started. */
  readonly wasReachable: boolean
  /** Another node that the address does answer. */
  readonly reachedBy?: string
  /** That node says so over its peer connection, which it had before. */
  readonly lacksDescriptors?: true
}

/** The connection from another node has stalled `count` times lately. */
export interface LossyLinkFacts {
  readonly peer: string
  readonly count: number
  /** Instead, so many large probes of that node have timed out, while it answered small ones. */
  readonly dropsLarge?: true
}

export type Activity = 'commit' | 'apply' | 'snapshot' | 'backup'

/** Whether one kind of work of a partition advances. */
export interface ProgressFacts {
  readonly partition: string
  readonly activity: Activity
  readonly doneIndex: number
  readonly wantedIndex: number
  /** For how long work has waited since the last success; 0 while none waits. */
  readonly ageMs: number
  readonly isOverdue: boolean
  readonly lastError?: string
}

/** All recent writes to a partition have failed; `code` and `error` are those of the last. */
export interface FailingWriteFacts {
  readonly partition: string
  readonly count: number
  readonly code: string
  readonly error: string
}

export interface SettingDifference {
  readonly option: string
  /** The rarest value comes first. */
  readonly values: readonly { readonly value: string; readonly nodes: readonly string[] }[]
}

/** The values that remedies put into commands. Paths are absolute. */
export interface SiteFacts {
  readonly dataDir: string
  readonly keysFile: string | null
  /** Null unless a program has named its own. */
  readonly commands: ProgramCommands | null
}

export interface LostQuorumFacts {
  readonly partition: string
  /** The voters that are unreachable. */
  readonly absent: readonly string[]
}

export interface ReplacedFacts {
  readonly partition: string
  /** Where the old files are. */
  readonly directory: string
  /** The corruption that was found; null if the replica was only outdated, or was replaced before the node started. */
  readonly corruption: string | null
}

export interface CertificateFacts {
  /** Whether it is a CA of the chain that expires first. */
  readonly isAuthority: boolean
  readonly certFile: string
  readonly hosts: readonly string[]
  /** Where `clustor security issue` has put it; null for a certificate from elsewhere. */
  readonly directory: string | null
  /** Why the nodes of `cluster` reject it; absent if it fits. */
  readonly misfit?: { readonly check: string; readonly text: string; readonly cluster: string }
}

/** How this node's clock differs from those of other nodes. */
export interface ClockSkewFacts {
  /** Negative if it is behind. */
  readonly aheadMs: number
  readonly others: readonly string[]
}

/** This node has the best copy of a partition that corrupt replicas have left without a majority. */
export interface IntactCopyFacts {
  readonly partition: string
  readonly directory: string
  readonly lastIndex: number
  /** The nodes whose replica is corrupt, the others with an intact one, and the voters that did not answer. */
  readonly damaged: readonly string[]
  readonly alsoIntact: readonly string[]
  readonly unheard: readonly string[]
}

/** Work that only an open partition can do, and that an eviction may leave undone. */
export type Duty =
  'upload' | 'proof' | 'migration' | 'timer' | 'members' | 'replication' | 'rewrite'

/** The closed partitions of a node that owe one duty. */
export interface OwedWorkFacts {
  readonly duty: Duty
  readonly count: number
  /** The one that has owed it for longest, and for how long. */
  readonly partition: string
  readonly ageMs: number
}

/** What a node knows of data that it has stopped serving. */
export interface CopyFacts {
  /** Why the node has stopped all its partitions, with the remedy. */
  readonly halted?: string | null
  /** The error that has stopped this node's replica of `_control`. */
  readonly controlError?: string | null
  readonly failedReplicas?: readonly FailedReplicaFacts[]
  readonly owedWork?: readonly OwedWorkFacts[]
  readonly deadHandles?: readonly DeadHandleFacts[]
  readonly reopenings?: readonly ReopeningFacts[]
  /** How often replicas have stopped or could not be opened, by error code. */
  readonly replicaFailureCounts?: Readonly<Record<string, number>>
  /** The rollbacks on this node that a majority does not have yet. */
  readonly rollbacks?: readonly RollbackFacts[]
  /** Copies that were set aside or trashed, and may be the last ones. */
  readonly keptCopies?: readonly {
    readonly partition: string
    readonly directory: string
    readonly why: string
    readonly isOnlyReplica?: boolean
  }[]
}

/** How a node stands in its cluster. */
export interface StandingFacts extends CopyFacts {
  /** Why it has not opened its partitions yet; null once it has. */
  readonly startWaitsFor: string | null
  /** Replicas with which it has started, and that have not caught up since. */
  readonly catchingUp?: readonly CatchUpFacts[]
  readonly failingTasks?: readonly FailingTaskFacts[]
  readonly machineProblems?: readonly MachineProblemFacts[]
  readonly applications?: readonly ApplicationFacts[]
  readonly underuse?: UnderuseFacts | null
  readonly mountNotes?: readonly MountNoteFacts[]
  readonly timesAhead?: readonly TimeAheadFacts[]
  readonly state: 'active' | 'drained' | 'leaving'
  /** Another node has shown that the cluster no longer lists this one. */
  readonly isRemoved?: boolean
  /** Gates that this version knows and the cluster does not use. */
  readonly closedGates: readonly string[]
  /** The cluster was founded without `_control`, and adopts it when the upgrade is finalized. */
  readonly awaitsAdoption?: boolean
  /** Why it does not write with the key epoch of the cluster. */
  readonly keyProblem: string | null
  /** Partitions whose replicas are known to differ. */
  readonly divergences?: readonly DivergenceFacts[]
  /** Those in force on this node. */
  readonly overrides?: readonly OverrideFacts[]
  /** Its copy of `_control` has expired, and it has fallen back to strict. */
  readonly isControlExpired?: boolean
  /** Activation barriers that partitions are not warm for. */
  readonly barriers: readonly {
    readonly id: string
    readonly state: string
    readonly missing: readonly string[]
  }[]
  readonly proofs: readonly ProofFacts[]
}

/** This node has far fewer replicas or leaderships than the node `crowded`. */
export interface UnderuseFacts {
  readonly what: 'replicas' | 'leaders'
  readonly own: number
  readonly crowded: string
  readonly count: number
}

/** A replica that could not be opened, or that has stopped because its partition has lost entries. */
export interface FailedReplicaFacts {
  readonly partition: string
  readonly error: string
  readonly isLoss: boolean
}

/** A replica that has failed within the last minute, for a cause after which its node opens it again. */
export interface ReopeningFacts {
  readonly partition: string
  /** The latest of `count` failures in a row. */
  readonly error: string
  readonly count: number
  /** Whether it waits for the next attempt. */
  readonly isScheduled: boolean
  readonly isRunning: boolean
}

/** The program has called a `Partition` whose replica has ended, and has not fetched the new one since. */
export interface DeadHandleFacts {
  readonly partition: string
  /** What has ended the replica. */
  readonly cause: string
}

export interface RollbackFacts {
  readonly partition: string
  /** Names the peers that have later writes; null while the rollback only waits. */
  readonly conflict: string | null
}

export interface FailingTaskFacts {
  /** Completes "the node cannot …". */
  readonly task: string
  /** How many times in a row it has failed, and the last error. */
  readonly count: number
  readonly error: string
}

/** The time of a typed partition with timers is ahead of its leader's clock. */
export interface TimeAheadFacts {
  readonly partition: string
  readonly aheadMs: number
}

export interface CatchUpFacts {
  readonly partition: string
  /** What the replica lacks. */
  readonly lag: string
}

export interface DivergenceFacts {
  readonly partition: string
  readonly index: number
  /** Empty if no state has a majority. */
  readonly majority: readonly string[]
  readonly differing: readonly string[]
}

export interface OverrideFacts {
  readonly name: string
  readonly value: string | number
  readonly node: string | null
  readonly partition: string | null
  readonly author: string
  readonly reason: string
  readonly untilMs: number | null
}

export interface RepairFacts {
  readonly partition: string
  readonly damage: string
  /** Why it waits; null while nothing stands in the way. */
  readonly obstacle: string | null
}

export interface PartitionFacts {
  readonly partition: string
  readonly role: string
  readonly term: number
  readonly leader: string | null
  /** Why it takes part in nothing any more. */
  readonly stopped: string | null
  /** Whether that is because its state machine failed. */
  readonly isApplyFault?: boolean
  /** Why it takes no entries until there is space. */
  readonly diskFull: string | null
  /** How long the disk has not answered; 0 while it does. */
  readonly stalledMs: number
  /** On a leader: replicas that it hears nothing of, and those that lack entries. */
  readonly silent: readonly string[]
  readonly behind: readonly LagFacts[]
  /** Committed entries that the state machine here has not got yet. */
  readonly unapplied: number
  /** For how long the oldest of them has been committed, at least. */
  readonly applyLagMs: number
  /** Why the last snapshot failed. */
  readonly snapshotError: string | null
  /** Why the disk here does not take the snapshot that the replica needs. */
  readonly transferError?: string | null
  /** Why somebody has paused its snapshots. */
  readonly snapshotsPaused: string | null
  /** On a leader: the fence epoch with which it is frozen, and why its members are not as wanted. */
  readonly frozen: number | null
  readonly placementWaitsFor: string | null
  /** Why the last round of the backup failed. */
  readonly backupError: string | null
  /** Since when another copy of the cluster has written to the partition's backup. */
  readonly backupSharedUntilMs?: number | undefined
  /** How far the times in the partition's backup are ahead of the node's clock. */
  readonly backupAheadMs?: number | undefined
}

/** What a replica lacks. */
export interface LagFacts {
  readonly node: string
  readonly entries: number
  /** For how long the leader has had the oldest of them, at least. */
  readonly lagMs: number
  /** About as much of the log. */
  readonly bytes: number
  /** Whether the log has been cut behind what it has. */
  readonly needsSnapshot: boolean
}

/** Writes to a partition that were refused for a while. */
export interface RefusedWriteFacts {
  readonly partition: string
  /** Since the last minute without one. */
  readonly count: number
  /** Why the last one was: a reason of the throttle envelope, and whose it was. */
  readonly reason: ThrottleReason
  readonly tenant: string | null
  readonly waitingEntries: number
  readonly entriesPerSecond: number
  /** See Credits. */
  readonly pidShare?: number | undefined
}

export interface UnreachableFacts {
  readonly node: string
  readonly address: string
  readonly error: string
  /** It is running, but one side rejects the other. */
  readonly isRejected?: boolean
}

/** A write that took long, and what it waited for most. */
export interface SlowWriteFacts {
  readonly partition: string
  readonly durationMs: number
  readonly stage: 'queue' | 'disk' | 'quorum' | 'apply'
  readonly stageMs: number
  /** The node whose disk, answer or state machine it waited for. */
  readonly node: string
  readonly isDisk: boolean
  /** What held a database's write queue at that time, with the largest share first. Present only for the stage `queue`. */
  readonly holders?: readonly QueueHolderFacts[]
}

export interface QueueHolderFacts {
  readonly kind: 'call' | 'transaction' | 'task' | 'replication'
  readonly name: string
  /** Of all time in the queue, from 0 to 1. */
  readonly share: number
}

/** How far `_control` vouches for the log of a partition here. */
export interface ProofFacts {
  readonly partition: string
  /** `ProofPublished`: all that is applied is proven. `LocalOnly`: no proof can be stored, which is called strict fallback. */
  readonly state: 'Healthy' | 'ProofPublished' | 'LocalOnly'
  readonly provenIndex: number
  readonly pendingEntries: number
  /** Which committed entry the partition has lost; null for none. */
  readonly loss: string | null
}

/** An application with `standby`. */
export interface ApplicationFacts {
  /** The first of its databases. */
  readonly partition: string
  /** Null before the first takeover, and while this node's replica cannot tell. */
  readonly status: ApplicationStatus | null
  /** Whether the application of `status` has been heard within `failoverMs`. */
  readonly isRunning: boolean
  readonly isActiveHere: boolean
  /** For how long this node's application has been blocked, without its waits for a mount. */
  readonly blockedMs: number
  /** The node whose migrator has written while this node's application was active. */
  readonly migratedBy: string | null
  /** Whether the cluster has other nodes, but none of them waits. */
  readonly lacksStandby: boolean
  /** 0 once an application has outlasted its start. */
  readonly crashCount: number
  /** Set if this node's standby should have taken over by now, or no node has one to do so. */
  readonly overdue: { readonly obstacle: string | null } | null
}

/** Something about a mount that its operator may not expect. */
export interface MountNoteFacts {
  /** Of a row in mount-reasons.ts. */
  readonly code: string
  readonly subject: string
  readonly sentence: string
  /** Replaces the row's remedy. */
  readonly help?: string
}

/** A problem of a typed state machine whose replica keeps running. */
export interface MachineProblemFacts {
  readonly partition: string
  readonly kind:
    | 'damaged'
    | 'waiting'
    | 'read-outside'
    | 'unconverted'
    | 'unencrypted'
    | 'importing'
    | 'busy'
    | 'mount'
    | 'migration'
    | 'disputed'
    | 'undecided'
    | 'outvoted'
    | 'replaced'
    | 'other-sqlite'
    | 'lacks-space'
    | 'unswitched'
    | 'plain-replica'
  readonly error: string
  /** Whether the file is not encrypted although `databaseFormat` is `encrypted`. */
  readonly isDemanded?: boolean
  /** What is missing for an encrypted file. */
  readonly lacks?: 'driver' | 'key' | 'machines' | 'gate' | 'option'
  /** Whether the replica is too far behind to catch up from its leader's log. */
  readonly needsSnapshot?: boolean
  /** Whether the state has replayed writes that another driver or SQLite version ran. */
  readonly hasOtherSqlite?: boolean
}
