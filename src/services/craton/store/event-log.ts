import path from 'node:path'
import type { CommittedBatch, LogIndex, SnapshotMoment, StateMachine } from 'clustor'
import { applyCommand, joinParts } from '../core/apply.js'
import type { Outcome } from '../core/command.js'
import { decodeCommand } from '../core/command.js'
import { CratonError } from '../core/errors.js'
import { leafHashText, rootHash } from '../core/tree.js'
import type { Entry, Log } from '../core/state.js'
import { dayOf, keys, read, restoredKey } from '../core/state.js'
import { areIndexesWhole, rebuildIndexes } from './indexes.js'
import type { LogEnd, RawRecord } from './segments.js'
import { currentName, refillCurrent, remainingBytes } from './segments.js'
import { Signal } from './signal.js'
import type { FetchSegment, SnapshotHead } from './snapshot.js'
import { installFiles, readSnapshot, writeSnapshot } from './snapshot.js'
import { StateStore } from './state-store.js'
import { Damage, isDamage } from './damage.js'
import { LogDisk } from './log-disk.js'
import { LogFiles } from './log-files.js'
import { hasRecords } from './scan.js'
import type { RecordLabel } from '../core/record.js'
import { Labels } from './labels.js'

/** What the files and the state are synced up to. */
interface Synced extends LogEnd {
  readonly index: number
  readonly lastTime: string
}

export interface EventLogOptions {
  /** Brings segments that a snapshot names and this node lacks. */
  readonly fetchSegment: FetchSegment
  /** The engine's log has begun anew, so the records here belong to no log. They are left as they are. */
  readonly onOrphaned?: () => void
  /** Moves a damaged state away, so that the engine builds it again. Without this, such a log does not open. */
  readonly discardState?: ((damage: CratonError) => void) | undefined
  /** Whether other nodes have the records, so that lost ones can be repaired. */
  readonly hasPeers?: boolean
  /** The data directory: `log/` and `meta/` are in it. */
  readonly directory: string
  /** Entries after which files and state are synced, when that is before a second has gone. */
  readonly checkpointInterval: number
  /** The same by time; a second when absent. */
  readonly checkpointMs?: number
  /** A disk with less free space counts as full; 16 MiB when absent. */
  readonly freeBytesMin?: number
}

/** An outcome for each entry; undefined for one that was applied before. */
type Applied = readonly (Outcome | undefined)[]

const syncedKey = 'synced'
const nothing: Synced = { index: 0, lastTime: '', size: 0, segment: 0, segmentBytes: 0 }
const flushMs = 1000
/** Free space is looked at before every sync, and so often between them. */
const spaceCheckMs = 50

/** The replicated state machine: records in segments, their tree, and the state beside them. What a crash took from its files
 *  is applied again from the engine's log. */
export class EventLog implements StateMachine, Log {
  readonly kind = 'craton-events'
  readonly state: StateStore
  /** Notified when records or state have changed. */
  readonly changed = new Signal()
  /** Notified when more is durable here. */
  readonly synced = new Signal()
  readonly damage = new Damage()
  readonly disk: LogDisk
  readonly labels: Labels = new Labels(this)
  readonly #options: EventLogOptions
  readonly #ownPayloads = new WeakSet<Uint8Array>()
  #files: LogFiles
  #synced: Synced
  #appliedIndex: number
  #lastTime: string
  #flushing: Promise<void> | null = null
  #timer: NodeJS.Timeout | null = null
  #isClosed = false
  #isInstalling = false
  #appliedFromMs = 0
  #bytesAppended = 0
  #checkpoints = 0

  static async open(options: EventLogOptions): Promise<EventLog> {
    const { discardState, hasPeers = false } = options
    const state = await openState(options)
    try {
      return await EventLog.#openWith(options, state)
    } catch (error) {
      // Records are lost together with their leaves. Without a state, the engine installs its snapshot, which fetches them.
      if (!isDamage(error) || !hasPeers || discardState === undefined) throw error
      discardState(error)
      return EventLog.#openWith(options, await openState(options))
    }
  }

  /** Closes the state if it fails. */
  static async #openWith(options: EventLogOptions, state: StateStore): Promise<EventLog> {
    try {
      const synced = read(state, syncedKey) as Synced | null
      // A crash can leave a part of a snapshot, which the engine installs again.
      if (synced === null) await state.clear()
      const lostFrom = synced === null ? null : await completeFiles(options, synced)
      const log = new EventLog(options, state)
      const { files, end } = log
      if (lostFrom !== null) files.damaged(files.segments.positionAt(end.segment, lostFrom))
      return log
    } catch (error) {
      await state.close()
      throw error
    }
  }

  private constructor(options: EventLogOptions, state: StateStore) {
    this.#options = options
    this.state = state
    this.disk = new LogDisk(this.#directory, options.freeBytesMin)
    this.#synced = (read(state, syncedKey) as Synced | null) ?? nothing
    this.#appliedIndex = this.#synced.index
    this.#lastTime = this.#synced.lastTime
    this.#files = this.#openFiles(this.#synced)
    this.#filterIds()
  }

  get size(): number {
    return this.#files.tree.size
  }

  get lastTime(): string {
    return this.#lastTime
  }

  get end(): LogEnd {
    return this.#files.segments.end
  }

  /** What is durable here: so many records, up to this entry of the replicated log. */
  get durable(): { readonly size: number; readonly index: number } {
    return this.#synced
  }

  /** @throws unavailable while a snapshot replaces the records and the state, and after `close`; log_damaged if the state is. */
  requireReadable(): void {
    if (this.state.damage !== null) throw this.state.damage
    if (this.#isClosed)
      throw new CratonError('unavailable', 'this node is stopping; ask another one')
    this.requireInstalled()
  }

  /** While a snapshot is installed, a key that the state lacks may exist. @throws unavailable meanwhile. */
  requireInstalled(fields: Readonly<Record<string, unknown>> = {}): void {
    if (!this.#isInstalling) return
    throw new CratonError('unavailable', 'this node is receiving the log; ask another one', fields)
  }

  /** @throws what `requireReadable` does. */
  get files(): LogFiles {
    this.requireReadable()
    return this.#files
  }

  get counters(): { readonly bytesAppended: number; readonly checkpoints: number } {
    return { bytesAppended: this.#bytesAppended, checkpoints: this.#checkpoints }
  }

  /** Marks a payload that this process is about to propose. */
  asOwn(payload: Buffer): Buffer {
    this.#ownPayloads.add(payload)
    return payload
  }

  /** An entry from a client of the engine would bypass authorization, and stop every replica if it is not a command. */
  admit(payload: Uint8Array): void {
    if (this.#ownPayloads.has(payload)) return
    throw new Error('craton writes its log itself: append events through its API')
  }

  apply(batch: CommittedBatch): Applied | Promise<Applied> {
    return this.#appliedIndex === 0 && this.state.get(restoredKey) !== undefined
      ? this.#applyRestored(batch)
      : this.#apply(batch)
  }

  /** A node that was restored and joins a cluster gets that one's log from its founding on: what the backup brought is applied again.
   *  Otherwise the log begins behind the backup. */
  async #applyRestored(batch: CommittedBatch): Promise<Applied> {
    if (hasFounding(batch)) {
      await this.state.clear()
      this.#closeFiles()
      this.#files = this.#openFiles(nothing)
      this.#synced = nothing
      this.#lastTime = nothing.lastTime
    }
    return this.#apply(batch)
  }

  #apply(batch: CommittedBatch): Applied {
    if (!this.#files.segments.hasBegun) this.#begin(batch)
    this.#appliedFromMs = performance.now()
    try {
      const outcomes = batch.map((entry) => this.#applyEntry(entry))
      this.#write(spaceCheckMs)
      this.changed.notify()
      this.#scheduleFlush()
      return outcomes
    } catch (error) {
      // Half of an entry must not become durable.
      this.disk.fail(error as Error)
      throw error
    }
  }

  #applyEntry({ index, payload }: CommittedBatch[number]): Outcome | undefined {
    if (index <= this.#appliedIndex) return undefined
    this.#appliedIndex = index
    const received = decodeCommand(payload)
    const command = 'part' in received ? joinParts(received, this.state, this.#lastTime) : received
    return command === null ? undefined : applyCommand(command, this.state, this)
  }

  /** Records without a state may be discarded only for a replay that begins with the founding. */
  #begin(batch: CommittedBatch): void {
    const isReplayed = this.state.get(keys.founding) !== undefined || hasFounding(batch)
    if (!isReplayed && hasRecords(this.#directory)) throw stateLost(this.#options.directory)
    this.#files.segments.begin()
  }

  durableIndex(): LogIndex {
    return this.#synced.index as LogIndex
  }

  append(head: string, stored: string, time: string, label: RecordLabel): string {
    this.labels.add(label)
    const hash = leafHashText(head)
    this.#files.tree.append(hash)
    this.#files.segments.append(head, stored)
    this.#bytesAppended += head.length + stored.length + 2
    this.#lastTime = time
    return hash
  }

  seal(segment: number): void {
    this.#files.segments.seal(segment)
  }

  /** See `LogFiles.read`. @throws log_damaged, unavailable. */
  read(from: number, count: number, bytesMax?: number): RawRecord[] {
    return this.files.read(from, count, { bytesMax })
  }

  /** The hash of a complete subtree. */
  hashAt(level: number, index: number): Buffer {
    return this.#files.tree.at(level, index)
  }

  root(size = this.size): Buffer {
    return rootHash(size, this.#files.tree.at)
  }

  /** Hashes of one tile. @throws log_damaged. */
  readTile(level: number, first: number, count: number): Buffer {
    return this.#files.tree.readTile(level, first, count)
  }

  readSegment(segment: number, from: number, to: number): Iterable<Buffer> {
    return this.files.readSegment(segment, from, to)
  }

  /** Bytes of a sealed segment; 0 when there is none. */
  sealedBytes(segment: number): number {
    return segment < this.end.segment ? this.#files.segments.sealedBytes(segment) : 0
  }

  async *snapshot(at: Partial<SnapshotMoment> & { index: LogIndex }): AsyncGenerator<Uint8Array> {
    const { index, signal } = at
    // The entries up to there that are not this machine's own change nothing.
    this.#appliedIndex = index
    await this.flush()
    const head: SnapshotHead = {
      format: 1,
      end: this.#files.segments.end,
      segments: Array.from({ length: this.end.segment }, (_, segment) => this.sealedBytes(segment)),
      root: this.root().toString('base64'),
    }
    yield* writeSnapshot(head, this.state.batchesUntil(signal))
  }

  /** Nodes compare the roots of their records in `cluster status` instead, which needs no pass over the state. */
  stateDigest(): null {
    return null
  }

  async restore(
    chunks: AsyncIterable<Uint8Array>,
    { index }: Pick<SnapshotMoment, 'index'>,
  ): Promise<void> {
    const lines = readSnapshot(chunks)
    const head = (await lines.next()).value as SnapshotHead | undefined
    if (head === undefined) {
      // The engine asks for an empty state, but these may be the only copy of the records.
      this.#options.onOrphaned?.()
      throw orphaned(this.#options.directory)
    }
    this.#isInstalling = true
    await this.#flushing?.catch(() => undefined)
    // The installation keeps the records that the files have, so those must be durable.
    await this.#files.sync()
    this.#synced = nothing
    await this.state.clear()
    this.#closeFiles()
    this.#files = await installFiles(this.#directory, head, {
      fetch: this.#options.fetchSegment,
      open: () => this.#openFiles(head.end),
    })
    let synced = nothing
    for await (const [key, value] of lines as AsyncIterable<Entry>) {
      // This key says that the state is complete, so it is written last.
      if (key === syncedKey) synced = { ...(JSON.parse(value) as Synced), index }
      else this.state.put(key, value)
      await this.state.flushIfLarge()
    }
    this.state.put(syncedKey, JSON.stringify(synced))
    await this.#resume(synced)
  }

  /** Makes everything durable that was applied before the call. @throws as `LogDisk.sync`. */
  async flush(): Promise<void> {
    while (this.#flushing !== null) await this.#flushing
    if (this.#isInstalling || this.#synced.index === this.#appliedIndex) return
    this.#flushing = this.#flush().finally(() => {
      this.#flushing = null
    })
    await this.#flushing
  }

  /** See `StateStore.compact`. @throws as `LogDisk.sync`. */
  compactState(from: string, to: string): Promise<void> {
    return this.disk.sync(() => this.state.compact(from, to))
  }

  /** When the newest batch was committed, and began to be applied. */
  get appliedFromMs(): number {
    return this.#appliedFromMs
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  async close(): Promise<void> {
    this.#isClosed = true
    if (this.#timer !== null) clearTimeout(this.#timer)
    try {
      await this.flush()
    } catch (error) {
      // What the disk or a damaged state did not take is applied again from the replicated log.
      if (this.disk.isWritable && this.state.damage === null) throw error
    } finally {
      this.disk.close()
      this.synced.notify()
      this.changed.notify()
      this.#closeFiles()
      await this.state.close()
    }
  }

  get #directory(): string {
    return path.join(this.#options.directory, 'log')
  }

  #closeFiles(): void {
    this.labels.clear()
    this.#files.close()
  }

  #openFiles(end: LogEnd): LogFiles {
    return new LogFiles(this.#directory, end, this.state, this.damage)
  }

  /** Takes over what a snapshot brought. */
  async #resume(synced: Synced): Promise<void> {
    await this.state.flush(() => this.#files.sync())
    this.#synced = synced
    this.#appliedIndex = synced.index
    this.#lastTime = synced.lastTime
    this.#isInstalling = false
    this.damage.remove(0, Infinity)
    this.changed.notify()
    this.synced.notify()
  }

  async #flush(): Promise<void> {
    this.#write()
    const index = this.#appliedIndex
    const synced: Synced = { index, lastTime: this.#lastTime, ...this.#files.segments.end }
    await this.disk.sync(async () => {
      this.state.put(syncedKey, JSON.stringify(synced))
      await this.state.flush(() => this.#files.sync())
      await this.#forgetIds(this.#synced.lastTime, synced.lastTime)
    })
    this.#synced = synced
    this.#checkpoints += 1
    this.synced.notify()
  }

  /** Ids are known for a day at least; at midnight those of the day before yesterday go. */
  async #forgetIds(before: string, now: string): Promise<void> {
    if (before === '' || dayOf(before) === dayOf(now)) return
    for (const range of keys.before(dayOf(now) - 1)) await this.state.purge(range)
    this.#filterIds()
  }

  /** Nearly every id of an append is new. If the filter cannot be built, lookups read the database, and report its errors. */
  #filterIds(): void {
    this.state.filterAbsentKeys('id').catch(() => undefined)
  }

  /** A full disk stops nothing here: what is applied stays in memory, and is written when there is space. */
  #write(spaceAgeMsMax = 0): void {
    const wasWritable = this.disk.isWritable
    this.disk.write(() => this.#files.write(), spaceAgeMsMax)
    if (this.disk.isWritable && !wasWritable) this.changed.notify()
  }

  #scheduleFlush(): void {
    const { checkpointInterval } = this.#options
    const isDue =
      this.disk.isWritable && this.#appliedIndex - this.#synced.index >= checkpointInterval
    if (this.#timer !== null && !isDue) return
    if (this.#timer !== null) clearTimeout(this.#timer)
    this.#timer = setTimeout(
      () => {
        this.#timer = null
        this.flush().catch(() => {
          // A full disk may get space. `disk` and `state` report all other errors.
          if (!this.disk.hasFailed && !this.#isClosed) this.#scheduleFlush()
        })
      },
      isDue ? 0 : (this.#options.checkpointMs ?? flushMs),
    )
  }
}

const orphaned = (directory: string): CratonError =>
  new CratonError(
    'log_damaged',
    `${directory} holds events, but their Raft log in ${path.join(directory, 'wal')} is missing. Nothing was changed: put that folder back, or restore a backup`,
  )

/** Gives the files the sizes that were synced. @returns the offset from which the current segment must be repaired; null if it is whole.
 *  @throws log_damaged if it cannot be. */
async function completeFiles(options: EventLogOptions, synced: Synced): Promise<number | null> {
  const directory = path.join(options.directory, 'log')
  const bytes = remainingBytes(directory, synced)
  const hasIndexes = areIndexesWhole(directory, synced)
  if (bytes === synced.segmentBytes) {
    if (!hasIndexes) await rebuildIndexes(directory, synced)
    return null
  }
  if (options.hasPeers !== true || !hasIndexes)
    throw segmentCut(path.join(directory, currentName), bytes, synced.segmentBytes)
  refillCurrent(directory, synced)
  return bytes
}

const segmentCut = (file: string, bytes: number, syncedBytes: number): CratonError =>
  new CratonError(
    'log_damaged',
    `${file} has ${bytes} bytes, but ${syncedBytes} were written and synced. On a single node, copy the data directory, ` +
      'and move meta/state out of it: the next start then takes the events that wal still has. If some are missing, restore a backup, ' +
      `or go back to the copy and keep the other events with \`truncate -s ${syncedBytes}\` on that file; the node then reports the lost ones as damaged`,
  )

async function openState({ directory, discardState }: EventLogOptions): Promise<StateStore> {
  const folder = path.join(directory, 'meta', 'state')
  try {
    return await StateStore.open(folder)
  } catch (error) {
    if (!isDamage(error) || discardState === undefined) throw error
    discardState(error)
    return StateStore.open(folder)
  }
}

const hasFounding = (batch: CommittedBatch): boolean =>
  batch.some(({ payload }) => 'founding' in decodeCommand(payload))

const stateLost = (directory: string): CratonError =>
  new CratonError(
    'log_damaged',
    `${directory} holds events, but meta/state is lost, and the Raft log does not reach back far enough to build it again. The events were not changed: restore a backup`,
  )
