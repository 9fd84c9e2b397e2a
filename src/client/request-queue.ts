import { Backoff } from '../base/backoff.js'
import { viewOf } from '../base/bytes.js'
import { ClustorError, effects } from '../base/errors.js'
import type { Outcome } from '../base/errors.js'
import { Fifo } from '../base/fifo.js'
import type { LogIndex } from '../base/ids.js'
import { LinkedList } from '../base/linked-list.js'
import type { CallOptions } from '../transport/wire/call-options.js'
import type { RequestTag } from '../transport/wire/client-codec.js'
import type { FrameWriter } from '../transport/wire/frame-writer.js'
import type { Timer } from '../base/timers.js'
import { aborted, clientClosed, deadlinePassed, withOutcome } from './context.js'
import type { ClientContext } from './context.js'
import type { DeadlineHolder, Deadlines } from './deadlines.js'
import { silenceMsMin } from './node-connection.js'
import type { NodeConnection, PendingRequest } from './node-connection.js'
import type { Route, RouteUser } from './route.js'
import { SendWindow } from './send-window.js'

/** What an idempotent request gives. */
export interface Answered {
  readonly index: LogIndex
  readonly payload: Buffer
}

/** A request that may be sent any number of times, or as often as it certainly had no effect. */
export interface RepeatableRequest {
  /** '' for the node itself. */
  readonly partition: string
  /** It changes something: it goes to another node only after a refusal, and what the leader refuses for a while is told. */
  readonly isOnce?: boolean
  /** The node itself tries until the deadline: what it refuses for a while is told, under the node's own code. */
  readonly isRetriedByNode?: boolean
  /** It is about the node that it reaches: whatever that one says is the answer, and a silent node is awaited. */
  readonly isForOneNode?: boolean
  /** Present if it runs the user's code, which may block or end a node. It names the request for an error. */
  readonly userCode?: (() => string) | undefined
  /** It waits for a silent node until its deadline, so that it does not run a second time. */
  readonly waitsForSilentNode?: boolean
  /** How long it may outlast its deadline, while a node that owes the answer still accepts connections. */
  readonly overtimeMs?: number
  /** `request` tells how long the answer of this node is awaited. */
  write(writer: FrameWriter, tag: RequestTag, request: { timeLeftMs(nowMs: number): number }): void
}

/** One lost node is an ordinary failover. With a second one, the request itself may be the cause. */
const lostNodesMax = 2
/** The share of its remaining time for which user code waits for a silent node. The rest is for one attempt elsewhere. */
const waitingShare = 3 / 4
const answerMarginMs = 100
const overtimeCheckMs = 1_000

/** Sends requests over a route, each by itself: again and again until an answer, a lasting refusal or the deadline. */
export class RequestQueue implements RouteUser, DeadlineHolder {
  readonly #route: Route
  readonly #context: ClientContext
  readonly #deadlines: Deadlines
  readonly #backoff: Backoff
  readonly #requests = new LinkedList<Request>()
  readonly #unsent = new Fifo<Request>()
  readonly #window: SendWindow
  #inFlightCount = 0
  #pause: Timer | null = null
  #earliestDeadlineMs = Infinity
  #closed = false

  constructor(route: Route, context: ClientContext, deadlines: Deadlines) {
    this.#route = route
    this.#context = context
    this.#deadlines = deadlines
    const { retryMsMin, retryMsMax } = context.options
    this.#backoff = new Backoff({ msMin: retryMsMin, msMax: retryMsMax }, context.random)
    this.#window = new SendWindow(context.options.inflightRequestsMax)
    route.addUser(this)
  }

  get busy(): boolean {
    return this.#requests.length > 0
  }

  /** @throws (by rejection) ERR_TIMEOUT, ERR_ABORTED, ERR_BUSY, ERR_CLOSED, and what the node refuses for good. */
  send(repeatable: RepeatableRequest, { timeoutMs, signal }: CallOptions): Promise<Answered> {
    const refusal = this.#refusal(signal)
    if (refusal !== null) return Promise.reject(refusal)
    const deadlineMs = this.#deadlines.start(
      this,
      timeoutMs ?? this.#context.options.requestTimeoutMs,
    )
    if (deadlineMs < this.#earliestDeadlineMs) this.#earliestDeadlineMs = deadlineMs
    return new Promise((resolve, reject) => {
      const request = new Request(repeatable, deadlineMs, this, resolve, reject)
      if (signal !== undefined) this.#watch(request, signal)
      this.#requests.push(request)
      this.#unsent.push(request)
      this.#pump()
    })
  }

  routeReady(): void {
    this.#pump()
  }

  expire(now: number): void {
    if (now < this.#earliestDeadlineMs) return
    this.#earliestDeadlineMs = Infinity
    for (const request of this.#requests.toArray()) {
      if (request.deadlineMs <= now) {
        request.expire(now, deadlinePassed(this.#route.explain(request.lastError), request.outcome))
      }
      if (!request.isOver) {
        this.#earliestDeadlineMs = Math.min(this.#earliestDeadlineMs, request.deadlineMs)
      }
    }
  }

  hasAlternativeTo(connection: NodeConnection | null): boolean {
    return connection === null || this.#route.hasAlternativeTo(connection)
  }

  /** A request is over. */
  finished(request: Request): void {
    this.#requests.remove(request)
    this.#land(request)
    // Later, since the requests behind it may be about to end for the same reason.
    if (this.#unsent.length > 0) queueMicrotask(() => this.#pump())
  }

  answered(): void {
    this.#window.answered()
    this.#route.confirm()
    this.#backoff.reset()
  }

  /** A request failed at a node. */
  failed(request: Request, error: ClustorError, connection: NodeConnection): void {
    const { next } = effects[error.effect]
    if (request.isOnce && connection.ended) {
      request.end(withOutcome(error, 'unknown'))
      return
    }
    const suspicion = request.noteLoss(error, connection)
    if (suspicion !== null) {
      this.#route.leave(connection, error)
      request.end(suspicion)
      return
    }
    const isFinal =
      next === 'here' || (error.effect === 'fault' && error.fields['lasting'] === true)
    const hasGivenUp = request.isRetriedByNode && isFinal && !connection.ended
    if (
      next === 'nobody' ||
      request.isForOneNode ||
      hasGivenUp ||
      request.hasTriedAll(error, connection) ||
      (request.isOnce && !isElsewhere(error))
    ) {
      request.end(error)
      return
    }
    if (error.code === 'ERR_BUSY' && this.#pause === null) this.#window.refused(this.#inFlightCount)
    this.#land(request)
    this.#unsent.push(request)
    if (next === 'elsewhere') {
      this.#route.leave(connection, error)
      this.#pump()
      return
    }
    this.#pause ??= this.#context.timers.after(this.#backoff.next(), () => {
      this.#pause = null
      this.#pump()
    })
  }

  close(): void {
    this.#closed = true
    this.#pause?.cancel()
    for (const request of this.#requests.toArray()) request.end(clientClosed())
  }

  #land(request: Request): void {
    if (request.isInFlight) this.#inFlightCount -= 1
    request.isInFlight = false
  }

  #refusal(signal: AbortSignal | undefined): ClustorError | null {
    if (this.#closed) return clientClosed()
    if (signal?.aborted === true) return aborted(signal, 'not-applied')
    if (this.#requests.length < this.#context.options.inflightRequestsMax) return null
    return new ClustorError(
      'ERR_BUSY',
      `${this.#requests.length} requests are already in flight or queued`,
    )
  }

  #watch(request: Request, signal: AbortSignal): void {
    const onAbort = (): void => request.end(aborted(signal, request.outcome))
    signal.addEventListener('abort', onAbort)
    request.onEnd = () => signal.removeEventListener('abort', onAbort)
  }

  #pump(): void {
    while (this.#unsent.peek()?.isOver === true) this.#unsent.shift()
    if (this.#unsent.length === 0 || this.#pause !== null || this.#closed) return
    const connection = this.#route.connection
    if (connection === null) return
    while (this.#inFlightCount < this.#window.size && !connection.clogged) {
      const request = this.#unsent.shift()
      if (request === undefined) return
      if (request.isOver) continue
      request.isInFlight = true
      this.#inFlightCount += 1
      request.sendOver(connection)
    }
  }
}

/** Whether it had no effect here, and may have one at another node. */
const isElsewhere = ({ effect, outcome }: ClustorError): boolean =>
  effects[effect].next === 'elsewhere' && outcome === 'not-applied'

/** One request, from the call to its end. */
class Request implements PendingRequest {
  deadlineMs: number
  readonly #overtimeEndMs: number
  /** The nodes that have got it and have not answered; null unless it has `overtimeMs`. */
  readonly #owingNodes: Map<string, NodeConnection> | null
  readonly #repeatable: RepeatableRequest
  readonly #queue: RequestQueue
  readonly #resolve: (answered: Answered) => void
  readonly #reject: (error: ClustorError) => void
  lastError: ClustorError | null = null
  isInFlight = false
  isOver = false
  previous: Request | null = null
  next: Request | null = null
  onEnd: (() => void) | null = null
  #connection: NodeConnection | null = null
  #request = 0
  /** The nodes that have said that waiting for them is of no use. */
  #refusedBy: Set<string> | null = null
  /** The nodes that were lost while they had it. */
  #lostNodes: Set<string> | null = null

  constructor(
    repeatable: RepeatableRequest,
    deadlineMs: number,
    queue: RequestQueue,
    resolve: (answered: Answered) => void,
    reject: (error: ClustorError) => void,
  ) {
    const { overtimeMs = 0 } = repeatable
    this.deadlineMs = deadlineMs
    this.#overtimeEndMs = deadlineMs + overtimeMs
    this.#owingNodes = overtimeMs > 0 ? new Map() : null
    this.#repeatable = repeatable
    this.#queue = queue
    this.#resolve = resolve
    this.#reject = reject
  }

  get isOnce(): boolean {
    return this.#repeatable.isOnce ?? false
  }

  get isForOneNode(): boolean {
    return this.#repeatable.isForOneNode ?? false
  }

  get isRetriedByNode(): boolean {
    return this.#repeatable.isRetriedByNode ?? false
  }

  /** Whether it may take effect although nobody waits for it any more. */
  get outcome(): Outcome {
    return this.isOnce && this.#connection !== null ? 'unknown' : 'not-applied'
  }

  /** Notes a failure. Endpoints are tried in turn, so a second lasting refusal by one node means that no other has answered. */
  hasTriedAll({ fields }: ClustorError, { address }: NodeConnection): boolean {
    if (fields['lasting'] !== true) return false
    this.#refusedBy ??= new Set()
    if (this.#refusedBy.has(address)) return true
    this.#refusedBy.add(address)
    return false
  }

  /** @returns why it must not be sent again; null if it may. */
  noteLoss(cause: ClustorError, { address }: NodeConnection): ClustorError | null {
    const { userCode } = this.#repeatable
    if (userCode === undefined || cause.code !== 'ERR_CONNECTION_LOST') return null
    const lostNodes = [...(this.#lostNodes ??= new Set()).add(address)]
    if (lostNodes.length < lostNodesMax) return null
    const message = `the nodes at ${lostNodes.join(' and ')} were lost while they had ${userCode()}, so it is not sent to another; run clustor why before you repeat it`
    return new ClustorError('ERR_CONNECTION_LOST', message, { cause, fields: { lostNodes } })
  }

  waitsUntilMs(silentAtMs: number): number {
    if (this.#repeatable.waitsForSilentNode === true || this.isForOneNode) return Infinity
    if (this.#repeatable.userCode === undefined) return silentAtMs
    if (this.#lostNodes !== null || !this.#queue.hasAlternativeTo(this.#connection)) return Infinity
    return silentAtMs + waitingShare * (this.deadlineMs - silentAtMs)
  }

  /** A node that answers within this time is not left for another, even if it is silent meanwhile. */
  timeLeftMs(nowMs: number): number {
    const leavesAtMs = this.waitsUntilMs(nowMs + silenceMsMin) - answerMarginMs
    return Math.min(this.deadlineMs, leavesAtMs) - nowMs
  }

  sendOver(connection: NodeConnection): void {
    const tag = connection.begin(this.#repeatable.partition, this)
    this.#connection = connection
    this.#request = tag.request
    this.#owingNodes?.set(connection.address, connection)
    this.#repeatable.write(connection.writer, tag, this)
  }

  answered(index: LogIndex, bytes: Buffer, start: number, end: number): void {
    this.#finish()
    this.#queue.answered()
    this.#resolve({ index, payload: viewOf(bytes, start, end) })
  }

  failed(error: ClustorError): void {
    const connection = this.#connection
    this.#connection = null
    this.lastError = error
    if (connection?.ended === false) this.#owingNodes?.delete(connection.address)
    if (connection !== null) this.#queue.failed(this, error, connection)
  }

  /** Its deadline has passed. It ends with the error, unless it has overtime left and a node may still be running it. */
  expire(nowMs: number, error: ClustorError): void {
    if (this.#owingNodes === null || nowMs >= this.#overtimeEndMs) {
      this.end(error)
      return
    }
    this.deadlineMs = Math.min(nowMs + overtimeCheckMs, this.#overtimeEndMs)
    const probes = Array.from(this.#owingNodes.values(), (each) => each.isNodeRunning())
    Promise.all(probes).then(
      (areListening) => {
        if (!areListening.includes(true)) this.end(error)
      },
      () => this.end(error),
    )
  }

  /** Tells the caller why there is no answer. */
  end(error: ClustorError): void {
    if (this.isOver) return
    this.#connection?.forget(this.#request)
    this.#finish()
    this.#reject(error)
  }

  #finish(): void {
    if (this.isOver) return
    this.isOver = true
    this.#queue.finished(this)
    this.onEnd?.()
  }
}
