/** What can be asked of `_control`, and its form of bytes: JSON, checked when it is read. */
import { ClustorError } from '../base/errors.js'
import type { ClusterRules, ControlPartition, Holders, Role } from './control-state.js'
import { readFeedChange } from './feeds.js'
import type { FeedChange } from './feeds.js'
import type { KnownMember } from './known-member.js'
import type { NodeView } from './placement.js'
import {
  readCount,
  readList,
  readMember,
  readMembersOf,
  readRecord,
  readReplica,
  readRows,
  readWord,
  readWords,
} from './known-member.js'
import { readOverrideChange } from './overrides.js'
import type { OverrideChange } from './overrides.js'
import { readProofNote } from './proofs.js'
import type { ProofNote } from './proofs.js'

/** A change of what the cluster is to be. */
export type ControlChange =
  /** The founders begin; without effect once there are nodes. */
  | {
      readonly kind: 'found'
      readonly founders: readonly number[]
      readonly members: readonly KnownMember[]
      readonly partitions: readonly FirstPartition[]
      /** Gates that every founder knows. */
      readonly gates?: readonly string[]
      /** Sent only with the gate `cluster-id` among `gates`, as are `rules`. */
      readonly clusterId?: string
      /** Those of the cluster whose backup this one was restored from. */
      readonly rules?: ClusterRules
      /** Present when a running cluster adopts `_control`: its partitions exist already, and the lower replica ids are used. */
      readonly adoption?: { readonly nextReplica: number }
    }
  /** Gives an upgraded cluster its id; without effect once it has one. */
  | { readonly kind: 'identify'; readonly clusterId: string }
  /** The node with this replica id has a new address or zone. Unlike `join`, it never assigns an id. */
  | { readonly kind: 'announce'; readonly member: KnownMember }
  /** `_control` was recovered by force and is in this epoch. */
  | { readonly kind: 'begin-epoch'; readonly epoch: number }
  /** A node comes in, or back: the same directory keeps its id, a new one gets another. `replica` means nothing. */
  | { readonly kind: 'join'; readonly member: KnownMember }
  /** It leaves as soon as every partition can do without it; until then `set-node-state` takes that back. */
  | { readonly kind: 'remove-node'; readonly node: string; readonly views: readonly NodeView[] }
  /** No partition counts on the replica any more. */
  | { readonly kind: 'forget-replica'; readonly replica: number }
  | { readonly kind: 'set-node-state'; readonly node: string; readonly state: 'active' | 'drained' }
  /** @param replicas null: a copy on every node. @param atLeast fewer nodes than that are refused. */
  | {
      readonly kind: 'create-partition'
      readonly name: string
      readonly machine: string
      readonly replicas: number | null
      readonly atLeast: number
      readonly views: readonly NodeView[]
    }
  | { readonly kind: 'delete-partition'; readonly name: string }
  | { readonly kind: 'undelete-partition'; readonly name: string }
  | { readonly kind: 'mark-tenant'; readonly name: string }
  /** Another node is to hold the partition in the place of one that does. */
  | {
      readonly kind: 'move-partition'
      readonly name: string
      readonly from: string
      readonly to: string
    }
  /** Leaders tell who belongs to their partitions. */
  | { readonly kind: 'note-holders'; readonly partitions: readonly HoldersNote[] }
  | { readonly kind: 'feeds'; readonly change: FeedChange }
  | { readonly kind: 'overrides'; readonly change: OverrideChange }
  | { readonly kind: 'note-proofs'; readonly proofs: readonly ProofNote[] }
  /** Changes nothing but the answer that is kept for its key, which is the first `note` of that key. */
  | { readonly kind: 'note-request'; readonly target: string; readonly note: string }
  | { readonly kind: 'activate-keys'; readonly epoch: number }
  /** Null takes the role away. */
  | { readonly kind: 'set-role'; readonly name: string; readonly role: Role | null }
  | { readonly kind: 'revoke'; readonly serial: string; readonly untilMs: number }
  | { readonly kind: 'open-gate'; readonly gate: string }

/** A partition with which a cluster is founded. */
export interface FirstPartition {
  readonly name: string
  readonly machine: string
  /** Absent: a replica on every node. */
  readonly replicas?: number
  /** It was a tenant in the cluster that this one was restored from. Sent only with the gate `release-0-8` among `gates`. */
  readonly isTenant?: true
}

/** Who belongs to one partition. */
export interface HoldersNote extends Holders {
  readonly name: string
  /** Which partition of that name. */
  readonly created: number
}

/** A change as it stands in the log. */
export interface ControlCommand {
  /** The proposer's clock: a state machine has none. */
  readonly atMs: number
  /** Given by the sender, so that a repetition has no second effect. */
  readonly key?: { readonly id: string; readonly digest: string }
  readonly change: ControlChange
}

const roles = ['client', 'observer', 'operator', 'admin', 'node'] as const

/** Reads a command from parsed JSON. @throws ERR_PROTOCOL naming what has not its form. */
export function readControlCommand(value: unknown): ControlCommand {
  const map = readRecord(value)
  const command = { atMs: readCount(map['atMs'], 'atMs'), change: readChange(map['change']) }
  if (map['key'] === undefined) return command
  const key = readRecord(map['key'])
  return { ...command, key: { id: readWord(key, 'id'), digest: readWord(key, 'digest') } }
}

function readChange(value: unknown): ControlChange {
  const map = readRecord(value)
  const kind = readWord(map, 'kind') as ControlChange['kind']
  switch (kind) {
    case 'found':
      return readFounding(map)
    case 'identify':
      return { kind, clusterId: readWord(map, 'clusterId') }
    case 'begin-epoch':
      return { kind, epoch: readCount(map['epoch'], 'epoch') }
    case 'join':
    case 'announce':
      return { kind, member: readMember(map['member']) }
    case 'remove-node':
      return { kind, node: readWord(map, 'node'), views: readViews(map) }
    case 'forget-replica':
      return { kind, replica: readCount(map['replica'], 'replica') }
    case 'set-node-state':
      return { kind, node: readWord(map, 'node'), state: readOne(map, 'state', nodeStates) }
    case 'create-partition':
      return {
        kind,
        ...readPartition(map),
        replicas: readReplicas(map),
        atLeast: readCount(map['atLeast'] ?? 0, 'atLeast'),
        views: readViews(map),
      }
    case 'delete-partition':
    case 'undelete-partition':
    case 'mark-tenant':
      return { kind, name: readWord(map, 'name') }
    case 'move-partition':
      return {
        kind,
        name: readWord(map, 'name'),
        from: readWord(map, 'from'),
        to: readWord(map, 'to'),
      }
    case 'note-holders':
      return { kind, partitions: readRows(map['partitions'], readHoldersNote) }
    case 'feeds':
      return { kind, change: readFeedChange(map['change']) }
    case 'overrides':
      return { kind, change: readOverrideChange(map['change']) }
    case 'note-proofs':
      return { kind, proofs: readRows(map['proofs'], readProofNote) }
    case 'note-request':
      return { kind, target: readWord(map, 'target'), note: readWord(map, 'note') }
    case 'activate-keys':
      return { kind, epoch: readCount(map['epoch'], 'epoch') }
    case 'set-role': {
      const role = map['role'] === null ? null : readOne(map, 'role', roles)
      return { kind, name: readWord(map, 'name'), role }
    }
    case 'revoke':
      return {
        kind,
        serial: readWord(map, 'serial'),
        untilMs: readCount(map['untilMs'], 'untilMs'),
      }
    case 'open-gate':
      return { kind, gate: readWord(map, 'gate') }
    default:
      throw malformed(`change ${String(kind satisfies never)}`)
  }
}

const readFounding = (map: Readonly<Record<string, unknown>>): ControlChange => ({
  kind: 'found',
  founders: readList(map['founders']).map((id) => readCount(id, 'founder')),
  members: readMembersOf(map['members']),
  partitions: readRows(map['partitions'], readFirstPartition),
  gates: readWords(map, 'gates'),
  ...(map['clusterId'] !== undefined && { clusterId: readWord(map, 'clusterId') }),
  ...(map['rules'] !== undefined && { rules: readRules(map['rules']) }),
  ...(map['adoption'] !== undefined && {
    adoption: { nextReplica: readCount(readRecord(map['adoption'])['nextReplica'], 'nextReplica') },
  }),
})

function readFirstPartition(value: unknown): FirstPartition {
  const map = readRecord(value)
  const replicas = readReplicas(map)
  return {
    ...readPartition(map),
    ...(replicas !== null && { replicas }),
    ...(map['isTenant'] === true && { isTenant: true }),
  }
}

/** A partition, as a node writes it down. One of a version that placed nothing is on every node. @throws ERR_PROTOCOL */
export function readControlPartition(value: unknown): ControlPartition {
  const map = readRecord(value)
  const founders = readList(map['founders']).map(readReplica)
  return {
    ...readPartition(map),
    created: readCount(map['created'], 'created'),
    founders,
    replicas: readReplicas(map),
    members: readList(map['members'] ?? []).map(String),
    routingEpoch: readCount(map['routingEpoch'] ?? 1, 'routingEpoch'),
    holders:
      map['holders'] === undefined
        ? { replicas: founders, index: 0 }
        : readHolders(readRecord(map['holders'])),
    ...(map['isLegacy'] === true && { isLegacy: true }),
    ...(map['isTenant'] === true && { isTenant: true }),
  }
}

/** Reads roles, revocations and the key epoch. @throws ERR_PROTOCOL */
export function readRules(value: unknown): ClusterRules {
  const map = readRecord(value)
  return {
    ...map,
    roles: readRecord(map['roles']),
    revoked: readRecord(map['revoked']),
  } as ClusterRules
}

const readHolders = (map: Readonly<Record<string, unknown>>): Holders => ({
  replicas: readList(map['replicas']).map(readReplica),
  index: readCount(map['index'], 'index'),
  ...(map['epoch'] !== undefined && { epoch: readCount(map['epoch'], 'epoch') }),
})

function readHoldersNote(value: unknown): HoldersNote {
  const map = readRecord(value)
  const created = readCount(map['created'], 'created')
  return { name: readWord(map, 'name'), created, ...readHolders(map) }
}

const readReplicas = ({ replicas }: Readonly<Record<string, unknown>>): number | null =>
  replicas === undefined || replicas === null ? null : readCount(replicas, 'replicas')

const readViews = ({ views }: Readonly<Record<string, unknown>>): NodeView[] =>
  readList(views ?? []).map((value) => {
    const map = readRecord(value)
    const whyNot = map['whyNot'] === null ? null : readWord(map, 'whyNot')
    return { node: readWord(map, 'node'), bytes: readCount(map['bytes'], 'bytes'), whyNot }
  })

const nodeStates = ['active', 'drained'] as const

const readPartition = (map: Readonly<Record<string, unknown>>) => ({
  name: readWord(map, 'name'),
  machine: readWord(map, 'machine'),
})

function readOne<Word extends string>(
  map: Readonly<Record<string, unknown>>,
  key: string,
  words: readonly Word[],
): Word {
  const found = words.find((word) => word === map[key])
  if (found === undefined) throw malformed(key)
  return found
}

const malformed = (what: string): ClustorError =>
  new ClustorError('ERR_PROTOCOL', `these data hold no ${what} of a control command`)
