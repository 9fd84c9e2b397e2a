import { ClustorError } from '../../base/errors.js'
import { historyChanged } from '../../base/history.js'
import type { PartitionHistory } from '../../base/history.js'
import type { LogIndex } from '../../base/ids.js'
import type { OptionsOf } from '../../config/options.js'
import { surrender } from '../../os/lent-bytes.js'
import {
  encodeHistory,
  asksForProgress,
  isAboutNode,
  isForLeader,
  readCredit,
  readHistory,
  readOperate,
  readSubscribe,
  readTag,
} from '../wire/client-codec.js'
import type { PartitionService, Proposer, Reply } from '../wire/client-service.js'
import { decodeControl, encodePlain, readInteger, readText } from '../wire/control-codec.js'
import type { FramedSocket } from '../wire/framed-socket.js'
import { describeType, frameHeadBytes, frameTypes } from '../wire/frame-types.js'
import { onlyReply, PendingReplies } from './pending-replies.js'
import { nextBatchLimit, RequestBatch } from './request-batch.js'
import type { RestrictedService } from './restricted-service.js'
import { SubscriptionRedirects } from './server-redirects.js'
import { ServerSubscription } from './server-subscription.js'
import type { TimeSlice, TurnQueue } from './time-slice.js'

/** Subscriptions of one connection: each holds a page of entries in memory. */
const subscriptionsMax = 256
const noIndex = 0 as LogIndex
const nobody: Proposer = { owner: null, tenant: null }

/** What a channel leads to. */
interface Channel {
  readonly name: string
  /** The kind of machine that the client expects there, or null. */
  readonly machine: string | null
  readonly from: Proposer
  /** Where the client thinks that the partition is; null: it does not care. */
  readonly routingEpoch: number | null
  /** The only history in which its requests are valid; null: any. */
  readonly history: PartitionHistory | null
}

/** What a connection has from its server. */
interface ServerPorts {
  readonly now: () => number
  readonly slice: TimeSlice
  /** Of all connections together. */
  readonly subscriptions: { count: number; readonly turns: TurnQueue }
  readonly onClose: (error: ClustorError) => void
  /** Whether the client has announced `histories` in its hello. */
  readonly knowsHistories: boolean
}

/** Reads that were taken in before the connection was paused are answered up to this multiple of connectionBacklogBytesMax. */
const backlogFactorMax = 4

/** One client after its handshake: hands its requests to the service and sends the answers.
 *  What a client may have under way is bounded; beyond it the connection is not read. */
export class ServerConnection {
  readonly #socket: FramedSocket
  readonly #service: RestrictedService
  readonly #options: OptionsOf<'transport'>
  readonly #channels = new Map<number, Channel>()
  readonly #subscriptions = new Map<number, ServerSubscription>()
  readonly #now: () => number
  readonly #slice: TimeSlice
  readonly #allSubscriptions: ServerPorts['subscriptions']
  readonly #knowsHistories: boolean
  readonly #redirects = new SubscriptionRedirects()
  /** Proposals or queries that were read and not yet handed to their partition. */
  #batch: RequestBatch | null = null
  #batchLimit = 1
  #requestCount = 0
  #parkedCount = 0
  #idleSinceMs: number
  #requestBytes = 0
  #paused = false
  /** The share of the limits below which a pause ends. */
  #resumeShare = 1
  #checkScheduled = false

  private constructor(
    socket: FramedSocket,
    service: RestrictedService,
    options: OptionsOf<'transport'>,
    { now, slice, subscriptions, knowsHistories }: ServerPorts,
  ) {
    this.#knowsHistories = knowsHistories
    this.#slice = slice
    this.#allSubscriptions = subscriptions
    this.#now = now
    this.#idleSinceMs = now()
    this.#socket = socket
    this.#service = service
    this.#options = options
  }

  /** Takes a connection over from the handshake. */
  static serve(
    socket: FramedSocket,
    service: RestrictedService,
    options: OptionsOf<'transport'>,
    ports: ServerPorts,
  ): ServerConnection {
    const connection = new ServerConnection(socket, service, options, ports)
    socket.onDrain(() => connection.#onDrain())
    socket.open({
      takeBody: (bytes, start, end) => connection.#takeBatched(bytes, start, end),
      onBody: (body) => connection.#onBody(body),
      borrows: (type) => type === frameTypes.propose,
      onRead: () => connection.#endBatch(),
      onClose: (error) => {
        for (const subscription of connection.#subscriptions.values()) subscription.cancel()
        ports.onClose(error)
      },
    })
    return connection
  }

  /** Since when nothing has been under way; Infinity while something is. */
  get idleSinceMs(): number {
    return this.#requestCount === 0 ? this.#idleSinceMs : Infinity
  }

  /** Whether an answer would only fill memory: the client is gone, or far behind with reading. */
  get isClogged(): boolean {
    const bytesMax = backlogFactorMax * this.#options.connectionBacklogBytesMax
    return this.#socket.closed || this.#socket.writer.queuedBytes >= bytesMax
  }

  /** A request has arrived. */
  acquire(requestBytes: number): void {
    this.#requestCount += 1
    this.#requestBytes += requestBytes
  }

  /** A request is over. */
  release(requestBytes: number): void {
    this.#requestCount -= 1
    this.#requestBytes -= requestBytes
    if (this.#requestCount === 0) this.#idleSinceMs = this.#now()
    if (this.#paused) this.#scheduleCheck()
  }

  countParked(change: 1 | -1): void {
    this.#parkedCount += change
    if (this.#paused) this.#scheduleCheck()
  }

  /** Takes a proposal or a query. */
  #takeBatched(bytes: Buffer, start: number, end: number): boolean {
    if (this.#batch?.extend(bytes, start, end) !== true) {
      if (bytes[start] !== frameTypes.propose && bytes[start] !== frameTypes.query) return false
      if (this.#batch !== null) this.#endBatch()
      this.#batch = new RequestBatch(bytes, start, end, new PendingReplies(this, this.#socket))
    }
    if (this.#batch.isFull(this.#batchLimit) || this.#isOverLimit(1)) this.#endBatch()
    return true
  }

  #onBody(body: Buffer): void {
    if (this.#batch !== null) this.#endBatch()
    this.#onRequest(body)
    this.#endBatch()
  }

  #onRequest(body: Buffer): void {
    switch (body[0]) {
      case frameTypes.openSession:
        this.#onOpenSession(body)
        break
      case frameTypes.openChannel:
        this.#onOpenChannel(body)
        break
      case frameTypes.status:
        this.#onStatus(body)
        break
      case frameTypes.operate:
        this.#onOperate(body)
        break
      default:
        this.#onSubscriptionRequest(body)
    }
  }

  #endBatch(): void {
    const batch = this.#batch
    this.#batch = null
    if (batch !== null) {
      // Begins the slice, so that the first batch of a turn counts against it.
      this.#slice.isOver()
      const startMs = this.#now()
      this.#serveBatch(batch)
      const tookMs = this.#now() - startMs
      this.#batchLimit = nextBatchLimit(this.#batchLimit, batch.payloads.count, tookMs)
    }
    this.#pauseIfDue()
  }

  #serveBatch({ channel, consistency, stamp, payloads, replies }: RequestBatch): void {
    const partition = this.#partition(channel, replies)
    if (consistency !== null) partition?.query(payloads.views(), consistency, replies)
    else partition?.propose(payloads, stamp, replies, this.#channelOf(channel).from)
    // They may be waiting for their session, or for a partition that is asleep.
    if (!payloads.isConsumed) surrender(payloads.bytes)
  }

  #onOpenSession(body: Buffer): void {
    const replies = this.#repliesTo(body)
    const reply = onlyReply(replies)
    const partition = this.#partition(readTag(body).channel, replies)
    partition?.openSession(this.#knowsHistories ? withHistory(reply, partition) : reply)
  }

  #onStatus(body: Buffer): void {
    const { channel } = readTag(body)
    const replies = this.#repliesTo(body)
    const source = isAboutNode(body) ? this.#service : this.#partition(channel, replies)
    if (source === null) return
    try {
      replies.answer(0, noIndex, encodePlain(source.status(isForLeader(body) ? 'leader' : 'any')))
    } catch (error) {
      replies.failAll(error)
    }
  }

  #onOperate(body: Buffer): void {
    const { channel } = readTag(body)
    const operation = readOperate(body)
    const replies = this.#repliesTo(body)
    const answer = isAboutNode(body)
      ? this.#service.operate(operation)
      : this.#partition(channel, replies)?.operate(operation)
    answer?.then(
      (value) => replies.answer(0, noIndex, encodePlain(value)),
      (error: unknown) => replies.failAll(error),
    )
  }

  #onOpenChannel(body: Buffer): void {
    const { length } = body
    if (length < frameHeadBytes) throw new ClustorError('ERR_PROTOCOL', 'a channel without number')
    const channel = body.readUInt16LE(2)
    const map = decodeControl(body, frameHeadBytes)
    const machine = map['machine'] === undefined ? null : readText(map, 'machine')
    const tenant = map['tenant'] === undefined ? null : readText(map, 'tenant')
    const from = tenant === null ? nobody : { owner: null, tenant }
    const routingEpoch = map['routingEpoch'] === undefined ? null : readInteger(map, 'routingEpoch')
    const history = map['history'] === undefined ? null : readHistory(map['history'])
    this.#channels.set(channel, {
      name: readText(map, 'name'),
      machine,
      from,
      routingEpoch,
      history,
    })
  }

  #onSubscriptionRequest(body: Buffer): void {
    const type = body[0] ?? 0
    switch (type) {
      case frameTypes.subscribe:
        this.#onSubscribe(body)
        return
      case frameTypes.credit:
        this.#subscriptions.get(readTag(body).request)?.addCredit(readCredit(body))
        return
      case frameTypes.cancel:
        this.#subscriptions.get(readTag(body).request)?.cancel()
        return
      default:
        throw new ClustorError('ERR_PROTOCOL', `unexpected request type ${describeType(type)}`)
    }
  }

  #onSubscribe(body: Buffer): void {
    const tag = readTag(body)
    const { fromIndex, creditBytes } = readSubscribe(body)
    const replies = this.#repliesTo(body)
    const partition = this.#partition(tag.channel, replies)
    if (partition === null) return
    if (this.#subscriptions.has(tag.request) || this.#subscriptions.size >= subscriptionsMax) {
      replies.failAll(
        new ClustorError('ERR_BUSY', `a connection has ${subscriptionsMax} subscriptions`),
      )
      return
    }
    const all = this.#allSubscriptions
    if (all.count >= this.#options.subscriptionsMax) {
      const message = `the node serves ${all.count} subscriptions: use another node, or raise subscriptionsMax`
      replies.failAll(new ClustorError('ERR_BUSY', message))
      return
    }
    all.count += 1
    const limits = { creditBytes, backlogBytesMax: this.#options.connectionBacklogBytesMax }
    const subscription = new ServerSubscription(this.#socket.writer, tag.request, limits)
    this.#subscriptions.set(tag.request, subscription)
    const ended = (): void => {
      this.#subscriptions.delete(tag.request)
      all.count -= 1
      replies.end(0)
    }
    const { name, history } = this.#channelOf(tag.channel)
    const request = {
      fromIndex,
      subscriber: {
        knowsHistories: this.#knowsHistories,
        history,
        wantsProgress: asksForProgress(body),
      },
      pace: () => all.turns.turn(),
      errorForClient: (error: unknown) => this.#subscriptionError(name, partition, error),
    }
    subscription.run(partition, request).then(ended, ended)
  }

  #subscriptionError(name: string, partition: PartitionService, error: unknown): unknown {
    if (!(error instanceof ClustorError)) return error
    if (error.code === 'ERR_NO_LEADER') return this.#redirects.refusal(name, error, this.#now())
    // A client that cannot name its history would resume in the next partition of this name.
    const history = this.#knowsHistories ? null : (partition.history?.() ?? null)
    const isDeleted = history !== null && this.#service.isDeleted?.(name, history) === true
    return isDeleted ? historyChanged(name, 'was deleted') : error
  }

  /** @throws ERR_PROTOCOL for a channel that was not opened. */
  #channelOf(channel: number): Channel {
    const opened = this.#channels.get(channel)
    if (opened !== undefined) return opened
    throw new ClustorError('ERR_PROTOCOL', `channel ${channel} was not opened`)
  }

  /** Null when there is none; the client has been told then. @throws ERR_PROTOCOL for a channel that was not opened. */
  #partition(channel: number, replies: PendingReplies): PartitionService | null {
    const { name, machine, routingEpoch, history } = this.#channelOf(channel)
    const partition = this.#service.partition(name)
    const epochNow = this.#service.routingEpochOf?.(name) ?? 0
    if (routingEpoch !== null && routingEpoch < epochNow) {
      replies.failAll(hasMoved(name, routingEpoch, epochNow))
      return null
    }
    const refusal = history === null ? null : (partition?.historyRefusal?.(history) ?? null)
    if (refusal !== null) {
      replies.failAll(refusal)
      return null
    }
    if (partition === null) {
      const leaderHint = this.#service.holderOf?.(name) ?? null
      const remedy = leaderHint === null ? remedyFor(machine) : ''
      const message = `node ${this.#service.node} holds no partition ${name}${remedy}`
      const fields = { name, leaderHint }
      replies.failAll(new ClustorError('ERR_PARTITION_UNKNOWN', message, { fields }))
    } else if (machine !== null && machine !== partition.machine) {
      replies.failAll(machineMismatch(name, partition.machine, machine))
      return null
    }
    return partition
  }

  /** For a request that is handled by itself. @throws ERR_PROTOCOL */
  #repliesTo(body: Buffer): PendingReplies {
    const replies = new PendingReplies(this, this.#socket)
    replies.add(readTag(body).request, body.length)
    return replies
  }

  #isOverLimit(share: number): boolean {
    const { connectionRequestsMax, connectionRequestBytesMax, connectionBacklogBytesMax } =
      this.#options
    return (
      this.#requestCount - this.#parkedCount >= connectionRequestsMax * share ||
      this.#requestBytes >= connectionRequestBytesMax * share ||
      this.#socket.writer.queuedBytes >= connectionBacklogBytesMax * share
    )
  }

  #pauseIfDue(): void {
    if (this.#paused || this.#socket.closed) return
    if (!this.#slice.isOver() && !this.#isOverLimit(1)) return
    this.#paused = true
    // Half, so that a connection at its limit is not stopped and started for every request.
    this.#resumeShare = this.#isOverLimit(1) ? 0.5 : 1
    this.#socket.pauseReading()
    this.#scheduleCheck()
  }

  #onDrain(): void {
    for (const subscription of this.#subscriptions.values()) subscription.wake()
    if (this.#paused) this.#scheduleCheck()
  }

  // Later: reading on at once would enter the service from within its own answer.
  #scheduleCheck(): void {
    if (this.#checkScheduled) return
    this.#checkScheduled = true
    this.#slice.later(() => {
      this.#checkScheduled = false
      if (this.#socket.closed || this.#isOverLimit(this.#resumeShare)) return
      this.#paused = false
      this.#socket.resumeReading()
    })
  }
}

/** The answer to open-session, with the history in which the session was opened as its payload. */
const withHistory = (reply: Reply, partition: PartitionService): Reply => ({
  answer: (session, payload) => {
    const history = partition.history?.() ?? null
    reply.answer(session, history === null ? payload : encodeHistory(history))
  },
  fail: (error) => reply.fail(error),
})

function machineMismatch(name: string, runs: string | null, wanted: string): ClustorError {
  const machine = runs === null ? 'a state machine of its own' : `the state machine ${runs}`
  const message = `partition ${name} runs ${machine}, not ${wanted}; nothing was proposed${remedyFor(wanted)}`
  return new ClustorError('ERR_MACHINE_MISMATCH', message, { fields: { name, runs, wanted } })
}

/** A program that embeds a node has a key-value store only if it sets one up. */
const remedyFor = (machine: string | null): string =>
  machine === 'key-value'
    ? '; name a partition that runs KeyValueMachine, or create one (docs/guide/key-value.md#embed-the-store)'
    : ''

function hasMoved(name: string, observed: number, expected: number): ClustorError {
  const message = `partition ${name} is at routing epoch ${expected}, the request at ${observed}: refresh the routing table`
  return new ClustorError('ERR_ROUTING_EPOCH', message, { fields: { name, observed, expected } })
}
