import { statfsSync } from 'node:fs'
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
import type { LogEnd, LogPage, RawRecord } from './segments.js'
import { Segments } from './segments.js'
import { Signal } from './signal.js'
import type { FetchSegment, SnapshotHead } from './snapshot.js'
import { completeSegments, readSnapshot, writeSnapshot } from './snapshot.js'
import { StateStore } from './state-store.js'
import { TreeFiles, treeDirectory } from './tree-files.js'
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
/** Room for what the state's database does by itself. */
const freeBytesMin = 16 * 1024 * 1024

/** The replicated state machine: records in segments, their tree, and the state beside them. What a crash took from its files
 *  is applied again from the engine's log. */
export class EventLog implements StateMachine, Log {
  readonly kind = 'craton-events'
  readonly state: StateStore
  /** Notified when records or state have changed. */
  readonly changed = new Signal()
  /** Notified when more is durable here. */
  readonly synced = new Signal()
  readonly labels: Labels = new Labels(this)
  readonly #options: EventLogOptions
  readonly #ownPayloads = new WeakSet<Uint8Array>()
  #segments: Segments
  #tree: TreeFiles
  #synced: Synced
  #appliedIndex: number
  #lastTime: string
  #flushing: Promise<void> | null = null
  #timer: NodeJS.Timeout | null = null
  #isClosed = false
  #isInstalling = false
  #appliedFromMs = 0
  #spaceSeenMs = -Infinity
  #bytesAppended = 0
  #checkpoints = 0
  /** Why the files of the log take nothing. */
  #fault: Error | null = null

  static async open(options: EventLogOptions): Promise<EventLog> {
    const state = await StateStore.open(path.join(options.directory, 'meta', 'state'))
    try {
      const synced = read(state, syncedKey) as Synced | null
      const directory = path.join(options.directory, 'log')
      // A crash can leave a part of a snapshot, which the engine installs again.
      if (synced === null) await state.clear()
      else if (!areIndexesWhole(directory, synced)) await rebuildIndexes(directory, synced)
      return new EventLog(options, state)
    } catch (error) {
      await state.close()
      throw error
    }
  }

  private constructor(options: EventLogOptions, state: StateStore) {
    this.#options = options
    this.state = state
    this.#synced = (read(state, syncedKey) as Synced | null) ?? nothing
    this.#appliedIndex = this.#synced.index
    this.#lastTime = this.#synced.lastTime
    const { segments, tree } = openFiles(this.#directory, this.#synced)
    this.#segments = segments
    this.#tree = tree
    this.#filterIds()
  }

  get size(): number {
    return this.#tree.size
  }

  get lastTime(): string {
    return this.#lastTime
  }

  get end(): LogEnd {
    return this.#segments.end
  }

  /** What is durable here: so many records, up to this entry of the replicated log. */
  get durable(): { readonly size: number; readonly index: number } {
    return this.#synced
  }

  /** Why the disk takes nothing at the moment; null when it does. */
  get fault(): Error | null {
    return this.#fault ?? this.state.fault
  }

  /** @throws disk_full when the disk takes nothing. */
  requireSpace(): void {
    if (this.fault !== null) throw diskFull(this.fault)
  }

  /** @throws unavailable while a snapshot replaces the records and the state, and after `close`. */
  requireReadable(): void {
    if (!this.#isInstalling && !this.#isClosed) return
    const activity = this.#isClosed ? 'stopping' : 'receiving the log'
    throw new CratonError('unavailable', `this node is ${activity}; ask another one`)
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
    const isFounding = batch.some(({ payload }) => 'founding' in decodeCommand(payload))
    if (isFounding) {
      await this.state.clear()
      this.#closeFiles()
      this.#open(nothing)
      this.#synced = nothing
      this.#lastTime = nothing.lastTime
    }
    return this.#apply(batch)
  }

  #apply(batch: CommittedBatch): Applied {
    this.#appliedFromMs = performance.now()
    const outcomes = batch.map(({ index, payload }) => {
      if (index <= this.#appliedIndex) return undefined
      this.#appliedIndex = index
      const received = decodeCommand(payload)
      const command =
        'part' in received ? joinParts(received, this.state, this.#lastTime) : received
      return command === null ? undefined : applyCommand(command, this.state, this)
    })
    this.#write(spaceCheckMs)
    this.changed.notify()
    this.#scheduleFlush()
    return outcomes
  }

  durableIndex(): LogIndex {
    return this.#synced.index as LogIndex
  }

  append(head: string, stored: string, time: string, label: RecordLabel): string {
    this.labels.add(label)
    const hash = leafHashText(head)
    this.#tree.append(hash)
    this.#segments.append(head, stored)
    this.#bytesAppended += head.length + stored.length + 2
    this.#lastTime = time
    return hash
  }

  seal(segment: number): void {
    this.#segments.seal(segment)
  }

  read(from: number, count: number, bytesMax?: number): RawRecord[] {
    this.requireReadable()
    return this.#segments.read(from, count, bytesMax)
  }

  /** Where records stand, for who repairs them. */
  pageAt(position: number, wanted: number, bytesMax?: number): LogPage {
    return this.#segments.pageAt(position, wanted, bytesMax)
  }

  readRange(segment: number, start: number, end: number | null): Buffer {
    return this.#segments.readBytes(segment, start, end)
  }

  segmentPath(segment: number): string {
    return this.#segments.pathOf(segment)
  }

  /** The hash of a complete subtree. */
  hashAt(level: number, index: number): Buffer {
    return this.#tree.at(level, index)
  }

  root(size = this.size): Buffer {
    return rootHash(size, this.#tree.at)
  }

  readTile(level: number, first: number, count: number): Buffer {
    return this.#tree.readTile(level, first, count)
  }

  readSegment(segment: number, from: number, to: number): Iterable<Buffer> {
    return this.#segments.readSegment(segment, from, to)
  }

  /** Bytes of a sealed segment; 0 when there is none. */
  sealedBytes(segment: number): number {
    return segment < this.end.segment ? this.#segments.sealedBytes(segment) : 0
  }

  async *snapshot({ index }: Pick<SnapshotMoment, 'index'>): AsyncGenerator<Uint8Array> {
    // The entries up to there that are not this machine's own change nothing.
    this.#appliedIndex = index
    await this.flush()
    const head: SnapshotHead = {
      format: 1,
      end: this.#segments.end,
      segments: Array.from({ length: this.end.segment }, (_, segment) => this.sealedBytes(segment)),
      root: this.root().toString('base64'),
    }
    yield* writeSnapshot(head, this.state.batches())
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
    this.#synced = nothing
    await this.state.clear()
    this.#closeFiles()
    await completeSegments(this.#directory, head, this.#options.fetchSegment)
    await rebuildIndexes(this.#directory, head.end)
    this.#open(head.end)
    if (this.root().toString('base64') !== head.root) {
      throw new CratonError('log_damaged', 'the records of a member are not those of the snapshot')
    }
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

  /** Makes everything durable that was applied before the call. @throws disk_full. */
  async flush(): Promise<void> {
    while (this.#flushing !== null) await this.#flushing
    if (this.#isInstalling || this.#synced.index === this.#appliedIndex) return
    this.#flushing = this.#flush().finally(() => {
      this.#flushing = null
    })
    await this.#flushing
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
    await this.flush().catch((error: unknown) => {
      // What a full disk did not take is applied again from the replicated log.
      if (this.fault === null) throw error
    })
    this.synced.notify()
    this.changed.notify()
    this.#closeFiles()
    await this.state.close()
  }

  get #directory(): string {
    return path.join(this.#options.directory, 'log')
  }

  #closeFiles(): void {
    this.labels.clear()
    this.#segments.close()
    this.#tree.close()
  }

  #open(end: LogEnd): void {
    const { segments, tree } = openFiles(this.#directory, end)
    this.#segments = segments
    this.#tree = tree
  }

  /** Takes over what a snapshot brought. */
  async #resume(synced: Synced): Promise<void> {
    await this.state.flush(() => Promise.all([this.#segments.sync(), this.#tree.sync()]))
    this.#synced = synced
    this.#appliedIndex = synced.index
    this.#lastTime = synced.lastTime
    this.#isInstalling = false
    this.changed.notify()
    this.synced.notify()
  }

  async #flush(): Promise<void> {
    this.#write()
    if (this.#fault !== null) throw diskFull(this.#fault)
    const index = this.#appliedIndex
    const synced: Synced = { index, lastTime: this.#lastTime, ...this.#segments.end }
    this.state.put(syncedKey, JSON.stringify(synced))
    await this.state.flush(async () => {
      await Promise.all([this.#segments.sync(), this.#tree.sync()])
    })
    await this.#forgetIds(this.#synced.lastTime, synced.lastTime)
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
    try {
      if (this.#fault !== null || performance.now() - this.#spaceSeenMs >= spaceAgeMsMax) {
        requireFree(this.#directory, this.#options.freeBytesMin ?? freeBytesMin)
        this.#spaceSeenMs = performance.now()
      }
      this.#segments.write()
      this.#tree.write()
      const wasFull = this.#fault !== null
      this.#fault = null
      if (wasFull) this.changed.notify()
    } catch (error) {
      const fault = error as NodeJS.ErrnoException
      if (fault.code !== 'ENOSPC' && fault.code !== 'EDQUOT') throw error
      this.#fault = fault
    }
  }

  #scheduleFlush(): void {
    const { checkpointInterval } = this.#options
    const isDue =
      this.fault === null && this.#appliedIndex - this.#synced.index >= checkpointInterval
    if (this.#timer !== null && !isDue) return
    if (this.#timer !== null) clearTimeout(this.#timer)
    this.#timer = setTimeout(
      () => {
        this.#timer = null
        this.flush().catch(() => {
          this.#scheduleFlush()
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

const diskFull = ({ message }: Error): CratonError =>
  new CratonError(
    'disk_full',
    `the disk of this node takes no more events: ${message}; free some space`,
    { outcome: 'not-applied' },
  )

/** @throws ENOSPC */
function requireFree(directory: string, bytes: number): void {
  const { blocks, bavail, bsize } = statfsSync(directory)
  // Some file systems do not tell their size.
  if (blocks === 0 || bavail * bsize >= bytes) return
  const message = `less than ${bytes} bytes are free in ${directory}`
  throw Object.assign(new Error(message), { code: 'ENOSPC' })
}

/** Opens the files of a log. @throws log_damaged when records are missing. */
function openFiles(directory: string, end: LogEnd): { segments: Segments; tree: TreeFiles } {
  const segments = new Segments(directory, end)
  return { segments, tree: new TreeFiles(path.join(directory, treeDirectory), end.size) }
}
