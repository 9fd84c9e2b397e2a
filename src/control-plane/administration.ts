/** What people and programs ask of a cluster: the same calls on a node, through a client, as a command and over HTTP. */

import type { Comparison } from './comparison.js'
import type { Role } from './control-state.js'
import type { Override } from './overrides.js'

/** A node, as `nodes list` shows it. */
export interface NodeRow {
  /** The node's name, from its option `nodeId`. */
  readonly node: string
  /** The node's numeric id, used on disk and on the wire. */
  readonly replica: number
  /** `drained`: leads nothing. `leaving`: goes as soon as every partition can do without it. */
  readonly state: 'active' | 'drained' | 'leaving'
  /** The `host:port` at which other nodes reach it. */
  readonly listen: string
  /** The `host:port` at which clients reach it; empty without a client port. */
  readonly clientListen: string
  /** The failure domain, shared by nodes that can fail together; empty if not set. */
  readonly zone: string
  /** Whether the node that was asked can send to it. */
  readonly isConnected: boolean
}

/** One replica of a partition, as its leader sees it. */
export interface MemberRow {
  /** The name of the replica's node; null if the leader does not know it. */
  readonly node: string | null
  /** The numeric id of the replica's node. */
  readonly replica: number
  /** A `learner` receives the log but does not vote. */
  readonly role: 'leader' | 'voter' | 'learner'
  /** Entries that it has not acknowledged. */
  readonly lagEntries: number
  /** Whether the leader has heard from it recently; always true for the leader itself. */
  readonly isActive: boolean
}

/** A partition, as `partitions list` shows it. */
export interface PartitionRow {
  /** The partition's name, which is unique in the cluster. */
  readonly partition: string
  /** Null for a partition that the program opens itself. */
  readonly machine: string | null
  /** The name of the leader's node; null if none is known. */
  readonly leader: string | null
  /** The number of voting replicas; without a leader, the last recorded number of replicas. */
  readonly voters: number
  /** Names of the nodes that are to hold it. */
  readonly nodes: readonly string[]
  /** Rises whenever other nodes are to hold it; 0 without a control plane. */
  readonly routingEpoch: number
  /** Why its members are not as wanted yet, as its leader says; null when they are. */
  readonly waitsFor: string | null
  /** The fence epoch with which it is frozen; null while it takes writes. */
  readonly frozen: number | null
  /** True while it sleeps, and so needs no leader (option sleepAfterMs); otherwise absent. */
  readonly isAsleep?: boolean
}

/** How far an upgrade is. */
export interface UpgradeReport {
  /** The version that every node should run; empty if no version is known. */
  readonly to: string
  /** Each node's version (null if unknown), whether it responds, and how many partitions it
   *  leads. */
  readonly nodes: readonly {
    readonly node: string
    readonly version: string | null
    readonly isThere: boolean
    /** Partitions that it leads. */
    readonly leads: number
  }[]
  /** The node to restart now with the version `to`; null when there is none, or not yet. */
  readonly next: string | null
  /** Whether nothing is left to restart. */
  readonly isDone: boolean
  /** Why it is safe, what has to be waited for, or what is left to do. */
  readonly why: string
  /** What some node knows and the cluster does not use yet: `finalize` begins with it. */
  readonly closedGates: readonly string[]
}

/** The keys of a node, as `keys status` shows them. */
export interface KeyRow {
  /** The name of the node that holds these keys. */
  readonly node: string
  /** The epoch that it writes with; 0 without keys, null when it cannot tell. */
  readonly active: number | null
  /** Epoch → fingerprint, of what its key file or ring holds. */
  readonly fingerprints: Readonly<Record<string, string>>
  /** Why it cannot tell, or does not use the epoch of the cluster. */
  readonly problem: string | null
}

/** What the names in certificates may do that are not the cluster's own. */
export type RoleTable = Readonly<Record<string, Role>>

/** What every changing call may have. */
export interface AdministrationOptions {
  /** A repetition with the same key has no second effect, and hears the first answer, for a day. */
  readonly idempotencyKey?: string | undefined
  /** How long to wait. Default: 10 minutes for calls that wait for other nodes to finish, such
   *  as `drainNode`; a single decision waits at most 10 seconds. */
  readonly timeoutMs?: number | undefined
}

/** Which override is meant. */
export interface OverrideRequest extends AdministrationOptions {
  /** The run-time setting to override, such as `snapshotBytesPerSecondMax`. */
  readonly name: string
  /** Absent: on every node. */
  readonly node?: string | undefined
  /** Absent: for every partition. */
  readonly partition?: string | undefined
}

/** Which state of a partition's backup to go back to. It needs `index`, `atMs` or both. */
export interface RollbackRequest extends AdministrationOptions {
  /** The name of the partition to roll back; other partitions are not affected. */
  readonly partition: string
  /** The last entry that is kept. */
  readonly index?: number | undefined
  /** Keeps what was written by this time, in ms since 1970. With `index`, it selects the history that was current then. */
  readonly atMs?: number | undefined
  /** Also restores the entries of this period that the snapshot covers. */
  readonly retainLogMs?: number | undefined
  /** From the preview. The rollback is refused if another history has begun since. By default the epoch of its first attempt. */
  readonly endsEpoch?: number | undefined
}

/** What a rollback keeps and abandons. */
export interface RollbackPreview {
  /** The last entry of the backup that is kept. */
  readonly index: number
  /** The time by which that entry was written, in ms since 1970; null if the backup does not tell. */
  readonly storedMs: number | null
  /** How many later entries are known, including the engine's own. */
  readonly abandonedCount: number
  /** The epoch of the history that ends; absent if too few of the partition's nodes answer. */
  readonly endsEpoch?: number
  /** What is left out although it may have been expected. */
  readonly warnings: readonly string[]
}

/** The result of a rollback. */
export interface RolledBack extends RollbackPreview {
  /** The node that has restored the backup, and from which the others are refilled. */
  readonly node: string
  /** The epoch that has begun. */
  readonly epoch: number
}

/** One change of a rebalance. */
export interface RebalanceStep {
  /** `move`: a replica goes to another node. `transfer`: the leadership does. */
  readonly kind: 'move' | 'transfer'
  /** The name of the partition. */
  readonly partition: string
  /** The name of the node that gives up the replica or the leadership. */
  readonly from: string
  /** The name of the node that gets it. */
  readonly to: string
}

/** What a rebalance means for one node. */
export interface NodeBalance {
  /** The node's name, from its option `nodeId`. */
  readonly node: string
  /** How many partitions it holds and leads at the start. A move that is under way counts as complete. */
  readonly before: { readonly replicas: number; readonly leaders: number }
  /** The same at the end. */
  readonly after: { readonly replicas: number; readonly leaders: number }
  /** Why it gets no more replicas, such as `is drained`; null if it can. */
  readonly obstacle: string | null
}

/** What a rebalance has done, or would do. */
export interface RebalanceReport {
  /** In order; empty if the cluster is as even as it can be. */
  readonly steps: readonly RebalanceStep[]
  /** Every node that is not leaving. */
  readonly nodes: readonly NodeBalance[]
  /** The partitions that could not be moved freely, each with the reason, such as `is frozen`. */
  readonly skipped: readonly { readonly partition: string; readonly why: string }[]
}

/** The calls. Any node takes them, and passes them on to the one that can answer.
 *  All throw ERR_CONTROL_UNAVAILABLE when `_control` has no majority before the timeout; retrying is safe. */
export interface ClusterAdministration {
  /** Lists the cluster's nodes, from the local state of the node that answers. */
  nodes(): Promise<readonly NodeRow[]>
  /** Invites a node that was started with `join: 'invitation'`; resolves with its row when it belongs to the cluster.
   *  @param address where it listens for other nodes. @throws ERR_NODE_UNKNOWN when no such node answers there. */
  addNode(request: { readonly address: string } & AdministrationOptions): Promise<NodeRow>
  /** The node leaves: each partition goes on without it as soon as the others can. @throws ERR_NODE_UNKNOWN */
  removeNode(request: { readonly node: string } & AdministrationOptions): Promise<void>
  /** Lets `node` leave once `by` holds everything; `by` is a node of the cluster, or the address of one to invite. */
  replaceNode(
    request: { readonly node: string; readonly by: string } & AdministrationOptions,
  ): Promise<void>
  /** The node hands over what it leads and leads nothing, until it is resumed. */
  drainNode(request: { readonly node: string } & AdministrationOptions): Promise<void>
  /** Reverses `drainNode`: the node may lead partitions again. */
  resumeNode(request: { readonly node: string } & AdministrationOptions): Promise<void>
  /** Hands the leadership of a partition over: to a node, or to the one that has most of the log.
   *  @returns the new leader. @throws as transferLeadership. */
  transferLeadership(
    request: {
      readonly partition: string
      readonly to?: string | undefined
    } & AdministrationOptions,
  ): Promise<{ readonly leader: string }>
  /** Who holds a partition. */
  members(request: {
    readonly partition: string
    readonly timeoutMs?: number
  }): Promise<readonly MemberRow[]>
  /** Lists the partitions with their leaders and placement. */
  partitions(): Promise<readonly PartitionRow[]>
  /** Reports the key epochs that each node holds, and the one that it writes with. */
  keys(): Promise<readonly KeyRow[]>
  /** Waits until every node holds the same keys under an epoch, then lets all of them write with it.
   *  @param request.epoch by default the newest that a node holds.
   *  @throws ERR_KEY_UNKNOWN_EPOCH naming each node that is not ready at the deadline; ERR_INVALID_ARGUMENT for an older epoch. */
  activateKeys(
    request?: { readonly epoch?: number } & AdministrationOptions,
  ): Promise<{ readonly epoch: number }>
  /** Returns the roles assigned with `setRole`, by certificate name. */
  roles(): Promise<RoleTable>
  /** Gives a name in a certificate, `DNS:…` or `URI:…`, a role on every node; `none` takes it away. */
  setRole(
    request: { readonly name: string; readonly role: Role | 'none' } & AdministrationOptions,
  ): Promise<void>
  /** Refuses a certificate on every node.
   *  @param request.untilMs when it ends anyway, in ms since 1970. */
  revokeCertificate(
    request: { readonly serial: string; readonly untilMs: number } & AdministrationOptions,
  ): Promise<void>
  /** Resolves when the partition takes writes.
   *  @param request.machine one of the `machines` that the nodes were opened with.
   *  @param request.replicas how many nodes hold it, 1 to 7; 0: every node does. Absent: three, or as many as there are, until more come.
   *  @throws ERR_PLACEMENT_REFUSED saying of every node why it cannot. */
  createPartition(
    request: {
      readonly partition: string
      readonly machine: string
      readonly replicas?: number | undefined
    } & AdministrationOptions,
  ): Promise<void>
  /** Another node takes over what one holds of a partition; resolves when it has everything, and the other one's files wait in its
   *  trash. @throws ERR_PLACEMENT_REFUSED */
  movePartition(
    request: {
      readonly partition: string
      readonly from: string
      readonly to: string
    } & AdministrationOptions,
  ): Promise<void>
  /** Spreads replicas and leaders evenly over the nodes, with the fewest moves. A repetition continues an interrupted run, whatever
   *  its `idempotencyKey`. @throws ERR_TIMEOUT: moves that have begun continue; ERR_GATE_CLOSED */
  rebalance(request?: AdministrationOptions): Promise<RebalanceReport>
  /** Tells what `rebalance` would do, and changes nothing. @throws ERR_GATE_CLOSED */
  previewRebalance(): Promise<RebalanceReport>
  /** Its files wait for a day in `trash/` of each node. */
  deletePartition(request: { readonly partition: string } & AdministrationOptions): Promise<void>
  /** The partition refuses all writes from here on, ERR_FROZEN, and goes on to be read; every write that was answered before is in it.
   *  @param request.fenceEpoch larger than that of every freeze before; absent: the next one. The same one again changes nothing.
   *  @returns with which epoch it is frozen. @throws ERR_FENCE_EPOCH */
  freezePartition(
    request: {
      readonly partition: string
      readonly fenceEpoch?: number | undefined
    } & AdministrationOptions,
  ): Promise<{ readonly fenceEpoch: number }>
  /** The partition takes writes again.
   *  @param request.fenceEpoch of the freeze that ends; absent: whichever there is. @throws ERR_FENCE_EPOCH when it is another one. */
  thawPartition(
    request: {
      readonly partition: string
      readonly fenceEpoch?: number | undefined
    } & AdministrationOptions,
  ): Promise<void>
  /** Rolls a partition back to its backup at `backupTo`. Every write that is acknowledged after it has resolved is kept.
   *  @throws ERR_BACKUP_INCOMPLETE; ERR_MEMBERSHIP_REFUSED without a majority: repeat the call if its outcome is `unknown`;
   *  ERR_HISTORY_CHANGED if its epoch has ended; ERR_GATE_CLOSED */
  rollBackPartition(request: RollbackRequest): Promise<RolledBack>
  /** Tells what `rollBackPartition` would keep and abandon, and changes nothing. @throws ERR_BACKUP_INCOMPLETE; ERR_GATE_CLOSED */
  previewRollback(request: RollbackRequest): Promise<RollbackPreview>
  /** Brings a partition back that was deleted within the last day. @throws ERR_NOT_FOUND */
  undeletePartition(request: { readonly partition: string } & AdministrationOptions): Promise<void>
  /** Treats a partition like one that was created at run time, so that it can sleep. This is for the tenants of a cluster that 0.7.0 or
   *  earlier has restored. It applies on each node from its next start. @throws ERR_GATE_CLOSED */
  markTenant(request: { readonly partition: string } & AdministrationOptions): Promise<void>
  /** Compares the state of a partition's replicas at one index. A replica that does not answer is listed with its problem.
   *  @throws ERR_GATE_CLOSED */
  compareReplicas(
    request: { readonly partition: string } & AdministrationOptions,
  ): Promise<Comparison>
  /** Gives each replica that differs the state of the majority, one at a time. Its files are set aside, not deleted.
   *  @param request.source the node whose state is kept instead; required when no state has a majority.
   *  @throws ERR_INVALID_ARGUMENT without a source; ERR_UNAVAILABLE if the other voters that answer are no majority;
   *  ERR_REPLICAS_DIFFER if they differ again afterwards. */
  rebuildReplicas(
    request: {
      readonly partition: string
      readonly source?: string | undefined
    } & AdministrationOptions,
  ): Promise<{ readonly source: string | null; readonly rebuilt: readonly string[] }>
  /** The overrides that have not expired. */
  overrides(): Promise<readonly Override[]>
  /** Changes a run-time setting without a restart, until the override expires or is cleared. It replaces one with the same scope.
   *  @param request.value as in a configuration file, such as `8MiB`.
   *  @param request.author ignored for remote callers, whose identity is recorded.
   *  @throws ERR_INVALID_ARGUMENT for an unknown name or invalid value; ERR_NODE_UNKNOWN, ERR_NOT_FOUND for the scope; ERR_GATE_CLOSED */
  setOverride(
    request: {
      readonly value: string
      readonly forMs: number
      readonly reason: string
      readonly author?: string | undefined
    } & OverrideRequest,
  ): Promise<void>
  /** Ends the override with exactly this scope. @throws ERR_NOT_FOUND */
  clearOverride(request: OverrideRequest): Promise<void>
  /** How far an upgrade is, and which node comes next.
   *  @param request.to the version that every node is to run; by default the newest that a node runs, or `version` when that is newer. */
  upgrade(request?: { readonly to?: string; readonly version?: string }): Promise<UpgradeReport>
  /** Ends an upgrade: the cluster uses what every node knows by now, and no older version can come back.
   *  @returns the gates that it opened. @throws ERR_GATE_CLOSED naming the node that is not ready. */
  finalizeUpgrade(request?: AdministrationOptions): Promise<{ readonly gates: readonly string[] }>
}

/** Each call, and the role that it needs. */
export const administrationCalls = {
  nodes: 'observer',
  members: 'observer',
  partitions: 'observer',
  keys: 'observer',
  activateKeys: 'admin',
  roles: 'observer',
  setRole: 'admin',
  revokeCertificate: 'admin',
  transferLeadership: 'operator',
  drainNode: 'operator',
  resumeNode: 'operator',
  addNode: 'admin',
  removeNode: 'admin',
  replaceNode: 'admin',
  createPartition: 'admin',
  movePartition: 'admin',
  rebalance: 'admin',
  previewRebalance: 'observer',
  freezePartition: 'admin',
  thawPartition: 'admin',
  deletePartition: 'admin',
  undeletePartition: 'admin',
  markTenant: 'admin',
  rollBackPartition: 'admin',
  previewRollback: 'admin',
  compareReplicas: 'operator',
  rebuildReplicas: 'admin',
  overrides: 'observer',
  setOverride: 'operator',
  clearOverride: 'operator',
  upgrade: 'observer',
  finalizeUpgrade: 'admin',
} as const satisfies Record<keyof ClusterAdministration, 'observer' | 'operator' | 'admin'>

/** The name of a call. */
export type AdministrationCall = keyof typeof administrationCalls

export const isAdministrationCall = (name: string): name is AdministrationCall =>
  Object.hasOwn(administrationCalls, name)
