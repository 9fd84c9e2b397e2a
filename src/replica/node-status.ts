import type { ReplicaId } from '../base/ids.js'
import type { ClustorError } from '../base/errors.js'
import type { PeerStatus } from '../transport/peer/transport.js'
import type { PartitionStatus } from './partition-status.js'

/** A node, for people and metrics. */
export interface NodeStatus {
  readonly cluster: string
  readonly node: string
  readonly replica: ReplicaId
  /** Where it listens. */
  readonly listen: string
  readonly clientListen: string
  /** Addresses of the admin listener; none without one. */
  readonly adminListen: readonly string[]
  readonly peers: readonly PeerStatus[]
  readonly partitions: readonly PartitionStatus[]
}

/** The status of a replica as `Client.status` returns it. */
export type PlainPartitionStatus = ReturnType<typeof plainStatus>

/** The status of a node as `Client.status` returns it. */
export interface PlainNodeStatus extends Omit<NodeStatus, 'peers' | 'partitions'> {
  readonly peers: readonly PlainPeerStatus[]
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
