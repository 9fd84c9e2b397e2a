import { viewOf } from '../base/bytes.js'
import { ClustorError } from '../base/errors.js'
import type { LogIndex } from '../base/ids.js'
import { readUint32 } from '../base/integers.js'
import {
  answerHeadBytes,
  readEntry,
  readTag,
  writeOpenChannel,
} from '../transport/wire/client-codec.js'
import type { RequestTag } from '../transport/wire/client-codec.js'
import type { SubscriptionEntry } from '../transport/wire/client-service.js'
import { decodeError, readInteger, readText } from '../transport/wire/control-codec.js'
import { FramedSocket, silentChecksMax } from '../transport/wire/framed-socket.js'
import type { FrameWriter } from '../transport/wire/frame-writer.js'
import { describeType, frameTypes } from '../transport/wire/frame-types.js'
import { encodeGreeting, protocolVersions, readWelcome } from '../transport/wire/handshake.js'
import { assertBodyBytesMin, readPosition } from '../transport/wire/integers.js'
import { dialSocket, parsePlace, withResolvedAddress } from '../transport/sockets.js'
import type { Timer } from '../base/timers.js'
import type { ClientContext } from './context.js'
import { PendingRequests } from './pending-requests.js'
import { isListening } from '../transport/probe.js'

/** Bytes that may wait in a connection before its users hold back, so that what waits can still go elsewhere. */
const backlogBytesMax = 1024 * 1024
/** A node that owes an answer and does not even say that it lives counts as lost after this time and some round trips more: the
 *  others have elected a leader by then. */
export const silenceMsMin = 600
const overdueCheckMs = 100

type ConnectionContext = Omit<ClientContext, 'options' | 'random'> & {
  /** The connection ends with the handshake, and takes no place among the node's clients. */
  readonly isProbe?: true
  /** Makes the hello of a probe so much larger. */
  readonly paddingBytes?: number
}

/** A request that was sent and is not answered. Exactly one of `answered` and `failed` is called, unless it was forgotten. */
export interface PendingRequest {
  /** The payload of the answer is `bytes[start, end)`. */
  answered(index: LogIndex, bytes: Buffer, start: number, end: number): void
  failed(error: ClustorError): void
  /** Until when it waits for a node that has gone silent, because it may be what keeps that node busy. Absent: not at all. */
  waitsUntilMs?(silentAtMs: number): number
  /** Only a subscription gets these. */
  entry?(entry: SubscriptionEntry): void
}

/** Who waits for a connection. */
export interface ConnectionUser {
  /** The handshake is over, or the connection takes more after it was clogged. */
  connectionReady(connection: NodeConnection): void
  /** The connection or the attempt is over; pending requests have failed already, except those with `waitsUntilMs`. */
  connectionEnded(connection: NodeConnection, error: ClustorError): void
}

/** The connection to one node: handshake, channels, request ids. */
export class NodeConnection {
  readonly address: string
  /** Largest payload of a proposal that the node takes; known once it is ready. */
  proposalBytesMax = 0
  readonly #context: ConnectionContext
  readonly #socket: FramedSocket
  readonly #users = new Set<ConnectionUser>()
  readonly #channels = new Map<string, number>()
  readonly #pending = new PendingRequests<PendingRequest>()
  readonly #startedMs: number
  readonly #isInMemory: boolean
  #lastError: { readonly bytes: Buffer; readonly error: ClustorError } | null = null
  /** How long a node that owes an answer may be silent. */
  #silenceMsMax = 0
  #ready = false
  readonly #deadline: Timer
  #silenceCheck: Timer | null = null
  #ended: ClustorError | null = null

  /** Begins to connect. */
  constructor(address: string, context: ConnectionContext) {
    this.address = address
    this.#context = context
    this.#startedMs = context.timers.now()
    const inMemory = context.ofNode?.connectInMemory(address) ?? null
    const raw =
      inMemory ?? dialSocket(parsePlace(address), context.secure?.(), () => this.#sayHello())
    this.#socket = new FramedSocket(raw, context.timers, {
      onBody: (body) => this.#onWelcome(body),
      onClose: (error) => this.#onClose(withResolvedAddress(error, address)),
    })
    this.#socket.onDrain(() => this.#tellReady())
    this.#deadline = context.timers.after(context.connectTimeoutMs, () =>
      this.close(new ClustorError('ERR_TIMEOUT', `${address} timed out while connecting`)),
    )
    this.#isInMemory = inMemory !== null
    if (this.#isInMemory) this.#sayHello()
  }

  get ready(): boolean {
    return this.#ready && this.#ended === null
  }

  get ended(): boolean {
    return this.#ended !== null
  }

  /** Whether the handshake was over, so that requests could be under way. */
  get wasReady(): boolean {
    return this.#ready
  }

  /** More than enough waits to be sent: come back at the next connectionReady. */
  get clogged(): boolean {
    return this.#socket.writer.queuedBytes >= backlogBytesMax
  }

  get writer(): FrameWriter {
    return this.#socket.writer
  }

  get closed(): Promise<void> {
    return this.#socket.whenClosed
  }

  /** Whether the node's process still exists, even if it does not answer. */
  isNodeRunning(): Promise<boolean> {
    return this.#isInMemory ? Promise.resolve(true) : isListening(this.address)
  }

  addUser(user: ConnectionUser): void {
    this.#users.add(user)
  }

  removeUser(user: ConnectionUser): void {
    this.#users.delete(user)
  }

  /** Gives a request its id, and the channel of its partition; '' for the node itself. The caller writes it at once. */
  begin(partition: string, request: PendingRequest): RequestTag {
    if (this.#pending.count === 0) this.#watchSilence()
    const channel = partition === '' ? 0 : this.#channel(partition)
    return { channel, request: this.#pending.add(request) }
  }

  /** The answer of a request does not matter any more. */
  forget(request: number): void {
    this.#pending.take(request)
    if (this.#ended !== null && this.#pending.count === 0) this.close(this.#ended)
  }

  close(error: ClustorError): void {
    this.#socket.close(error)
  }

  #channel(partition: string): number {
    let channel = this.#channels.get(partition)
    if (channel === undefined) {
      channel = this.#channels.size
      this.#channels.set(partition, channel)
      writeOpenChannel(this.#socket.writer, channel, partition)
    }
    return channel
  }

  #sayHello(): void {
    const { cluster, isProbe, ofNode, paddingBytes = 0 } = this.#context
    this.#socket.writer.frame(
      encodeGreeting('hello', {
        ...protocolVersions,
        purpose: 'client',
        cluster,
        histories: true,
        ...(isProbe && { probe: true }),
        ...(paddingBytes > 0 && { padding: ' '.repeat(paddingBytes) }),
        ...(ofNode && { forwarder: true }),
      }),
    )
  }

  #onWelcome(body: Buffer): void {
    const welcome = readWelcome(body)
    const clusterId = welcome['clusterId'] === undefined ? null : readText(welcome, 'clusterId')
    this.#context.clusterIdentity.admit(clusterId, this.address)
    this.proposalBytesMax = readInteger(welcome, 'proposalBytesMax')
    this.#deadline.cancel()
    // The handshake took two round trips at least.
    const handshakeMs = this.#context.timers.now() - this.#startedMs
    this.#silenceMsMax = Math.min(silenceMsMin + 4 * handshakeMs, this.#context.connectTimeoutMs)
    this.#ready = true
    this.#socket.open({
      takeBody: (bytes, start, end) => this.#takeAnswer(bytes, start, end),
      onBody: (other) => this.#onBody(other),
      onClose: (error) => this.#onClose(error),
    })
    this.#tellReady()
  }

  #takeAnswer(bytes: Buffer, start: number, end: number): boolean {
    if (bytes[start] !== frameTypes.answer) return false
    const payloadStart = start + answerHeadBytes
    if (payloadStart > end) assertBodyBytesMin(viewOf(bytes, start, end), answerHeadBytes)
    const index = readPosition(bytes, start + 8) as LogIndex
    this.#pending.take(readUint32(bytes, start + 4))?.answered(index, bytes, payloadStart, end)
    return true
  }

  #onBody(body: Buffer): void {
    const { request } = readTag(body)
    switch (body[0]) {
      case frameTypes.error:
        this.#pending.take(request)?.failed(this.#readError(body.subarray(8)))
        return
      case frameTypes.entry:
        this.#pending.get(request)?.entry?.(readEntry(body))
        return
      default:
        throw new ClustorError(
          'ERR_PROTOCOL',
          `unexpected response type ${describeType(body[0] ?? 0)}`,
        )
    }
  }

  /** Refusals for overload, and those of a follower, come by the thousand, all alike. */
  #readError(bytes: Buffer): ClustorError {
    if (this.#lastError?.bytes.equals(bytes) === true) return this.#lastError.error
    const error = decodeError(bytes, 0)
    if (error.code === 'ERR_BUSY' || error.code === 'ERR_NOT_LEADER')
      this.#lastError = { bytes: Buffer.from(bytes), error }
    return error
  }

  #onClose(error: ClustorError): void {
    this.#ended ??= error
    this.#deadline.cancel()
    this.#silenceCheck?.cancel()
    // The first request of a session to fail forgets the others.
    for (const id of this.#pending.ids()) this.#pending.take(id)?.failed(error)
    this.#tellEnded(error)
  }

  /** The node is dead or busy. Everything moves to another connection, except requests that may be running there: repeating one
   *  would block the next node too. The kernel still accepts connections for a busy process, which tells it from a lost machine. */
  #onSilence(error: ClustorError): void {
    const silentAtMs = this.#context.timers.now()
    const failOverdue = (): void => {
      const nowMs = this.#context.timers.now()
      for (const id of this.#pending.ids()) {
        const untilMs = this.#pending.get(id)?.waitsUntilMs?.(silentAtMs) ?? nowMs
        if (untilMs <= nowMs) this.#pending.take(id)?.failed(error)
      }
      if (this.#pending.count === 0) this.close(error)
      else this.#silenceCheck = this.#context.timers.after(overdueCheckMs, failOverdue)
    }
    this.#ended = error
    failOverdue()
    this.#tellEnded(error)
    if (this.#socket.closed) return
    const closeUnless = (isRunning: boolean): void => {
      if (!isRunning) this.close(error)
    }
    this.isNodeRunning().then(closeUnless, () => this.close(error))
  }

  #tellEnded(error: ClustorError): void {
    const users = [...this.#users]
    this.#users.clear()
    for (const user of users) user.connectionEnded(this, error)
  }

  #tellReady(): void {
    if (this.ready) for (const user of [...this.#users]) user.connectionReady(this)
  }

  // Only while an answer is due: an idle connection costs nothing.
  #watchSilence(): void {
    if (this.#silenceCheck !== null) return
    const pauseMs = this.#silenceMsMax / silentChecksMax
    this.#silenceCheck = this.#context.timers.after(pauseMs, () => {
      this.#silenceCheck = null
      if (this.#pending.count === 0 || this.#ended !== null) return
      this.#socket.checkSilence((error) => this.#onSilence(error))
      this.#watchSilence()
    })
  }
}
