import { warnUnknown } from '../options/check.js'
import { AppendQueue } from './append-queue.js'
import { AppendRoom } from './append-room.js'
import { truncateExactly } from './exact-truncation.js'
import { frameOverheadBytes } from './frames.js'
import { HistoryReader, type ReaderPorts, type TermEntry } from './history-reader.js'
import { KeyRing } from './key-ring.js'
import {
  checkedAppendOptions,
  checkedLeafCount,
  checkedPayload,
  checkedPrefixOptions,
  checkedResetOptions,
  checkIndex,
  checkReadOptions,
  checkSignal,
  compacted,
  invalid,
  mergedHardState,
  outOfRange,
  type AppendOptions,
  type GivenValues,
  type ProofOptions,
  type ReadOptions,
  type ResetOptions,
  type TruncatePrefixOptions,
} from './log-arguments.js'
import { closedError, LogDriver, type PendingWrite } from './log-driver.js'
import type { LogBytes, LogEntry } from './log-reader.js'
import type { LogStatus, RecoveryReport } from './log-report.js'
import { readLogSettings, type LogSettings, type OpenLogOptions } from './log-settings.js'
import { LogState, type LogChange, type LogHardState } from './log-state.js'
import { readStatus } from './log-status.js'
import { decodeValues } from './log-values.js'
import { toEntryProof, type EntryProof } from './proof.js'
import { QueuedReader } from './queued-reader.js'
import { toReport } from './recovered.js'
import type { ScrubReport } from './scrubber.js'
import type { Appended, AppendedRange } from './staged-write.js'
import { Truncations } from './truncations.js'
import { Waiters } from './waiters.js'
import {
  changeOf,
  checkRequest,
  resetOf,
  appendRequest,
  type WriteRequest,
} from './write-request.js'

export type { Appended, AppendedRange }

/** A durable log of one directory. What `append` resolved survives crashes: its block was synced in a segment, then
 *  recorded and synced in the durability ledger (docs/reference/wal-ledger.md).
 *
 *  Entries are numbered 1, 2, 3, … in the order of the calls, and resolve in that order. Small appends of one turn of
 *  the event loop travel in one native call. Truncations, resets, hard states and values take their place in the same order.
 *  Close it: an open log holds the lock of its directory. */
export class DurableLog {
  readonly #driver: LogDriver
  readonly #appends: AppendQueue
  readonly #room: AppendRoom
  readonly #readers: ReaderPorts
  /** The start indexes of the resets that are queued. */
  readonly #pendingStarts: number[] = []
  #closing: Promise<void> | null = null

  static {
    allowOwnProperties(this.prototype, ['previousTerm', 'values'])
  }

  private constructor(driver: LogDriver, settings: LogSettings, recovered: LogState) {
    this.#driver = driver
    this.#appends = new AppendQueue(driver, settings, recovered)
    this.#room = new AppendRoom(driver, this.#appends, settings.appendQueueBytesMax)
    this.#readers = {
      driver,
      firstIndex: () => this.firstIndex,
      truncations: new Truncations(),
      followers: new Waiters(),
    }
    driver.wakeOnProgress(this.#readers.followers)
    driver.wakeOnProgress(this.#appends.queued.readers)
  }

  /** Opens the log of a directory, or creates it, and recovers what a crash left behind.
   *  @returns the log, and what recovery found.
   *  @throws ERR_INVALID_ARGUMENT for an unknown option or one out of bounds; ERR_LOCKED (fields.ownerPid) when another
   *  log has it open; ERR_IDENTITY_MISMATCH when it has another owner; ERR_NOT_WRITABLE; ERR_LOG_CORRUPT when durable
   *  bytes are gone or rotten, and then nothing was changed; ERR_FORMAT_NEWER; ERR_DISK_FULL; ERR_IO;
   *  ERR_NATIVE_UNAVAILABLE. */
  static async open(
    options: OpenLogOptions,
  ): Promise<{ readonly log: DurableLog; readonly recovery: RecoveryReport }> {
    const settings = readLogSettings(options, 'DurableLog.open')
    const { driver, recovery } = await LogDriver.open(settings, { recoverEntries: false })
    const log = new DurableLog(driver, settings, LogState.recovered(recovery))
    return { log, recovery: toReport(recovery) }
  }

  /** The index of the oldest entry; `nextIndex` if the log is empty. It includes the effect of queued writes. */
  get firstIndex(): number {
    const storedIndex = this.#pendingStarts.at(-1) ?? this.#driver.stats().firstIndex
    return Math.max(storedIndex, this.#appends.metadata?.firstIndex ?? 0)
  }

  /** The term of the entry before `firstIndex`, as the log's metadata has recorded it. It is 0 if the log begins at
   *  index 1, and otherwise undefined if none was recorded. It includes the effect of queued writes. */
  get previousTerm(): number | undefined {
    const { firstIndex } = this
    if (firstIndex === 1) return 0
    const term = this.#appends.metadata === null ? 0 : this.#appends.termAt(firstIndex - 1)
    return term === 0 ? undefined : term
  }

  /** Copies of the values that `write` and `reset` have stored, by name. It includes the effect of queued writes. */
  get values(): ReadonlyMap<string, LogBytes> {
    return decodeValues(this.#appends.metadata?.values ?? new Uint8Array())
  }

  /** The index that the next append gets. It includes the effect of queued writes, and moves back if one fails. */
  get nextIndex(): number {
    return this.#appends.nextIndex
  }

  /** The term, vote and commit index. It includes the effect of queued writes: await `saveHardState` before telling another node. */
  get hardState(): LogHardState {
    return { ...this.#appends.hardState }
  }

  /** The term of a stored or queued entry, from memory.
   *  @throws ERR_INDEX_COMPACTED below `firstIndex`; ERR_INDEX_OUT_OF_RANGE from `nextIndex` on; ERR_CLOSED. */
  termAt(index: number): number {
    checkIndex('index', index)
    this.#checkRetained(index)
    if (index >= this.nextIndex) throw outOfRange(index, this.nextIndex - 1)
    return this.#appends.termAt(index)
  }

  /** Appends one entry and resolves when it is durable. The payload is copied before the call returns.
   *  @param payload 0 to payloadBytesMax bytes.
   *  @throws (rejects) ERR_TOO_LARGE; ERR_BUSY when appendQueueBytesMax bytes wait already, nothing was appended;
   *  ERR_INDEX_MISMATCH when `expectedIndex` is not `nextIndex`; ERR_INVALID_ARGUMENT when `term` decreases;
   *  ERR_DISK_FULL, nothing was appended and later appends may succeed; ERR_DIRECTORY_LOST when the log's files were removed or replaced;
   *  ERR_LOG_POISONED after a failed sync, the entry
   *  may or may not be found when the log is opened again (`outcome` says which errors leave that open); ERR_CLOSED. */
  append(payload: Uint8Array, options?: AppendOptions): Promise<Appended> {
    try {
      checkedPayload(payload)
      const checked = checkedAppendOptions('append', options)
      if (!hasType(checked) && !this.#appends.isMerging) return this.#appends.add(payload, checked)
      return this.#write(appendRequest([payload], checked)).then(toAppended)
    } catch (error) {
      return rejected(error)
    }
  }

  /** Appends one entry and blocks the thread, and with it its event loop, until the entry is durable: for scripts, workers
   *  and start-up, where blocking is harmless. It saves the two wake-ups of other threads that a promise takes. What
   *  was appended before is durable first, and its promises resolve after the call returns.
   *  @throws what `append` rejects with. */
  appendSync(payload: Uint8Array, options?: AppendOptions): Appended {
    checkedPayload(payload)
    const checked = checkedAppendOptions('appendSync', options)
    if (!hasType(checked)) return this.#appends.addNow(payload, checked)
    const outcome: { error: Error | null } = { error: closedError() }
    const range = this.#submit(
      appendRequest([payload], checked),
      (error) => (outcome.error = error),
    )
    this.#appends.flush()
    this.#driver.commitAll()
    if (outcome.error !== null) throw outcome.error
    return toAppended(range)
  }

  /** Appends entries as one unit: they become durable together, or none of them does. Otherwise as `append`.
   *  @param payloads at least one; their frames (33 bytes more each) must fit into one segment. */
  appendBatch(payloads: readonly Uint8Array[], options?: AppendOptions): Promise<AppendedRange> {
    try {
      if (payloads.length === 0) throw invalid('a batch needs at least one payload')
      const list = payloads.map(checkedPayload)
      const checked = checkedAppendOptions('appendBatch', options)
      if (!hasType(checked) && !this.#appends.isMerging)
        return this.#appends.addBatch(list, checked)
      // Like every append, it resolves one microtask after its write, so that appends resolve in order.
      return this.#write(appendRequest(list, checked)).then((range) => range)
    } catch (error) {
      return rejected(error)
    }
  }

  /** Stores a truncation, entries of any terms and types, the hard state and values, or any part of these, atomically and with one
   *  sync. Resolves when they are durable.
   *  @returns the indexes of the entries; without any, `lastIndex` is `firstIndex - 1`.
   *  @throws (rejects) as `append`, `truncateSuffix` and `saveHardState`; ERR_INVALID_ARGUMENT for an unknown field. */
  write(request: WriteRequest<GivenValues>): Promise<AppendedRange> {
    return this.#write(request)
  }

  /** Resolves when the queue has room for a payload or a batch; callers take turns. Append it before awaiting anything else.
   *  If all writers do so, none gets ERR_BUSY.
   *  @throws (rejects) ERR_ABORTED; ERR_CLOSED. */
  async waitForRoom(
    payloads: Uint8Array | readonly Uint8Array[],
    options?: { readonly signal?: AbortSignal | undefined },
  ): Promise<void> {
    warnUnknown('waitForRoom', options, ['signal'])
    checkSignal(options?.signal)
    let bytes = 0
    for (const payload of [payloads].flat())
      bytes += checkedPayload(payload).length + frameOverheadBytes
    await this.#room.wait(bytes, options?.signal)
  }

  /** Stores the term, vote and commit index atomically, and resolves when they are durable. An omitted field keeps its value, except
   *  that a new term begins without a vote. The log does not refuse a second vote in one term.
   *  @throws (rejects) ERR_INVALID_ARGUMENT when the term or the commit index decreases; ERR_INDEX_OUT_OF_RANGE for a commit index
   *  beyond the last entry; and as `append`. */
  saveHardState(state: Partial<LogHardState>): Promise<void> {
    return new Promise((resolve, reject) => {
      const hardState = mergedHardState(this.#appends.hardState, state)
      this.#submit({ hardState }, (error) => {
        if (error === null) resolve()
        else reject(error)
      })
    })
  }

  /** Walks through durable entries, or with `queued` all entries, in order, verified, and reads one batch ahead. The entries of one reader are always a
   *  sequence that the log held at one moment.
   *  @throws (while iterating) ERR_LOG_TRUNCATED when it would continue after entries that a truncation, a reset or a failed write has dropped;
   *  ERR_INDEX_COMPACTED below the first entry; ERR_INDEX_OUT_OF_RANGE for a `to` above the last one, without `follow`
   *  (a `from` above it yields nothing); ERR_LOG_CORRUPT; ERR_ABORTED;
   *  ERR_CLOSED when the log is closed meanwhile; with `follow`, ERR_LOG_POISONED or ERR_LOG_QUARANTINED after the last entry. */
  read(options: ReadOptions = {}): AsyncGenerator<LogEntry, void, undefined> {
    return this.#reader('read', options).entries()
  }

  /** As `read`, but yields non-empty batches of entries with their terms, such as a leader sends to a follower. */
  readBatches(options: ReadOptions = {}): AsyncGenerator<TermEntry[], void, undefined> {
    return this.#reader('readBatches', options).batches()
  }

  /** Lets go of entries below `before`. Whole segments are removed, so without `exact` some of them may stay readable.
   *  @throws (rejects) ERR_INVALID_ARGUMENT; ERR_INDEX_OUT_OF_RANGE beyond the durable entries, or if it is exact beyond the queued
   *  ones; ERR_CLOSED; ERR_IO; if it is exact, as `append`. After ERR_DISK_FULL, whole segments below `before` may be gone. */
  async truncatePrefix(options: TruncatePrefixOptions): Promise<void> {
    const { before, exact = false } = checkedPrefixOptions(options)
    if (this.#driver.closed) throw closedError()
    if (exact || this.#appends.metadata !== null) {
      const log = {
        driver: this.#driver,
        appends: this.#appends,
        firstIndex: () => this.firstIndex,
      }
      await truncateExactly(log, before)
      return
    }
    // Entries are durable before their appends hear of it; `stats` counts them as well.
    const { durableIndex } = this.#driver.stats()
    if (before > durableIndex + 1) throw outOfRange(before, durableIndex)
    await this.#driver.ask((native) => native.truncatePrefix(before))
  }

  /** Drops the entries from an index on, appends under way included; resolves when that is durable. The next append
   *  takes that index.
   *  @throws (rejects) ERR_INDEX_COMPACTED; ERR_INDEX_OUT_OF_RANGE; ERR_INVALID_ARGUMENT for committed entries; ERR_CLOSED; and as `append`. */
  async truncateSuffix({ from }: { readonly from: number }): Promise<void> {
    checkIndex('from', from)
    await this.#write({ truncateFrom: from })
  }

  /** Drops all entries and continues at `startIndex`, as after installing a snapshot; resolves when that is durable. The hard state, the
   *  values and the keys stay. A crash leaves either the whole old log or the new one.
   *  @throws (rejects) ERR_INVALID_ARGUMENT unless `startIndex` is above the commit index; and as `append`. */
  reset(options: ResetOptions<GivenValues>): Promise<void> {
    return new Promise((resolve, reject) => {
      const checked = checkedResetOptions(options)
      const prepare = (state: LogState): LogChange => resetOf(checked, state)
      this.#appends.change(prepare, (error) => {
        this.#pendingStarts.shift()
        tellReaders(error)
        if (error === null) resolve()
        else reject(error)
      })
      this.#pendingStarts.push(checked.startIndex)
      const tellReaders = this.#readers.truncations.begin(0)
    })
  }

  /** Proves that an entry is part of its segment, to a verifier that trusts the segment's root. Reads the whole segment.
   *  @param options with the `count` of a published root, the proof fits that root, whatever was appended since.
   *  @throws (rejects) ERR_INDEX_OUT_OF_RANGE when `count` excludes the entry or exceeds the segment; as `read`. */
  async prove(index: number, options?: ProofOptions): Promise<EntryProof> {
    checkIndex('index', index)
    const count = checkedLeafCount('prove', options)
    return toEntryProof(await this.#driver.ask((native) => native.prove(index, count)))
  }

  /** The root of a segment's Merkle tree, 32 bytes; `prove` names the segment of an entry. That of a segment that is not
   *  the last one, or of a given `count`, changes only when a truncation reaches into it.
   *  @throws (rejects) ERR_INDEX_OUT_OF_RANGE when there is no such segment, or it has fewer than `count` entries; as `read`. */
  async merkleRoot(segment: number, options?: ProofOptions): Promise<LogBytes> {
    checkIndex('segment', segment)
    const count = checkedLeafCount('merkleRoot', options)
    return await this.#driver.ask((native) => native.merkleRoot(segment, count))
  }

  /** Takes other keys while the log runs: the next write begins a segment under the active epochs of the ring. Segments
   *  that are there keep theirs, so the ring must hold the epochs that they need; `clustor log reencrypt` rewrites them.
   *  @throws (rejects) ERR_KEY_UNKNOWN_EPOCH when an epoch that a segment needs is missing; ERR_KEY_WRONG;
   *  ERR_KEY_PROVIDER_FAILED; ERR_LOG_POISONED; ERR_CLOSED. The keys are then as before. */
  async rotateKeys(ring: KeyRing): Promise<void> {
    if (!(ring instanceof KeyRing)) throw invalid('rotateKeys needs a KeyRing')
    await this.#driver.rotateKeys(ring)
  }

  /** Verifies every durable byte now, in small steps beside everything else. The background scrubber goes on by itself.
   *  @throws (rejects) ERR_LOG_CORRUPT for damage, with segment, offset and indexes: the log is quarantined then;
   *  ERR_ABORTED; ERR_CLOSED; ERR_IO when something cannot be read. */
  async scrub({ signal }: { readonly signal?: AbortSignal } = {}): Promise<ScrubReport> {
    if (this.#driver.closed) throw closedError()
    return await this.#driver.scrub(signal)
  }

  /** Stops the background scrubber until `resumeScrub`. */
  pauseScrub(): void {
    this.#driver.scrubber.pause()
  }

  /** Lets the background scrubber go on. */
  resumeScrub(): void {
    if (!this.#driver.closed) this.#driver.scrubber.resume()
  }

  /** Counters and the time each stage of an append takes. Also answers after `close`. */
  stats(): LogStatus {
    const lastIndex = this.#appends.submittedIndex
    return readStatus(this.#driver, { lastIndex, cachedBytes: 0 })
  }

  /** Makes durable what was appended before the call, rejects what cannot be with ERR_CLOSED or its own failure, and
   *  releases the directory. Idempotent. */
  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  /** Calls `close` at the end of an `await using` block. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.close()
  }

  async #close(): Promise<void> {
    this.#appends.flush()
    const closing = this.#driver.close()
    this.#appends.rejectStaged(closedError())
    await closing
  }

  #checkRetained(index: number): void {
    if (this.#driver.closed) throw closedError()
    const { firstIndex } = this
    if (index < firstIndex) throw compacted(index, firstIndex)
  }

  #reader(call: string, options: ReadOptions): Pick<HistoryReader, 'entries' | 'batches'> {
    checkReadOptions(call, options)
    return options.queued === true
      ? new QueuedReader(this.#readers, this.#appends, options)
      : new HistoryReader(this.#readers, options)
  }

  /** Other methods must not call `write`: a program that is older than it may have given its log a property of that name. */
  #write(request: WriteRequest<GivenValues>): Promise<AppendedRange> {
    try {
      checkRequest(request)
      const { promise, resolve, reject } = Promise.withResolvers<AppendedRange>()
      const range = this.#submit(request, (error) => {
        if (error === null) resolve(range)
        else reject(error)
      })
      return promise
    } catch (error) {
      return rejected(error)
    }
  }

  /** @throws if the write is refused at once; `settle` is not called then. */
  #submit(request: WriteRequest<GivenValues>, settle: PendingWrite['settle']): AppendedRange {
    const { truncateFrom } = request
    if (truncateFrom !== undefined) this.#checkRetained(truncateFrom)
    const range = this.#appends.change(this.#preparing(request), (error) => {
      tellReaders?.(error)
      settle(error)
    })
    const { truncations } = this.#readers
    const tellReaders = truncateFrom === undefined ? null : truncations.begin(truncateFrom)
    return range
  }

  /** Closures of one function share their variables. If `#submit` made this one, every queued write would keep its request alive. */
  #preparing(request: WriteRequest<GivenValues>): (state: LogState) => LogChange {
    return (state) => changeOf(request, state, () => this.firstIndex)
  }
}

/** Programs that are older than these getters may assign to their names, which would throw without a setter. */
function allowOwnProperties(prototype: DurableLog, getters: readonly (keyof DurableLog)[]): void {
  for (const name of getters) {
    Object.defineProperty(prototype, name, {
      set(this: DurableLog, value: unknown) {
        const own = { value, writable: true, enumerable: true, configurable: true }
        Object.defineProperty(this, name, own)
      },
    })
  }
}

const hasType = (options?: AppendOptions): options is AppendOptions & { readonly type: number } =>
  (options?.type ?? 0) !== 0

const toAppended = ({ firstIndex }: AppendedRange): Appended => ({ index: firstIndex })

const rejected = (error: unknown): Promise<never> =>
  Promise.reject(error instanceof Error ? error : new Error(String(error)))
