import type { ReplicaId } from '../../base/ids.js'
import type { ClustorError } from '../../base/errors.js'
import type { PeerStatus } from '../../transport/peer/transport.js'
import type { PartitionStatus } from './partition-status.js'

/** A node, for people and metrics. */
export interface NodeStatus {
  /** The cluster's name, from the option `cluster`. */
  readonly cluster: string
  /** This node's name, from the option `nodeId`. */
  readonly node: string
  /** This node's numeric id, used on disk and on the wire. */
  readonly replica: ReplicaId
  /** Where it listens. */
  readonly listen: string
  /** The `host:port` on which it listens for clients; empty without a client port. */
  readonly clientListen: string
  /** Addresses of the admin listener; none without one. */
  readonly adminListen: readonly string[]
  /** The state of the connection to each other node. */
  readonly peers: readonly PeerStatus[]
  /** The partitions that are open or opening here, except internal ones such as `_control`. */
  readonly partitions: readonly PartitionStatus[]
  /** How many further partitions sleep here; absent without the option sleepAfterMs. */
  readonly sleepingCount?: number
}

/** The status of a replica as `Client.status` returns it. */
export type PlainPartitionStatus = ReturnType<typeof plainStatus>

/** The status of a node as `Client.status` returns it. */
export interface PlainNodeStatus extends Omit<NodeStatus, 'peers' | 'partitions'> {
  /** The connection to each other node, with `lastError` as a message. */
  readonly peers: readonly PlainPeerStatus[]
  /** As in `NodeStatus`, with the log's errors as plain objects. */
  readonly partitions: readonly PlainPartitionStatus[]
}

type PlainPeerStatus = Omit<PeerStatus, 'lastError'> & { readonly lastError: string | null }

/** The same without classes, as it travels and is printed. */
export function plainNodeStatus({ partitions, peers, ...status }: NodeStatus): PlainNodeStatus {
  return { ...status, peers: plainPeers(peers), partitions: partitions.map(plainStatus) }
}

export const plainPeers = (peers: readonly PeerStatus[]): readonly PlainPeerStatus[] =>
  peers.map(({ lastError, ...peer }) => ({ ...peer, lastError: lastError?.message ?? null }))

/** The status of a replica without classes. */
export function plainStatus(
  status: PartitionStatus,
): Omit<PartitionStatus, 'log'> & { readonly log: { readonly quarantined: PlainError | null } } {
  const { poisoned, quarantined, ...log } = status.log
  const errors = { poisoned: plainError(poisoned), quarantined: plainError(quarantined) }
  return { ...status, log: { ...log, ...errors } }
}

/** An error without its class. */
interface PlainError {
  readonly code: string
  readonly message: string
  readonly fields: object
}

const plainError = (error: ClustorError | null): PlainError | null =>
  error === null ? null : { code: error.code, message: error.message, fields: error.fields }
