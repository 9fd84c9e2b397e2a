import type { ClustorError } from '../base/errors.js'
import { Fifo } from '../base/fifo.js'
import type { PartitionHistory } from '../base/history.js'
import { asIndex } from '../base/ids.js'
import type { LogIndex } from '../base/ids.js'
import {
  decodeHistory,
  entryCreditBytes,
  historyNoticeIndex,
  historyTarget,
  writeCancel,
  writeCredit,
  writeSubscribe,
} from '../transport/wire/client-codec.js'
import type { RequestTag } from '../transport/wire/client-codec.js'
import type { SubscriptionEntry } from '../transport/wire/client-service.js'
import { aborted, clientClosed } from './context.js'
import type { ClientContext } from './context.js'
import type { NodeConnection, PendingRequest } from './node-connection.js'
import type { Route, RouteUser } from './route.js'

/** Bytes of entries that may be on their way or wait for the consumer. */
const creditBytesMax = 1024 * 1024

/** Where a subscription begins. */
export interface Cursor {
  readonly partition: string
  /** 0: the first entry that the log has. */
  readonly fromIndex: LogIndex
  /** The last index to read; may be Infinity. */
  readonly toIndex: number
  readonly history: PartitionHistory | null
}

/** The stream of a partition's committed entries, kept going over lost connections: it asks again behind the last entry it got. */
export class Subscription implements PendingRequest, RouteUser {
  readonly #partition: string
  readonly #route: Route
  readonly #onEnd: () => void
  readonly #entries = new Fifo<SubscriptionEntry>()
  readonly #context: ClientContext
  readonly #toIndex: number
  /** The addresses of the nodes whose replica has stopped since the last entry. */
  readonly #faultyNodes = new Set<string>()
  #nextIndex: LogIndex
  /** The history that #nextIndex belongs to; null while it is not known. */
  #history: PartitionHistory | null
  /** The history that the current node has announced. */
  #announced: PartitionHistory | null = null
  /** Since when every node that answered has belonged to another cluster. */
  #mismatchSinceMs: number | null = null
  #connection: NodeConnection | null = null
  #tag: RequestTag | null = null
  /** Of entries that wait for the consumer. */
  #bufferedBytes = 0
  /** Consumed, and not yet given back to the node as credit. */
  #consumedBytes = 0
  #failure: ClustorError | null = null
  #wake: (() => void) | null = null

  constructor(cursor: Cursor, route: Route, context: ClientContext, onEnd: () => void) {
    this.#partition = cursor.partition
    this.#route = route
    this.#context = context
    this.#nextIndex = cursor.fromIndex
    this.#toIndex = cursor.toIndex
    this.#history = cursor.history
    this.#onEnd = onEnd
  }

  /** The entries in order, without gap or repetition. Ends at its last index, by a throw, or when the consumer stops. */
  async *entries(signal: AbortSignal | undefined): AsyncGenerator<SubscriptionEntry, void> {
    const onAbort = (): void => {
      if (signal === undefined) return
      this.#entries.clear()
      this.end(aborted(signal, 'not-applied'))
    }
    signal?.addEventListener('abort', onAbort)
    if (signal?.aborted === true) onAbort()
    let readIndex = Math.max(0, this.#nextIndex - 1)
    this.#route.addUser(this)
    this.#subscribe()
    try {
      while (readIndex < this.#toIndex) {
        const entry = this.#take()
        if (entry === undefined) await this.#nextChange()
        else {
          readIndex = entry.index
          if (!this.#isProgressNotice(entry) && entry.index <= this.#toIndex) yield entry
        }
      }
    } finally {
      signal?.removeEventListener('abort', onAbort)
      this.end(clientClosed())
    }
  }

  routeReady(): void {
    this.#subscribe()
  }

  routeFailed(error: ClustorError): void {
    if (error.code !== 'ERR_CLUSTER_MISMATCH' || this.#connection !== null) return
    const { timers, options } = this.#context
    this.#mismatchSinceMs ??= timers.now()
    if (timers.now() - this.#mismatchSinceMs >= options.requestTimeoutMs) this.end(error)
  }

  entry(entry: SubscriptionEntry): void {
    if (entry.index === historyNoticeIndex) {
      this.#announced = decodeHistory(entry.payload)
      this.#context.clusterIdentity.learn(this.#announced?.clusterId ?? null)
      // Until the first entry, "from the start" is valid in every history.
      if (this.#nextIndex > 0) this.#history = this.#announced
      return
    }
    const { index, term, payload } = entry
    const history = (this.#history = this.#announced ?? this.#history)
    this.#entries.push(history === null ? entry : { index, term, payload, history })
    this.#bufferedBytes += creditOf(entry)
    this.#nextIndex = asIndex(entry.index + 1)
    this.#faultyNodes.clear()
    this.#route.confirm()
    this.#notify()
  }

  answered(): void {
    // A subscription has no answer, only entries and an error at its end.
  }

  failed(error: ClustorError): void {
    const connection = this.#connection
    this.#connection = null
    // Endpoints are tried in turn, so a second fault at one node means that no other has served the subscription.
    const isNewFault =
      error.effect === 'fault' && connection !== null && !this.#faultyNodes.has(connection.address)
    if (isNewFault) this.#faultyNodes.add(connection.address)
    const mayGoOn = error.retryable || error.code === 'ERR_CLOSED' || isNewFault
    // A node sends ERR_NO_LEADER only after the other endpoints have been tried.
    if (error.code === 'ERR_NO_LEADER' || !mayGoOn) {
      this.end(error)
    } else if (connection !== null) {
      this.#route.leave(connection, error)
      this.#subscribe()
    }
  }

  /** No more entries come; what is buffered is still handed out before the error, unless the consumer has stopped. */
  end(error: ClustorError): void {
    this.#failure ??= error
    this.#route.removeUser(this)
    if (this.#connection?.ready === true && this.#tag !== null) {
      this.#connection.forget(this.#tag.request)
      writeCancel(this.#connection.writer, this.#tag)
    }
    this.#connection = null
    this.#onEnd()
    this.#notify()
  }

  #subscribe(): void {
    if (this.#connection !== null || this.#failure !== null) return
    const connection = this.#route.connection
    if (connection === null) return
    this.#connection = connection
    this.#consumedBytes = 0
    this.#announced = this.#mismatchSinceMs = null
    const history = this.#history
    const target = history === null ? this.#partition : historyTarget(this.#partition, history)
    this.#tag = connection.begin(target, this)
    writeSubscribe(connection.writer, this.#tag, {
      fromIndex: this.#nextIndex,
      wantsProgress: this.#toIndex !== Infinity,
      creditBytes: Math.max(0, creditBytesMax - this.#bufferedBytes),
    })
  }

  #isProgressNotice({ term }: SubscriptionEntry): boolean {
    return this.#toIndex !== Infinity && term === 0
  }

  #take(): SubscriptionEntry | undefined {
    const entry = this.#entries.shift()
    if (entry === undefined) {
      if (this.#failure !== null) throw this.#failure
      return undefined
    }
    this.#bufferedBytes -= creditOf(entry)
    this.#consumedBytes += creditOf(entry)
    if (this.#consumedBytes >= creditBytesMax / 2) this.#giveCredit()
    return entry
  }

  #giveCredit(): void {
    if (this.#connection?.ready !== true || this.#tag === null) return
    writeCredit(this.#connection.writer, this.#tag, this.#consumedBytes)
    this.#consumedBytes = 0
  }

  #nextChange(): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve
    })
  }

  #notify(): void {
    this.#wake?.()
    this.#wake = null
  }
}

const creditOf = ({ payload }: SubscriptionEntry): number => entryCreditBytes + payload.length
