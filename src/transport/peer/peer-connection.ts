import { ClustorError, withoutTrace } from '../../base/errors.js'
import type { ReplicaId } from '../../base/ids.js'
import {
  asClustorError,
  decodeControl,
  decodeError,
  encodeError,
  encodePlain,
  readInteger,
  readText,
} from '../wire/control-codec.js'
import { frameHeadBytes, frameTypes, lengthPrefixBytes } from '../wire/frame-types.js'
import { connectionLost } from '../wire/framed-socket.js'
import type { FramedSocket } from '../wire/framed-socket.js'
import type { DecodeFrames, MessageRoute } from '../wire/message-codec.js'
import { messageBodyBytes, readMessage, writeMessage } from '../wire/message-codec.js'
import type { Timers } from '../../base/timers.js'
import type { PeerMessage } from '../wire/message-codec.js'
import { ConnectionCalls } from './connection-calls.js'
import type { CallHandler } from './peer-call.js'
import type { ChannelGreeting, PartitionKey, PeerAdmission } from './transport.js'

/** A partition of this process, as connections see it. */
export interface AttachedPartition {
  readonly key: PartitionKey
  readonly receive: (message: PeerMessage) => void
  readonly unreachable: (replica: ReplicaId) => void
  readonly admission: PeerAdmission
}

/** What a connection needs from the transport it belongs to. */
export interface ConnectionOwner {
  findPartition(name: string): AttachedPartition | undefined
  /** See PeerTransportOptions.onWanted. */
  partitionWanted(name: string): Promise<void> | undefined
  /** The peer does not hold the partition, or does not admit this replica. */
  channelRefused(partition: AttachedPartition, error: ClustorError): void
  /** The peer was not admitted here. */
  peerRefused(error: ClustorError): void
  messageReceived(): void
  datagramReceived(body: Buffer): void
  readonly onCall: CallHandler
  /** Frames of an append did not verify. */
  framesCorrupt(): void
  connectionClosed(connection: PeerConnection, error: ClustorError): void
}

/** What a connection needs to know. */
export interface ConnectionOptions {
  /** Replicas of the messages that arrive: from the peer, to this node. */
  readonly route: MessageRoute
  readonly decodeFrames: DecodeFrames
  readonly timers: Timers
  readonly sendQueueBytesMax: number
  /** Pause before a refused channel is opened again. */
  readonly channelRetryMs: number
  readonly takesDatagrams: boolean
  readonly takesCalls: boolean
}

/** The way of a partition through a connection. */
interface SendChannel {
  readonly number: number
  /** When a refused channel may be opened again; 0 for one that is open. */
  retryAtMs: number
}

const channelsMax = 65_536
/** Enough for the first votes and probes of a peer; what is dropped, Raft sends again. */
const heldBodiesMax = 16

/** The frequent messages. They are decoded at once, and only the frames of an append stay a view. */
const isBorrowed = (type: number): boolean =>
  type >= frameTypes.appendEntries && type <= frameTypes.heartbeatResponse

/** One connection to a peer after its handshake; carries messages of all partitions in both directions. */
export class PeerConnection {
  readonly socket: FramedSocket
  readonly #owner: ConnectionOwner
  readonly #options: ConnectionOptions
  readonly #calls: ConnectionCalls
  readonly #sendChannels = new Map<AttachedPartition, SendChannel>()
  /** By channel number. A number is used once, because a late refusal must not reach another partition. */
  readonly #partitionsSent = new Map<number, AttachedPartition>()
  #nextNumber = 0
  /** By channel number; null for a refused one, what comes there is dropped. */
  readonly #receiveChannels = new Map<number, AttachedPartition | null>()
  /** What came on channels whose peer is being admitted. */
  readonly #heldBodies = new Map<number, Buffer[]>()
  /** The partition of each such list. */
  readonly #admitting = new WeakMap<Buffer[], AttachedPartition>()
  #closed = false

  constructor(socket: FramedSocket, options: ConnectionOptions, owner: ConnectionOwner) {
    this.socket = socket
    this.#options = options
    this.#owner = owner
    this.#calls = new ConnectionCalls(socket.writer, options.timers, owner.onCall)
    socket.open({
      onBody: (body) => this.#onBody(body),
      borrows: isBorrowed,
      onClose: (error) => {
        this.#closed = true
        this.#calls.close(error)
        owner.connectionClosed(this, error)
      },
    })
  }

  /** Null if the peer is too old to take calls here. */
  get calls(): Pick<ConnectionCalls, 'call'> | null {
    return this.#options.takesCalls ? this.#calls : null
  }

  /** Queues a message.
   *  @returns the bytes of its frame; 0 when the peer does not hold the partition, or the queue would exceed its limit. */
  send(partition: AttachedPartition, message: PeerMessage): number {
    const { writer } = this.socket
    const frameBytes = lengthPrefixBytes + messageBodyBytes(message)
    if (writer.queuedBytes + frameBytes > this.#options.sendQueueBytesMax) return 0
    const channel = this.#sendChannels.get(partition) ?? this.#newChannel(partition)
    if (channel === null || !this.#isOpen(channel, partition)) return 0
    writeMessage(writer, channel.number, message)
    return frameBytes
  }

  /** Queues a datagram. Half of the queue is kept for Raft. @returns whether it was queued. */
  sendDatagram(body: Buffer): boolean {
    const { writer } = this.socket
    const { takesDatagrams, sendQueueBytesMax } = this.#options
    if (!takesDatagrams || writer.queuedBytes + body.length > sendQueueBytesMax / 2) return false
    writer.frame(body)
    return true
  }

  /** A partition left: nothing is sent for it any more, and what comes for it is refused. */
  forget(partition: AttachedPartition): void {
    this.#partitionsSent.delete(this.#sendChannels.get(partition)?.number ?? -1)
    this.#sendChannels.delete(partition)
    this.refuse(partition)
    // Its admission no longer counts, and the peer must open the channel again for a successor.
    for (const [number, bodies] of this.#heldBodies) {
      if (this.#admitting.get(bodies) === partition)
        this.#refuseChannel(number, unknownPartition(partition.key))
    }
  }

  /** What comes for a partition is refused until the peer opens its channel again. */
  refuse(partition: AttachedPartition): void {
    for (const [number, receiver] of this.#receiveChannels) {
      if (receiver !== partition) continue
      this.#refuseChannel(number, unknownPartition(partition.key))
    }
  }

  #newChannel(partition: AttachedPartition): SendChannel | null {
    if (this.#nextNumber === channelsMax) {
      // The next connection begins at 0, which helps unless every number is still in use.
      if (this.#sendChannels.size < channelsMax)
        this.socket.close(connectionLost('its channel numbers are used up'))
      return null
    }
    const number = this.#nextNumber++
    this.#partitionsSent.set(number, partition)
    const channel: SendChannel = { number, retryAtMs: 0 }
    this.#sendChannels.set(partition, channel)
    this.#openChannel(number, partition)
    return channel
  }

  #isOpen(channel: SendChannel, partition: AttachedPartition): boolean {
    if (channel.retryAtMs === 0) return true
    if (this.#options.timers.now() < channel.retryAtMs) return false
    channel.retryAtMs = 0
    this.#openChannel(channel.number, partition)
    return true
  }

  #openChannel(number: number, { key, admission }: AttachedPartition): void {
    const { name, id } = key
    const greeting = admission.greeting(this.#options.route.from)
    const head = channelHead(frameTypes.openChannel, number)
    const body = encodePlain({ name, id, ...greeting })
    this.socket.writer.frame(Buffer.concat([head, body]))
  }

  #onBody(body: Buffer): void {
    switch (body[0]) {
      case frameTypes.openChannel:
        this.#onOpenChannel(body)
        return
      case frameTypes.channelRefused:
        this.#onChannelRefused(body)
        return
      case frameTypes.datagram:
        this.#owner.datagramReceived(body)
        return
      case frameTypes.call:
      case frameTypes.callAnswer:
      case frameTypes.callError:
      case frameTypes.callCancelled:
        this.#calls.receive(body)
        return
      default:
        this.#onMessage(body)
    }
  }

  #onMessage(body: Buffer): void {
    const number = channelOf(body)
    const partition = this.#receiveChannels.get(number)
    if (partition === null) {
      this.#hold(number, body)
      return
    }
    if (partition === undefined) {
      throw new ClustorError('ERR_PROTOCOL', `channel ${number} was not opened`)
    }
    const message = this.#read(body)
    this.#owner.messageReceived()
    partition.receive(message)
  }

  #read(body: Buffer): PeerMessage {
    const { route, decodeFrames } = this.#options
    try {
      return readMessage(body, route, decodeFrames)
    } catch (error) {
      if (error instanceof ClustorError && error.code === 'ERR_FRAME_CORRUPT') {
        this.#owner.framesCorrupt()
      }
      throw error
    }
  }

  #onOpenChannel(body: Buffer): void {
    const number = channelOf(body)
    const map = decodeControl(body, frameHeadBytes)
    const key = { name: readText(map, 'name'), id: readText(map, 'id') }
    const greeting = {
      epoch: readInteger(map, 'epoch'),
      incarnation: readInteger(map, 'incarnation'),
      known: readInteger(map, 'known'),
      ...(map['repaired'] === true && { repaired: true as const }),
    }
    const isAttached = this.#owner.findPartition(key.name) !== undefined
    const opening = isAttached ? undefined : this.#owner.partitionWanted(key.name)
    if (opening === undefined) this.#accept(number, key, greeting)
    else this.#acceptLater(opening, number, () => this.#accept(number, key, greeting))
  }

  #accept(number: number, key: PartitionKey, greeting: ChannelGreeting): void {
    const partition = this.#owner.findPartition(key.name)
    if (partition?.key.id !== key.id) this.#refuseChannel(number, unknownPartition(key))
    else this.#admit(number, partition, greeting)
  }

  #acceptLater(opening: Promise<void>, number: number, accept: () => void): void {
    const bodies: Buffer[] = []
    const end = (): void => {
      if (this.#closed || this.#heldBodies.get(number) !== bodies) return
      this.#heldBodies.delete(number)
      accept()
      this.socket.take(bodies)
    }
    this.#receiveChannels.set(number, null)
    this.#heldBodies.set(number, bodies)
    opening.then(end, end)
  }

  #admit(number: number, partition: AttachedPartition, greeting: ChannelGreeting): void {
    try {
      const admitted = partition.admission.admit(this.#options.route.from, greeting)
      if (admitted === undefined) this.#receiveChannels.set(number, partition)
      else this.#admitLater(number, partition, admitted)
    } catch (error) {
      this.#refusePeer(number, error)
    }
  }

  #refusePeer(number: number, error: unknown): void {
    const refusal = asClustorError(error)
    this.#refuseChannel(number, refusal)
    this.#owner.peerRefused(refusal)
  }

  #admitLater(number: number, partition: AttachedPartition, admitted: Promise<void>): void {
    const bodies: Buffer[] = []
    this.#receiveChannels.set(number, null)
    this.#heldBodies.set(number, bodies)
    this.#admitting.set(bodies, partition)
    // Closed, refused, opened again, or the partition left meanwhile: the channel is no longer the one that was asked for.
    const isAsked = (): boolean =>
      !this.#closed &&
      this.#heldBodies.get(number) === bodies &&
      this.#owner.findPartition(partition.key.name) === partition
    admitted.then(
      () => {
        if (!isAsked()) return
        this.#heldBodies.delete(number)
        this.#receiveChannels.set(number, partition)
        this.socket.take(bodies)
      },
      (error: unknown) => {
        if (isAsked()) this.#refusePeer(number, error)
      },
    )
  }

  /** Messages of a peer that is being admitted wait, those of one that is refused are dropped. */
  #hold(number: number, body: Buffer): void {
    const bodies = this.#heldBodies.get(number)
    if (bodies === undefined || bodies.length === heldBodiesMax) return
    // A copy: what is received is a view of a buffer that is used again.
    bodies.push(Buffer.from(body))
  }

  #refuseChannel(number: number, error: ClustorError): void {
    this.#receiveChannels.set(number, null)
    this.#heldBodies.delete(number)
    const head = channelHead(frameTypes.channelRefused, number)
    this.socket.writer.frame(Buffer.concat([head, encodeError(error)]))
  }

  #onChannelRefused(body: Buffer): void {
    const partition = this.#partitionsSent.get(channelOf(body))
    const channel = partition && this.#sendChannels.get(partition)
    if (channel === undefined) return
    channel.retryAtMs = this.#options.timers.now() + this.#options.channelRetryMs
    this.#owner.channelRefused(partition as AttachedPartition, decodeError(body, frameHeadBytes))
  }
}

function unknownPartition({ name, id }: PartitionKey): ClustorError {
  const message = `this node holds no partition ${name} of id ${id}`
  return withoutTrace(
    () => new ClustorError('ERR_PARTITION_UNKNOWN', message, { fields: { name, id } }),
  )
}

function channelOf(body: Buffer): number {
  if (body.length < frameHeadBytes) {
    throw new ClustorError('ERR_PROTOCOL', `a body of ${body.length} bytes names no channel`)
  }
  return body.readUInt16LE(2)
}

function channelHead(type: number, number: number): Buffer {
  const head = Buffer.of(type, 0, 0, 0)
  head.writeUInt16LE(number, 2)
  return head
}
