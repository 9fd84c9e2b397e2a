import { ClustorError } from '../base/errors.js'
import type { NativeLog } from '../native/addon.js'
import { toClustorError } from '../native/native-error.js'
import { AppendBuffer } from './append-buffer.js'
import { frameOverheadBytes } from './frames.js'
import { indexMismatch, termDecrease, type AppendOptions } from './log-arguments.js'
import { checkChange, submitChange } from './log-change.js'
import { closedError, type LogDriver, type PendingWrite } from './log-driver.js'
import type { LogSettings } from './log-settings.js'
import type {
  ChangeEffect,
  LogChange,
  LogHardState,
  LogMetadata,
  LogState,
  WriteChange,
} from './log-state.js'
import { MergedWrite } from './merged-write.js'
import { QueuedEntries, type QueuedWrite } from './queued-entries.js'
import { StagedWrite, type Appended, type AppendedRange } from './staged-write.js'
import { safeFrameBytes } from './storable-payload.js'
import { sizeRefusal, type UnframedEntry } from './write-size.js'

/** The native calls of an append: those after which a thread commits, or those of a caller who commits himself. */
type NativeAppends = Pick<NativeLog, 'append' | 'appendPayloads'>

/** Appends from this size on are submitted at the call, straight from the caller's memory: the one copy that is saved costs
 *  more than a native call of their own. */
const directBytesMin = 64 * 1024
/** And that of a batch when its payloads have this size on the average: each costs the native call some time. */
const directPayloadBytesMin = 8 * 1024
/** Further writes are merged while the submitted ones hold more than this in values, or more than appendQueueBytesMax. */
const queuedValueBytesMax = 1024 * 1024

/** Payloads of callers, collected for one turn of the event loop and submitted in one native call; large ones in a call of
 *  their own, at once.
 *
 *  `strict` makes a write, so a block and a sync, of every append; `group` makes as few writes as groupBytesMax,
 *  groupEntriesMax and the size of a segment allow, and the committer joins writes that wait while it syncs. */
export class AppendQueue {
  /** The entries that were submitted and are not settled. */
  readonly queued: QueuedEntries
  readonly #driver: LogDriver
  readonly #settings: LogSettings
  readonly #buffer = new AppendBuffer()
  #staged: StagedWrite[] = []
  #flushScheduled = false
  /** A write of up to so many frame bytes needs no check of its stored size. */
  readonly #safeBytes: number
  readonly #joinedBytesMax: number
  /** The log after the writes that have succeeded. */
  readonly #durable: LogState
  /** The log after the writes that were submitted, if they all succeed. */
  #expected: LogState
  /** The term of all staged entries, and the default for the next. */
  #term: number
  /** The first failure among the writes that the driver still settles. */
  #failure: ClustorError | null = null
  /** Frame bytes of appends that are not settled. */
  #queuedBytes = 0
  /** The size of the values in the submitted writes. They never cause ERR_BUSY. */
  #queuedValueBytes = 0
  /** Comes after the submitted writes and before the staged ones. `#expected` includes it. */
  #merged: MergedWrite | null = null

  constructor(driver: LogDriver, settings: LogSettings, recovered: LogState) {
    this.queued = new QueuedEntries(driver)
    this.#driver = driver
    this.#settings = settings
    this.#durable = recovered
    this.#expected = recovered.copy()
    this.#term = recovered.lastTerm
    this.#safeBytes = safeFrameBytes(settings)
    this.#joinedBytesMax = Math.min(settings.groupBytesMax, this.#safeBytes)
    driver.attach({
      failed: (durableIndex, error) => {
        this.#failure ??= error
        if (durableIndex < this.submittedIndex) this.queued.failures.begin(durableIndex + 1)(null)
        this.#rollBack()
      },
      resumed: () => {
        this.#resume()
      },
    })
  }

  /** The index of the last entry that was submitted. */
  get submittedIndex(): number {
    return this.#expected.nextIndex - 1
  }

  /** The index of the next append, if all queued writes succeed. */
  get nextIndex(): number {
    return this.#expected.nextIndex + this.#buffer.entryCount
  }

  get hardState(): LogHardState {
    return this.#expected.hardState
  }

  get metadata(): LogMetadata | null {
    return this.#expected.metadata
  }

  get queuedBytes(): number {
    return this.#queuedBytes
  }

  /** Whether `change` merges writes. `add` and `addBatch` would end the merged write. */
  get isMerging(): boolean {
    return this.#merged !== null && this.#driver.ready
  }

  /** The term of a stored or queued entry. */
  termAt(index: number): number {
    return index > this.submittedIndex ? this.#term : this.#expected.termAt(index)
  }

  /** Copies a payload and queues it. The caller may re-use its memory at once. */
  add(payload: Uint8Array, options?: AppendOptions): Promise<Appended> {
    const bytes = payload.length + frameOverheadBytes
    const refusal = this.#refusal(payload, bytes, options) ?? this.#place(bytes, options)
    if (refusal !== null) return Promise.reject(refusal)
    const { native } = this.#driver
    if (this.#goesDirectly(bytes, 1, native)) {
      const write = this.#ownWrite(bytes, 1)
      const appended = write.promiseEntry()
      this.#submitDirectly(write, [payload], native)
      return appended
    }
    const appended = this.#writeFor(bytes, 1, options).promiseEntry()
    this.#buffer.push(payload)
    this.#scheduleFlush()
    return appended
  }

  /** The same for payloads that are one unit; at least one. */
  addBatch(payloads: readonly Uint8Array[], options?: AppendOptions): Promise<AppendedRange> {
    let bytes = 0
    for (const { length } of payloads) bytes += length + frameOverheadBytes
    const refusal = this.#refusal(payloads, bytes, options) ?? this.#place(bytes, options)
    if (refusal !== null) return Promise.reject(refusal)
    const { native } = this.#driver
    if (this.#goesDirectly(bytes, payloads.length, native)) {
      const write = this.#ownWrite(bytes, payloads.length)
      const appended = write.promiseRange(payloads.length)
      this.#submitDirectly(write, payloads, native)
      return appended
    }
    const appended = this.#writeFor(bytes, payloads.length, options).promiseRange(payloads.length)
    for (const payload of payloads) this.#buffer.push(payload)
    this.#scheduleFlush()
    return appended
  }

  /** Appends on the calling thread; what was queued before goes along.
   *  @throws what `append` would reject with. */
  addNow(payload: Uint8Array, options?: AppendOptions): Appended {
    // The news of an earlier failure may be under way: afterwards appends go on.
    if (!this.#driver.closed && !this.#driver.ready) this.#driver.commitAll()
    const bytes = payload.length + frameOverheadBytes
    const refusal = this.#refusal(payload, bytes, options) ?? this.#place(bytes, options)
    if (refusal !== null) throw refusal
    const appends = quietly(this.#driver.native)
    const isDirect = this.#goesDirectly(bytes, 1, appends)
    const write = isDirect ? this.#ownWrite(bytes, 1) : this.#writeFor(bytes, 1, options)
    write.isClosed = true
    if (isDirect) this.#submitDirectly(write, [payload], appends)
    else this.#buffer.push(payload)
    this.#submit(appends)
    this.#driver.commitAll()
    return write.lastEntry()
  }

  /** Queues a change behind everything else. It is a write of its own, unless too many values wait for the disk.
   *  @param prepare makes the change for the log after the earlier writes.
   *  @returns the indexes of its entries.
   *  @throws if it is refused at once; `settle` is not called then. */
  change(prepare: (state: LogState) => LogChange, settle: PendingWrite['settle']): AppendedRange {
    const driver = this.#driver
    if (driver.closed) throw closedError()
    if (driver.shortage !== null) throw driver.shortage
    // Staged appends wait until a failure is settled, and the change must not overtake them.
    if (!driver.ready) driver.commitAll()
    if (this.#staged.length > 0) this.flush()
    const change = prepare(this.#expected)
    checkChange(change, this.#expected)
    const { truncateFrom, entries = [] }: Omit<WriteChange, 'kind'> = change
    const firstIndex = truncateFrom ?? this.#expected.nextIndex
    const bytes = this.#admittedBytes(entries, firstIndex, change.metadata)
    const effect =
      this.#merge(change, bytes, settle) ??
      this.#submitChange(change, { firstIndex, bytes, settle })
    this.#expected.apply(effect)
    this.#term = this.#expected.lastTerm
    this.#queuedBytes += bytes
    return { firstIndex, lastIndex: firstIndex + entries.length - 1 }
  }

  /** @returns null if the change must be submitted by itself; everything before it has been then.
   *  @throws if the merged write before it cannot be submitted. */
  #merge(change: LogChange, bytes: number, settle: PendingWrite['settle']): ChangeEffect | null {
    if (change.kind === 'reset' || this.#merged?.hasRoomFor(change, bytes) === false) {
      const failure = this.#submitMerged()
      if (failure !== null) throw failure
    }
    if (change.kind === 'reset') return null
    if (this.#merged === null) {
      if (change.metadata === undefined || !this.#hasTooManyValues()) return null
      this.#merged = new MergedWrite(this.#settings, this.#expected.copy())
    }
    this.#merged.add(change, bytes, settle)
    const { entries = [], ...parts } = change
    return { ...parts, runs: entries.map(({ term }) => ({ term, count: 1 })) }
  }

  #hasTooManyValues(): boolean {
    return (
      this.#queuedValueBytes > Math.min(queuedValueBytesMax, this.#settings.appendQueueBytesMax)
    )
  }

  /** @returns why it could not be submitted; its callers and the staged ones have been rejected then. */
  #submitMerged(): ClustorError | null {
    const merged = this.#merged
    if (merged === null) return null
    try {
      this.#submitChange(merged.change, merged)
      this.#merged = null
      return null
    } catch (thrown) {
      const error = toClustorError(thrown)
      this.#expected = merged.before
      this.rejectStaged(error)
      return error
    }
  }

  #submitChange(
    change: LogChange,
    { firstIndex, bytes, settle }: Pick<MergedWrite, 'firstIndex' | 'bytes' | 'settle'>,
  ): ChangeEffect {
    const { sequence, effect } = submitChange(this.#driver.native, change, firstIndex)
    if (sequence === 0) throw closedError()
    const valueBytes = change.metadata?.values.length ?? 0
    this.#queuedValueBytes += valueBytes
    const write: PendingWrite & QueuedWrite = {
      sequence,
      firstIndex,
      entries: change.kind === 'reset' ? 0 : (change.entries?.length ?? 0),
      bytes,
      settle: (error) => {
        this.#queuedBytes -= bytes
        this.#queuedValueBytes -= valueBytes
        this.queued.remove(write)
        if (error === null) this.#durable.apply(effect)
        settle(error)
        if (this.#driver.ready && !this.#hasTooManyValues()) this.#submitMerged()
      },
    }
    this.#driver.submitted(write, sequence)
    if (write.entries > 0) this.queued.add(write)
    return effect
  }

  /** @returns the frame bytes of a change's entries.
   *  @throws ERR_TOO_LARGE; ERR_BUSY. */
  #admittedBytes(
    entries: readonly UnframedEntry[],
    firstIndex: number,
    metadata: LogMetadata | undefined,
  ): number {
    if (entries.length === 0) return 0
    const bytes = entries.reduce((sum, { payload }) => sum + payload.length + frameOverheadBytes, 0)
    const { isSealing: isSealed } = this.#driver
    const place = { firstIndex, isSealed, valuesBytes: metadata?.values.length }
    const refusal = sizeRefusal(this.#settings, entries, place) ?? this.#busyRefusal(bytes)
    if (refusal !== null) throw refusal
    return bytes
  }

  /** Submits what is queued, unless the log still clears up after a failure. */
  flush(): void {
    this.#submit(this.#driver.native)
  }

  #submit(appends: NativeAppends): void {
    if (!this.#driver.ready) return
    this.#submitMerged()
    const staged = this.#staged
    if (staged.length === 0) return
    const last = this.#handOver(appends)
    if (last === null) return
    this.#staged = []
    let sequence = last - staged.length
    for (const write of staged) this.#submitted(write, ++sequence)
  }

  /** @returns the sequence number of the last write; null: nothing was submitted, and everybody knows why. */
  #handOver(appends: NativeAppends): number | null {
    try {
      return this.#buffer.submit(appends, this.#expected.nextIndex, this.#term)
    } catch (error) {
      this.rejectStaged(toClustorError(error))
      return null
    }
  }

  #submitted(write: StagedWrite, sequence: number): void {
    write.firstIndex = this.#expected.nextIndex
    write.term = this.#term
    this.#expected.append(write.entries, this.#term)
    this.#driver.submitted(write, sequence)
    this.queued.add(write)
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
      this.#submitted(write, appends.appendPayloads(payloads, this.#expected.nextIndex, this.#term))
    } catch (error) {
      this.#term = this.#expected.lastTerm
      write.settle(toClustorError(error))
    }
  }

  #rollBack(): void {
    this.#expected = this.#durable.copy()
    this.#term = this.#expected.lastTerm
  }

  /** Staged appends move to the durable end of the log, unless one of them has named its place. */
  #resume(): void {
    const failure = this.#failure
    this.#failure = null
    this.#rollBack()
    if (failure !== null) this.#rejectMerged(failure)
    if (failure !== null && this.#staged.some((write) => write.isConditional)) {
      this.rejectStaged(failure)
    }
    this.flush()
  }

  /** Rejects what was not submitted. */
  rejectStaged(error: ClustorError): void {
    this.#rejectMerged(error)
    const staged = this.#staged
    this.#staged = []
    this.#buffer.clear()
    this.#term = this.#expected.lastTerm
    for (const write of staged) write.settle(error)
    this.#driver.wakeWaiters()
  }

  #rejectMerged(error: ClustorError): void {
    const merged = this.#merged
    if (merged === null) return
    this.#merged = null
    this.#queuedBytes -= merged.bytes
    merged.settle(error)
  }

  readonly #release = (write: StagedWrite, error: ClustorError | null): void => {
    this.#queuedBytes -= write.bytes
    this.queued.remove(write)
    if (error === null) this.#durable.append(write.entries, write.term)
  }

  #refusal(
    payloads: Uint8Array | readonly Uint8Array[],
    bytes: number,
    options: AppendOptions | undefined,
  ): ClustorError | null {
    if (this.#driver.closed) return closedError()
    if (bytes > this.#settings.payloadBytesMax || bytes > this.#safeBytes) {
      const term = options?.term ?? this.#term
      const entries = [payloads].flat().map((payload) => ({ payload, term, type: 0 }))
      const place = { firstIndex: this.nextIndex, isSealed: this.#driver.isSealing }
      const tooLarge = sizeRefusal(this.#settings, entries, place)
      if (tooLarge !== null) return tooLarge
    }
    return this.#busyRefusal(bytes)
  }

  #busyRefusal(bytes: number): ClustorError | null {
    const { appendQueueBytesMax } = this.#settings
    // One append is always taken, so that the limit may be smaller than a batch.
    if (this.#queuedBytes === 0 || this.#queuedBytes + bytes <= appendQueueBytesMax) return null
    return new ClustorError(
      'ERR_BUSY',
      `${this.#queuedBytes} bytes wait for the disk; appendQueueBytesMax is ${appendQueueBytesMax}`,
      { fields: { queuedBytes: this.#queuedBytes, appendQueueBytesMax } },
    )
  }

  /** Checks the index and the term that an append names, and makes that term the current one.
   *  @returns why the append is refused, or null. */
  #place(bytes: number, options: AppendOptions | undefined): ClustorError | null {
    if (options === undefined) return null
    // One native call has one term. A flush can fail and move the end of the log, so it comes before the checks.
    if ((options.term ?? this.#term) !== this.#term || bytes >= directBytesMin) this.flush()
    const { nextIndex } = this
    const { expectedIndex = nextIndex, term = this.#term } = options
    if (expectedIndex !== nextIndex) return indexMismatch(expectedIndex, nextIndex)
    if (term < this.#term) return termDecrease(nextIndex, term, this.#term)
    this.#term = term
    return null
  }

  /** Counts an append into the write that it becomes part of. The buffer has room for it afterwards. */
  #writeFor(bytes: number, entries: number, options: AppendOptions | undefined): StagedWrite {
    this.#buffer.reserve(bytes)
    const open = this.#staged.at(-1)
    const { durability, groupEntriesMax } = this.#settings
    const joins =
      open?.isClosed === false &&
      durability !== 'strict' &&
      open.bytes + bytes <= this.#joinedBytesMax &&
      open.entries + entries <= groupEntriesMax
    const write = joins ? open : this.#stageWrite()
    if (options !== undefined) write.isConditional = true
    return this.#count(write, bytes, entries)
  }

  #stageWrite(): StagedWrite {
    this.#buffer.beginWrite()
    const write = new StagedWrite(this.#release)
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
