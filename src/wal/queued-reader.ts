import { asIndex } from '../base/ids.js'
import { toClustorError } from '../native/native-error.js'
import type { AppendQueue } from './append-queue.js'
import { countWithin, sliceBatch } from './frames.js'
import {
  HistoryReader,
  termEntriesOf,
  truncatedError,
  type ReaderPorts,
  type TermEntry,
} from './history-reader.js'
import { compacted, outOfRange, type ReadOptions } from './log-arguments.js'
import { closedError } from './log-driver.js'
import { readChunkBytes, type LogEntry } from './log-reader.js'
import type { FrameBatch } from './replica-log.js'
import { throwIfAborted } from './waiters.js'

/** Reads a log with the entries that are not durable yet: the durable ones through a `HistoryReader`, and the others from the queue.
 *
 *  It reads nothing while a truncation or the failure of a write is being settled. Afterwards it knows which entries were dropped, and
 *  so never joins them to their replacements. */
export class QueuedReader {
  readonly #ports: ReaderPorts
  readonly #queue: AppendQueue
  readonly #options: ReadOptions
  readonly #watches: readonly (() => number)[]
  readonly #lastIndex: number
  #nextIndex: number
  /** Whether the caller relies on the entries before `#nextIndex`. */
  #hasPrefix: boolean
  /** Queued frames that were copied, and may hold more than one batch. */
  #copied: FrameBatch | null = null

  constructor(ports: ReaderPorts, queue: AppendQueue, options: ReadOptions) {
    const { follow = false, from = ports.firstIndex() } = options
    this.#ports = ports
    this.#queue = queue
    this.#options = { ...options }
    this.#watches = [ports.truncations.watch(), queue.queued.failures.watch()]
    this.#lastIndex = options.to ?? (follow ? Infinity : queue.nextIndex - 1)
    this.#nextIndex = from
    this.#hasPrefix = follow
  }

  async *entries(): AsyncGenerator<LogEntry, void, undefined> {
    for await (const batch of this.batches()) {
      for (const { index, payload, type } of batch) {
        yield type === undefined ? { index, payload } : { index, payload, type }
      }
    }
  }

  async *batches(): AsyncGenerator<TermEntry[], void, undefined> {
    const { driver } = this.#ports
    if (driver.closed) throw closedError()
    while (this.#nextIndex <= this.#lastIndex) {
      await this.#settleDrops()
      if (!this.#isSettled()) continue
      this.#checkPosition()
      if (this.#nextIndex <= driver.durableIndex) {
        yield* this.#durableBatches()
        continue
      }
      const batch = this.#queuedBatch()
      if (batch === null) await this.#waitForProgress()
      else yield this.#advance(batch)
    }
  }

  #isSettled(): boolean {
    const { driver, truncations } = this.#ports
    return driver.ready && truncations.lowestPending === Infinity
  }

  async #settleDrops(): Promise<void> {
    const { driver, followers } = this.#ports
    const { signal } = this.#options
    throwIfAborted(signal)
    while (!this.#isSettled()) {
      if (driver.closed) throw closedError()
      await followers.wait(signal)
    }
  }

  #checkPosition(): void {
    this.#takeLowestDropped()
    const firstIndex = this.#ports.firstIndex()
    if (this.#nextIndex < firstIndex) throw compacted(this.#nextIndex, firstIndex)
    const { nextIndex } = this.#queue
    if (this.#options.follow !== true && this.#lastIndex >= nextIndex) {
      throw outOfRange(this.#lastIndex, nextIndex - 1)
    }
  }

  /** Ends early if a truncation reaches into them. The caller then continues with the replacements. */
  async *#durableBatches(): AsyncGenerator<TermEntry[], void, undefined> {
    const { batchBytesMax, borrowsPayloads, signal } = this.#options
    const to = Math.min(this.#lastIndex, this.#ports.driver.durableIndex)
    const options = { from: this.#nextIndex, to, batchBytesMax, borrowsPayloads, signal }
    const batches = new HistoryReader(this.#ports, options).batches()
    try {
      for (;;) {
        const [outcome] = await Promise.allSettled([batches.next()])
        if (this.#takeLowestDropped() <= to) return
        if (outcome.status === 'rejected') throw outcome.reason
        if (outcome.value.done === true) return
        yield this.#advance(outcome.value.value)
      }
    } finally {
      await batches.return()
    }
  }

  #queuedBatch(): TermEntry[] | null {
    const { batchBytesMax = readChunkBytes } = this.#options
    const index = this.#nextIndex
    if (this.#copied === null || this.#copied.range.lastIndex < index) {
      this.#copied = this.#queue.queued.copy(index, batchBytesMax)
    }
    if (this.#copied === null) return null
    const { firstIndex, byteLengths } = this.#copied.range
    const countMax = this.#lastIndex - index + 1
    const { count } = countWithin(byteLengths, index - firstIndex, countMax, batchBytesMax)
    return termEntriesOf(sliceBatch(this.#copied, asIndex(index), count))
  }

  #advance(batch: TermEntry[]): TermEntry[] {
    this.#nextIndex += batch.length
    this.#hasPrefix = true
    return batch
  }

  /** The entry is not submitted yet, or has just become durable. */
  async #waitForProgress(): Promise<void> {
    this.#throwFailure()
    await this.#queue.queued.readers.wait(this.#options.signal)
  }

  /** @returns the lowest index that was dropped since the last call.
   *  @throws if the caller relies on a dropped entry. */
  #takeLowestDropped(): number {
    const from = Math.min(...this.#watches.map((take) => take()))
    if (from < Infinity) this.#copied = null
    if (!this.#hasPrefix || from >= this.#nextIndex) return from
    this.#throwFailure()
    throw truncatedError(from, this.#nextIndex)
  }

  #throwFailure(): void {
    const { poison, quarantine } = this.#ports.driver.native.failures()
    const failure = poison ?? quarantine
    if (failure !== null) throw toClustorError(failure)
  }
}
