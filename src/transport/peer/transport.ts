/** What the other rooms see of the network between nodes: docs/reference/peer-protocol.md. */
import type { ControlMap } from '../wire/control-codec.js'
import type { PeerMessage } from '../wire/message-codec.js'
import type { PieceSource } from './pull-frames.js'
import type { ClustorError } from '../../base/errors.js'
import type { ReplicaId } from '../../base/ids.js'

/** Names a partition to the other nodes. */
export interface PartitionKey {
  readonly name: string
  /** Equal on all replicas; tells groups apart that carried one name at different times. */
  readonly id: string
}

/** What a replica says when it opens a channel to a peer (docs/reference/peer-protocol.md). */
export interface ChannelGreeting {
  /** Of the partition: 1 until it is recovered by force, 0 for a replica that has not joined yet. */
  readonly epoch: number
  /** Of the replica's log: another one means that the log began anew. */
  readonly incarnation: number
  /** The incarnation by which it knows the peer; 0: none. */
  readonly known: number
  /** Its log took the place of a damaged one, and holds the committed entry that removed that one. */
  readonly repaired?: true
}

/** Who may take part in a partition. */
export interface PeerAdmission {
  /** For a channel to a peer. */
  greeting(peer: ReplicaId): ChannelGreeting
  /** Called for each channel that a peer opens, before any of its messages is received.
   *  @returns undefined when the peer is admitted, or a promise of that; its messages wait meanwhile.
   *  @throws (or rejects with) what the peer is to be refused with; nothing of it is received then. */
  admit(peer: ReplicaId, greeting: ChannelGreeting): Promise<void> | undefined
  /** A peer has refused a channel of this replica. */
  refused?(error: ClustorError): void
}

/** Tells whether the nodes of other replicas live, without a message of any partition. */
export interface NodePulse {
  /** All bytes that were read from the replica's node. */
  receivedBytes(replica: ReplicaId): number
  /** Asks that node for a sign of life, unless it still owes one. */
  ping(replica: ReplicaId): void
}

/** A partition's way to its peers. */
export interface PartitionLink {
  readonly pulse: NodePulse
  /** Queues a message for `message.to`; everything that is queued in one turn leaves in one write per peer.
   *  Never blocks and never throws for the state of the network: a message that cannot be queued (no connection, queue full) is
   *  dropped, and `unreachable` is called on a later microtask. Messages to one peer arrive in order or not at all, save
   *  around a lost connection, where some may be lost or overtaken. */
  send(message: PeerMessage): void
  /** Refuses what comes from a replica until it opens its channel again, which it does by itself, and is admitted anew. */
  reopen(replica: ReplicaId): void
  /** Ends receiving and sending. */
  detach(): void
}

/** The connections of one process to the other nodes, shared by all its partitions. */
export interface PeerTransport {
  /** Lets a partition send and receive.
   *  @param receive takes a peer's message, verified: well-formed, from the replica it says, its frames checked.
   *  @param admission decides about each channel that a peer opens.
   *  @param unreachable hears that messages to a replica were lost, or may have been.
   *  @throws ERR_INVALID_ARGUMENT when a partition of that name is attached already; ERR_CLOSED after `close`. */
  attach(
    partition: PartitionKey,
    receive: (message: PeerMessage) => void,
    unreachable: (replica: ReplicaId) => void,
    admission: PeerAdmission,
  ): PartitionLink
  /** Pulls something large from a peer, over a connection that carries no Raft messages.
   *  @throws (by rejection) ERR_UNAVAILABLE for a replica that is no peer; as `PullConnection.open`. */
  pull(replica: ReplicaId, request: ControlMap): Promise<PieceSource>
  /** One row per configured peer, sorted by replica id. */
  status(): readonly PeerStatus[]
  /** Closes the listener and all connections; what was queued may be lost. */
  close(): Promise<void>
}

/** What is known of a peer. Counters start at zero with the process. */
export interface PeerStatus {
  /** The peer's numeric id, used on disk and on the wire. */
  readonly replica: ReplicaId
  /** The node's name. */
  readonly node: string
  /** The `host:port` at which this node dials the peer. */
  readonly address: string
  /** `connected`: messages can be sent. `waiting`: the next attempt is due after a pause. */
  readonly state: 'connected' | 'connecting' | 'waiting'
  /** Bytes queued and not yet taken by the operating system. */
  readonly queuedBytes: number
  /** Replication messages handed to a connection, excluding dropped ones. */
  readonly sentMessages: number
  /** The encoded size of the messages counted in `sentMessages`. */
  readonly sentBytes: number
  /** Replication messages received, for all partitions. */
  readonly receivedMessages: number
  /** All bytes read from the peer, over current and earlier connections. */
  readonly receivedBytes: number
  /** Messages dropped because there was no connection or the queue was full. */
  readonly droppedMessages: number
  /** Received appends whose frames did not verify; each one cost its connection. */
  readonly corruptMessages: number
  /** How often a connection to the peer was established. */
  readonly connects: number
  /** How often a connection was given up because the peer had fallen silent; absent before the first time. */
  readonly silentCount?: number
  /** Why the last connection or attempt ended; null when none has. */
  readonly lastError: ClustorError | null
}
