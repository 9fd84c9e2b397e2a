import { ClustorError } from '../base/errors.js'
import { toClustorError } from '../native/native-error.js'
import { drop, hold, holdDuring } from '../os/lent-bytes.js'
import { flatten } from './flatten.js'
import { PayloadCursor } from './frames.js'
import type { ReadOptions } from './log-arguments.js'
import { closedError, type LogDriver } from './log-driver.js'
import { readBatch, readChunkBytes, type LogEntry } from './log-reader.js'
import { ReadAhead, type BatchRequest } from './read-ahead.js'
import type { FrameBatch } from './replica-log.js'
import { readSingle } from './single-reads.js'
import type { Truncations } from './truncations.js'
import { throwIfAborted, type Waiters } from './waiters.js'

/** An entry with the term that it was appended in. */
export interface TermEntry extends LogEntry {
  /** The `term` of its append. */
  readonly term: number
}

/** What the readers of one log share. */
export interface ReaderPorts {
  readonly driver: LogDriver
  /** The index of the oldest entry, after the queued resets. */
  readonly firstIndex: () => number
  readonly truncations: Truncations
  /** Woken when a write completes, and when the log is closed or quarantined. */
  readonly followers: Waiters
}

/** Reads a sequence of entries that the log held at one moment.
 *
 *  The addon reads each batch from one version of the log. A batch continues the earlier ones unless one of their entries was dropped
 *  in between. The addon applies a truncation before it reports it, so a batch is judged only after the truncations that could
 *  have preceded it have settled. A batch that was read ahead is judged in the same way, when its turn comes. */
export class HistoryReader {
  readonly #ports: ReaderPorts
  readonly #options: ReadOptions
  readonly #takeLowestDropped: () => number
  readonly #lastIndex: number
  readonly #readAhead: ReadAhead
  #nextIndex: number
  /** Whether the caller relies on the entries before `#nextIndex`. One who follows the log does so from the start. */
  #hasPrefix: boolean

  constructor(ports: ReaderPorts, options: ReadOptions) {
    // Each default costs a call of the addon, so it is computed only if it is needed.
    const { follow = false, from = retainedRange(ports).firstIndex } = options
    const { to = follow ? Infinity : retainedRange(ports).lastIndex } = options
    this.#ports = ports
    this.#options = { ...options }
    this.#takeLowestDropped = ports.truncations.watch()
    this.#lastIndex = to
    // On the event loop, a follower could get an entry before the program has handled the result of its append.
    this.#readAhead = new ReadAhead(
      async (request) =>
        (follow ? null : readSingle(ports.driver, request)) ??
        (await readBatch(ports.driver, request)),
      1,
    )
    this.#nextIndex = from
    this.#hasPrefix = follow
  }

  entries(): AsyncGenerator<LogEntry, void, undefined> {
    return flatten(this.#frames(), entriesOf)
  }

  async *batches(): AsyncGenerator<TermEntry[], void, undefined> {
    for await (const batch of this.#frames()) yield termEntriesOf(batch)
  }

  async *#frames(): AsyncGenerator<FrameBatch, void, undefined> {
    const { driver, truncations } = this.#ports
    const { follow = false, signal } = this.#options
    // The truncations that were queued before this reader was created precede all that it reads.
    if (truncations.lowestPending <= this.#lastIndex) await truncations.settle(this.#lastIndex)
    let batchCount = 0
    while (this.#nextIndex <= this.#lastIndex) {
      if (driver.closed) throw closedError()
      throwIfAborted(signal)
      if (follow && this.#nextIndex > driver.durableIndex) {
        await this.#waitForProgress()
        continue
      }
      const batch = await this.#read(this.#nextRequest())
      if (batch === null) continue
      this.#nextIndex = batch.range.lastIndex + 1
      this.#hasPrefix = true
      // Many callers take only the first batch, so reading ahead begins with the second.
      if (++batchCount > 1) this.#startNextRead()
      hold(batch.bytes)
      try {
        yield batch
      } finally {
        drop(batch.bytes)
      }
    }
  }

  #nextRequest(): BatchRequest {
    const { follow = false, batchBytesMax = readChunkBytes } = this.#options
    const lastIndex = Math.min(this.#lastIndex, follow ? this.#ports.driver.durableIndex : Infinity)
    const ownership = this.#options.borrowsPayloads === true ? 'borrow' : 'keep'
    return { firstIndex: this.#nextIndex, lastIndex, bytesMax: batchBytesMax, ownership }
  }

  #startNextRead(): void {
    const request = this.#nextRequest()
    if (request.firstIndex <= request.lastIndex) this.#readAhead.start(request)
  }

  async #waitForProgress(): Promise<void> {
    const { driver, followers } = this.#ports
    this.#checkPrefix()
    const { poison, quarantine } = driver.native.failures()
    const failure = poison ?? quarantine
    if (failure !== null) throw toClustorError(failure)
    await followers.wait(this.#options.signal)
  }

  /** @returns null if a truncation overlapped the read, which must then be repeated. */
  async #read(request: BatchRequest): Promise<FrameBatch | null> {
    this.#checkPrefix()
    if (!this.#readAhead.isEmpty && request.firstIndex < this.#ports.firstIndex()) {
      this.#readAhead.discard()
    }
    let batch: FrameBatch
    try {
      batch = await this.#readAhead.read(request)
    } catch (error) {
      if (await this.#wasDropped(request.lastIndex)) return null
      throw error
    }
    const wasDropped = await holdDuring(batch.bytes, () => this.#wasDropped(batch.range.lastIndex))
    return wasDropped ? null : batch
  }

  async #wasDropped(index: number): Promise<boolean> {
    const { truncations } = this.#ports
    if (truncations.lowestPending <= index) await truncations.settle(index)
    return this.#checkPrefix() <= index
  }

  /** @returns the lowest index that was dropped since the last check. */
  #checkPrefix(): number {
    const from = this.#takeLowestDropped()
    if (from !== Infinity) this.#readAhead.discard()
    if (this.#hasPrefix && from < this.#nextIndex) throw truncatedError(from, this.#nextIndex)
    return from
  }
}

/** The durable entries that no queued truncation drops. */
function retainedRange(ports: ReaderPorts): { firstIndex: number; lastIndex: number } {
  const { driver, truncations } = ports
  if (driver.closed) return { firstIndex: 1, lastIndex: 1 } // The first batch fails.
  const lastIndex = Math.min(driver.stats().durableIndex, truncations.lowestPending - 1)
  return { firstIndex: ports.firstIndex(), lastIndex }
}

function* entriesOf(batch: FrameBatch): Generator<LogEntry, void, undefined> {
  const cursor = new PayloadCursor()
  const { firstIndex, runs } = batch.range
  let index: number = firstIndex
  for (const { kind: type, count } of runs) {
    for (const end = index + count; index < end; index++) {
      const payload = cursor.payload(batch, index - firstIndex)
      yield type === 0 ? { index, payload } : { index, payload, type }
    }
  }
}

export function termEntriesOf(batch: FrameBatch): TermEntry[] {
  const cursor = new PayloadCursor()
  const entries: TermEntry[] = []
  for (const { term, kind: type, count } of batch.range.runs) {
    for (let remaining = count; remaining > 0; remaining--) {
      const index = batch.range.firstIndex + entries.length
      const payload = cursor.payload(batch, entries.length)
      entries.push(type === 0 ? { index, term, payload } : { index, term, payload, type })
    }
  }
  return entries
}

export function truncatedError(truncatedFrom: number, nextIndex: number): ClustorError {
  const cause = truncatedFrom === 0 ? 'reset' : `truncated from index ${truncatedFrom}`
  return new ClustorError(
    'ERR_LOG_TRUNCATED',
    `the log was ${cause} while a reader was at index ${nextIndex}; discard the dropped entries and read again`,
    { fields: { truncatedFrom, nextIndex } },
  )
}
