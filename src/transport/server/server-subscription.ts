import { ClustorError } from '../../base/errors.js'
import type { PartitionHistory } from '../../base/history.js'
import type { LogIndex } from '../../base/ids.js'
import {
  entryCreditBytes,
  writeEntry,
  writeError,
  writeHistoryNotice,
} from '../wire/client-codec.js'
import type { PartitionService, Subscriber } from '../wire/client-service.js'
import type { FrameWriter } from '../wire/frame-writer.js'

/** What a client has asked for, and how it is served. */
export interface SubscriptionRequest {
  readonly fromIndex: LogIndex
  readonly subscriber: Subscriber
  readonly pace: () => Promise<void>
  /** What the client is told when the entries end with an error. */
  readonly errorForClient: (error: unknown) => unknown
}

/** Sends committed entries to a client, no faster than it consumes them: docs/reference/client-protocol.md, "Subscriptions". */
export class ServerSubscription {
  readonly #writer: FrameWriter
  readonly #request: number
  readonly #backlogBytesMax: number
  readonly #abort = new AbortController()
  #creditBytes: number
  #announced: PartitionHistory | null = null
  #wake: (() => void) | null = null

  constructor(
    writer: FrameWriter,
    request: number,
    limits: { readonly creditBytes: number; readonly backlogBytesMax: number },
  ) {
    this.#writer = writer
    this.#request = request
    this.#creditBytes = limits.creditBytes
    this.#backlogBytesMax = limits.backlogBytesMax
  }

  /** Runs until the client cancels, or the entries end with an error, which it sends. Never rejects. */
  async run(
    partition: PartitionService,
    { fromIndex, subscriber, pace, errorForClient }: SubscriptionRequest,
  ): Promise<void> {
    const { signal } = this.#abort
    try {
      if (subscriber.knowsHistories) this.#announce(partition)
      for await (const page of partition.subscribe(fromIndex, signal, pace, subscriber)) {
        if (subscriber.knowsHistories) this.#announce(partition)
        for (const entry of page) {
          while (!this.#maySend() && !signal.aborted) await this.#nextChange().then(pace)
          if (signal.aborted) return
          writeEntry(this.#writer, this.#request, entry)
          this.#creditBytes -= entryCreditBytes + entry.payload.length
        }
      }
      throw new ClustorError('ERR_CLOSED', 'the node ended the subscription')
    } catch (error) {
      if (!signal.aborted) writeError(this.#writer, this.#request, errorForClient(error))
    }
  }

  addCredit(creditBytes: number): void {
    this.#creditBytes += creditBytes
    this.wake()
  }

  cancel(): void {
    this.#abort.abort()
    this.wake()
  }

  /** The backlog of the connection may have fallen. */
  wake(): void {
    this.#wake?.()
    this.#wake = null
  }

  /** An empty replica learns its epoch, and an upgraded cluster its id, while a subscription runs. */
  #announce(partition: PartitionService): void {
    const history = partition.history?.() ?? null
    if (history === null || history.epoch === 0) return
    if (this.#announced?.clusterId === history.clusterId) return
    this.#announced = history
    writeHistoryNotice(this.#writer, this.#request, history)
  }

  #maySend(): boolean {
    return this.#creditBytes > 0 && this.#writer.queuedBytes < this.#backlogBytesMax
  }

  #nextChange(): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve
    })
  }
}
