import { ClustorError } from '../base/errors.js'
import type { NativeLog } from '../native/addon.js'
import { toClustorError } from '../native/native-error.js'
import { AppendBuffer } from './append-buffer.js'
import { frameOverheadBytes } from './frames.js'
import { closedError, type LogDriver } from './log-driver.js'
import { writeBytesMax, type LogSettings } from './log-settings.js'
import { StagedWrite, type Appended, type AppendedRange } from './staged-write.js'

/** The native calls of an append: those after which a thread commits, or those of a caller who commits himself. */
type NativeAppends = Pick<NativeLog, 'append' | 'appendPayloads'>

/** Appends from this size on are submitted at the call, straight from the caller's memory: the one copy that is saved costs
 *  more than a native call of their own. */
const directBytesMin = 64 * 1024
/** And that of a batch when its payloads have this size on the average: each costs the native call some time. */
const directPayloadBytesMin = 8 * 1024

/** Payloads of callers, collected for one turn of the event loop and submitted in one native call; large ones in a call of
 *  their own, at once.
 *
 *  `strict` makes a write, so a block and a sync, of every append; `group` makes as few writes as groupBytesMax and
 *  groupEntriesMax allow, and the committer joins writes that wait while it syncs. */
export class AppendQueue {
  readonly #driver: LogDriver
  readonly #settings: LogSettings
  readonly #term: number
  readonly #buffer = new AppendBuffer()
  #staged: StagedWrite[] = []
  #flushScheduled = false
  readonly #writeBytesMax: number
  #nextIndex: number
  /** Frame bytes of appends that are not settled. */
  #queuedBytes = 0

  constructor(driver: LogDriver, settings: LogSettings, term: number) {
    this.#driver = driver
    this.#settings = settings
    this.#term = term
    this.#writeBytesMax = writeBytesMax(settings)
    this.#nextIndex = driver.durableIndex + 1
    driver.attach({
      failed: (durableIndex) => {
        this.#nextIndex = durableIndex + 1
      },
      resumed: () => {
        this.flush()
      },
    })
  }

  /** The index after the last entry that was submitted. */
  get nextIndex(): number {
    return this.#nextIndex
  }

  get queuedBytes(): number {
    return this.#queuedBytes
  }

  /** Copies a payload and queues it. The caller may re-use its memory at once. */
  add(payload: Uint8Array): Promise<Appended> {
    const bytes = payload.length + frameOverheadBytes
    const refusal = this.#refusal(payload.length, bytes)
    if (refusal !== null) return Promise.reject(refusal)
    const { native } = this.#driver
    if (this.#goesDirectly(bytes, 1, native)) {
      const write = this.#ownWrite(bytes, 1)
      const appended = write.promiseEntry()
      this.#submitDirectly(write, [payload], native)
      return appended
    }
    const appended = this.#writeFor(bytes, 1).promiseEntry()
    this.#buffer.push(payload)
    this.#scheduleFlush()
    return appended
  }

  /** The same for payloads that are one unit; at least one. */
  addBatch(payloads: readonly Uint8Array[]): Promise<AppendedRange> {
    let bytes = 0
    let largestBytes = 0
    for (const { length } of payloads) {
      bytes += length + frameOverheadBytes
      largestBytes = Math.max(largestBytes, length)
    }
    const refusal = this.#refusal(largestBytes, bytes)
    if (refusal !== null) return Promise.reject(refusal)
    const { native } = this.#driver
    if (this.#goesDirectly(bytes, payloads.length, native)) {
      const write = this.#ownWrite(bytes, payloads.length)
      const appended = write.promiseRange(payloads.length)
      this.#submitDirectly(write, payloads, native)
      return appended
    }
    const appended = this.#writeFor(bytes, payloads.length).promiseRange(payloads.length)
    for (const payload of payloads) this.#buffer.push(payload)
    this.#scheduleFlush()
    return appended
  }

  /** Appends on the calling thread; what was queued before goes along.
   *  @throws what `append` would reject with. */
  addNow(payload: Uint8Array): Appended {
    // The news of an earlier failure may be under way: afterwards appends go on.
    if (!this.#driver.closed && !this.#driver.ready) this.#driver.commitAll()
    const bytes = payload.length + frameOverheadBytes
    const refusal = this.#refusal(payload.length, bytes)
    if (refusal !== null) throw refusal
    const appends = quietly(this.#driver.native)
    const isDirect = this.#goesDirectly(bytes, 1, appends)
    const write = isDirect ? this.#ownWrite(bytes, 1) : this.#writeFor(bytes, 1)
    write.isClosed = true
    if (isDirect) this.#submitDirectly(write, [payload], appends)
    else this.#buffer.push(payload)
    this.#submit(appends)
    this.#driver.commitAll()
    return write.lastEntry()
  }

  /** Submits what is queued, unless the log still clears up after a failure. */
  flush(): void {
    this.#submit(this.#driver.native)
  }

  #submit(appends: NativeAppends): void {
    const staged = this.#staged
    if (staged.length === 0 || !this.#driver.ready) return
    const last = this.#handOver(appends)
    if (last === null) return
    this.#staged = []
    let sequence = last - staged.length
    for (const write of staged) this.#submitted(write, ++sequence)
  }

  /** @returns the sequence number of the last write; null: nothing was submitted, and everybody knows why. */
  #handOver(appends: NativeAppends): number | null {
    try {
      return this.#buffer.submit(appends, this.#nextIndex, this.#term)
    } catch (error) {
      this.rejectStaged(toClustorError(error))
      return null
    }
  }

  #submitted(write: StagedWrite, sequence: number): void {
    write.firstIndex = this.#nextIndex
    this.#nextIndex += write.entries
    this.#driver.submitted(write, sequence)
  }

  /** Whether an append is submitted at once; what was collected before it then has been. */
  #goesDirectly(bytes: number, entries: number, appends: NativeAppends): boolean {
    if (bytes < directBytesMin || bytes < entries * directPayloadBytesMin) return false
    this.#submit(appends)
    return this.#driver.ready
  }

  #submitDirectly(
    write: StagedWrite,
    payloads: readonly Uint8Array[],
    appends: NativeAppends,
  ): void {
    try {
      this.#submitted(write, appends.appendPayloads(payloads, this.#nextIndex, this.#term))
    } catch (error) {
      write.settle(toClustorError(error))
    }
  }

  /** Appends go on at `index`: entries from there on were dropped. */
  continueFrom(index: number): void {
    this.#nextIndex = index
  }

  /** Rejects what was not submitted. */
  rejectStaged(error: ClustorError): void {
    const staged = this.#staged
    this.#staged = []
    this.#buffer.clear()
    for (const write of staged) write.settle(error)
  }

  readonly #release = (bytes: number): void => {
    this.#queuedBytes -= bytes
  }

  #refusal(largestBytes: number, bytes: number): ClustorError | null {
    if (this.#driver.closed) return closedError()
    const { payloadBytesMax, appendQueueBytesMax } = this.#settings
    if (largestBytes > payloadBytesMax) {
      return tooLarge('payload', largestBytes, 'payloadBytesMax', payloadBytesMax)
    }
    if (bytes > this.#writeBytesMax) {
      return tooLarge('append', bytes, 'segment', this.#writeBytesMax)
    }
    // One append is always taken, so that the limit may be smaller than a batch.
    if (this.#queuedBytes === 0 || this.#queuedBytes + bytes <= appendQueueBytesMax) return null
    return new ClustorError(
      'ERR_BUSY',
      `${this.#queuedBytes} bytes wait for the disk; appendQueueBytesMax is ${appendQueueBytesMax}`,
      { fields: { queuedBytes: this.#queuedBytes, appendQueueBytesMax } },
    )
  }

  /** Counts an append into the write that it becomes part of. The buffer has room for it afterwards. */
  #writeFor(bytes: number, entries: number): StagedWrite {
    this.#buffer.reserve(bytes)
    const open = this.#staged.at(-1)
    const { durability, groupBytesMax, groupEntriesMax } = this.#settings
    const joins =
      open?.isClosed === false &&
      durability !== 'strict' &&
      open.bytes + bytes <= groupBytesMax &&
      open.entries + entries <= groupEntriesMax
    if (joins) return this.#count(open, bytes, entries)
    this.#buffer.beginWrite()
    const write = this.#ownWrite(bytes, entries)
    this.#staged.push(write)
    return write
  }

  #ownWrite(bytes: number, entries: number): StagedWrite {
    return this.#count(new StagedWrite(this.#release), bytes, entries)
  }

  #count(write: StagedWrite, bytes: number, entries: number): StagedWrite {
    write.bytes += bytes
    write.entries += entries
    this.#queuedBytes += bytes
    return write
  }

  /** nextTick runs when the microtasks of this turn are done: all appends of the turn travel together. */
  #scheduleFlush(): void {
    const { durability, groupBytesMax, groupWaitMsMax } = this.#settings
    if (this.#buffer.byteCount >= groupBytesMax) {
      this.flush()
    } else if (!this.#flushScheduled) {
      this.#flushScheduled = true
      if (durability === 'strict' || groupWaitMsMax === 0) process.nextTick(this.#flushTurn)
      else setTimeout(this.#flushTurn, groupWaitMsMax)
    }
  }

  readonly #flushTurn = (): void => {
    this.#flushScheduled = false
    this.flush()
  }
}

const quietly = (native: NativeLog): NativeAppends => ({
  append: (...args) => native.appendQuietly(...args),
  appendPayloads: (...args) => native.appendPayloadsQuietly(...args),
})

const tooLarge = (what: string, bytes: number, limit: string, bytesMax: number): ClustorError =>
  new ClustorError('ERR_TOO_LARGE', `${what} of ${bytes} bytes; ${limit} allows ${bytesMax}`, {
    fields: { bytes, bytesMax },
  })
