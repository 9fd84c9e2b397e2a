/** What `_control` holds: who belongs to the cluster, which partitions there are, and what applies to all nodes alike. */
import type { ReplicaId } from '../base/ids.js'
import type { FeedState } from './feeds.js'
import type { KnownMember } from './known-member.js'
import type { Override } from './overrides.js'

/** A node of the cluster. */
export interface ControlNode extends KnownMember {
  /** A drained node keeps its copies and leads nothing. One that is leaving stays until no partition counts on it any more. */
  readonly state: 'active' | 'drained' | 'leaving'
}

/** A partition: who is to hold it, and who does. */
export interface ControlPartition {
  readonly name: string
  /** Kind of its state machine, one of the `machines` of each node. */
  readonly machine: string
  /** Number of the change that made it: tells it from an earlier one of its name. */
  readonly created: number
  /** Its voters before the first entry. */
  readonly founders: readonly ReplicaId[]
  /** How many nodes are to hold it; null: every one. */
  readonly replicas: number | null
  /** Names of the nodes that are to hold it; without meaning when every one is. */
  readonly members: readonly string[]
  /** Rises whenever other nodes are to hold it. */
  readonly routingEpoch: number
  readonly holders: Holders
  /** Set if it existed when an upgrade straight from 0.4.0 or earlier was finalized. */
  readonly isLegacy?: true
  /** Set, behind the gate `release-0-8`, for a tenant that `created` does not show to be one. Read it with `isTenant`. */
  readonly isTenant?: true
}

/** Whether a partition was created at run time, in this cluster or in the one that it was restored from. There may be thousands of
 *  those, so each starts small, stops its heartbeats while it is idle, and may sleep. */
export const isTenant = (partition: Pick<ControlPartition, 'created' | 'isTenant'>): boolean =>
  partition.created > 1 || partition.isTenant === true

/** Who belonged to a partition when its leader told it last. Whoever does keeps its copy, wanted or not. */
export interface Holders {
  readonly replicas: readonly ReplicaId[]
  /** The entry of the partition's log at which that was so: an older leader tells nothing newer. */
  readonly index: number
  /** The partition's epoch at that entry: a rollback reuses indexes. Absent before the gate `histories`. */
  readonly epoch?: number
}

/** Versions of `_control` that a forced recovery skipped, because a lost majority may have used them. Both ends are excluded. */
export interface SkippedVersions {
  readonly after: number
  /** The epoch of `_control` that the recovery began. */
  readonly epoch: number
  readonly before: number
}

/** A partition whose files still wait in the trash of its nodes. */
export interface DeletedPartition extends ControlPartition {
  /** When it was deleted, in ms since 1970. */
  readonly deletedMs: number
}

/** An entry that a partition has committed. */
export interface DurabilityProof {
  /** Of the partition: a forced recovery raises it. */
  readonly epoch: number
  readonly index: number
  /** Of the entry's term and payload; null when a snapshot had replaced the entry already. */
  readonly digest: string | null
}

/** What the owner of a certificate may do. A `node` may do everything, and speak for any node. */
export type Role = 'client' | 'observer' | 'operator' | 'admin' | 'node'

/** The answer to a command that came with a key of its sender. */
export interface KeptAnswer {
  readonly key: string
  /** Of the request: another one under the same key is a mistake. */
  readonly digest: string
  readonly untilMs: number
  readonly result: ControlResult
}

/** What became of a command. */
export type ControlResult =
  | { readonly ok: true; readonly value: unknown }
  | { readonly ok: false; readonly code: ControlRefusalCode; readonly message: string }

/** Why a command has no effect. */
export type ControlRefusalCode =
  | 'ERR_BARRIER'
  | 'ERR_FENCE_EPOCH'
  | 'ERR_GATE_CLOSED'
  | 'ERR_IDEMPOTENCY_KEY_REUSED'
  | 'ERR_INVALID_ARGUMENT'
  | 'ERR_MEMBERSHIP_REFUSED'
  | 'ERR_NODE_UNKNOWN'
  | 'ERR_NOT_FOUND'
  | 'ERR_PLACEMENT_REFUSED'

/** All of it, as plain data. Lists are in the order in which things came. */
export interface ControlState {
  /** How many changes there were. */
  readonly version: number
  /** Random, and fixed for the life of the cluster; absent before the gate `cluster-id`. */
  readonly clusterId?: string
  /** One range for each forced recovery of `_control`; absent before the first. */
  readonly skipped?: readonly SkippedVersions[]
  /** The next replica id: none is given out twice. */
  readonly nextReplica: number
  readonly founders: readonly ReplicaId[]
  readonly nodes: readonly ControlNode[]
  readonly partitions: readonly ControlPartition[]
  /** Those of the last day. */
  readonly deleted: readonly DeletedPartition[]
  /** Absent until something is kept there, so that snapshots before the gate `feeds` stay as they were. */
  readonly feeds?: FeedState
  /** Absent before the first. */
  readonly overrides?: readonly Override[]
  /** Name in a certificate → role. */
  readonly roles: Readonly<Record<string, Role>>
  /** Serial number of a revoked certificate → when it ends anyway, in ms since 1970. */
  readonly revoked: Readonly<Record<string, number>>
  /** The newest proof of each partition (proofs.ts); absent before the first. Later states change it in place. */
  readonly proofs?: Readonly<Record<string, DurabilityProof>>
  /** The epoch of the keys that all nodes write with; absent until one is activated. */
  readonly keyEpoch?: number | undefined
  /** The gates in use: every node knows them (gates.ts). */
  readonly gates: readonly string[]
  readonly answers: readonly KeptAnswer[]
}

/** What a node obeys from its start on, before it has replayed `_control`. */
export type ClusterRules = Pick<ControlState, 'roles' | 'revoked' | 'keyEpoch'>

/** Before anything was decided. */
export const emptyControlState: ControlState = {
  version: 0,
  nextReplica: 1,
  founders: [],
  nodes: [],
  partitions: [],
  deleted: [],
  roles: {},
  revoked: {},
  gates: [],
  answers: [],
}

/** Rises with the version, except when a partition is added: that concerns no other one. */
export const versionOfExisting = ({ version, partitions }: ControlState): number =>
  version - partitions.length
