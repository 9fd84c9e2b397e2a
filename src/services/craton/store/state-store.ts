import { existsSync } from 'node:fs'
import path from 'node:path'
import { ClassicLevel } from 'classic-level'
import { CratonError } from '../core/errors.js'
import type { Entry, State } from '../core/state.js'
import { keysBelow } from '../core/state.js'
import { Recent } from '../core/recent.js'
import { isDamage } from './damage.js'
import { KeyFilter } from './key-filter.js'
import type { Pace } from './leveldb/check.js'
import { checkClosed, checkOpen } from './leveldb/check.js'
import { Signal } from './signal.js'

const readsKept = 10_000
/** A pass gets one batch for each turn of the event loop. With small ones, a busy node appends faster than it can take a snapshot. */
const batchEntriesMax = 10_000
const batchBytesMax = 1024 * 1024
/** A pass that is not read for so long is ended for an erasure: a snapshot that fails may abandon it, and a client may stall. */
const passIdleMsMax = 60_000

/** The keys from `from` up to, but without, `to`. */
export interface KeyRange {
  readonly from: string
  readonly to: string
  readonly limit?: number
  readonly reverse?: boolean
}

/** The replicated state on disk, with what changed since it was last written there in memory. */
export class StateStore implements State {
  /** Notified when `damage` is set. */
  readonly damaged = new Signal()
  readonly #database: ClassicLevel
  /** null: removed. */
  #changed = new Map<string, string | null>()
  /** What is being written. */
  #writing = new Map<string, string | null>()
  /** What was read from the database, with the changes that were written since. */
  readonly #read = new Recent<string, string | null>(readsKept)
  /** See `filterAbsentKeys`. It has every key below `name` once it is complete. */
  #filter: { readonly name: string; readonly keys: KeyFilter; isComplete: boolean } | undefined
  /** The open passes, and when each was last read. */
  readonly #passes = new Set<{ readMs: number; close(): Promise<void> }>()
  readonly #passEnded = new Signal()
  #fault: Error | null = null
  #damage: CratonError | null = null
  #verifying: Promise<unknown> | null = null

  /** Verifies the files first, since LevelDB rewrites some when it opens them. @throws log_damaged; LEVEL_LOCKED as the cause. */
  static async open(directory: string): Promise<StateStore> {
    await requireUnlocked(directory)
    await checkClosed(directory)
    return StateStore.salvage(directory).catch((error: unknown) => {
      if (!isCorruption(error)) throw error
      const { message } = (error as Error).cause as Error
      throw new CratonError('log_damaged', `${directory} is damaged: ${message}`)
    })
  }

  /** Opens files that may be damaged, for what they still give. */
  static async salvage(directory: string): Promise<StateStore> {
    const database = new ClassicLevel(directory)
    await database.open()
    return new StateStore(database)
  }

  /** Whether another process has it open. */
  static isLocked(directory: string): Promise<boolean> {
    return requireUnlocked(directory).then(
      () => false,
      () => true,
    )
  }

  private constructor(database: ClassicLevel) {
    this.#database = database
  }

  get changedCount(): number {
    return this.#changed.size
  }

  /** Why the last change of the database failed; null when it did not. */
  get fault(): Error | null {
    return this.#fault
  }

  /** Set once a file is known to be damaged. */
  get damage(): CratonError | null {
    return this.#damage
  }

  /** Verifies the files while they are in use. @throws log_damaged. */
  async verify(pace?: Pace): Promise<void> {
    try {
      await checkOpen(this.#database.location, pace)
    } catch (error) {
      if (isDamage(error)) {
        this.#damage ??= error
        this.damaged.notify()
      }
      throw error
    }
  }

  /** Reports a value that contradicts the records, and has the files verified. @returns the error for the reader. */
  doubt(reason: string, fields: Readonly<Record<string, unknown>> = {}): CratonError {
    this.#verifying ??= this.verify()
      // `damage` has the result.
      .catch(() => undefined)
      .finally(() => (this.#verifying = null))
    const folder = path.join(...this.#database.location.split(path.sep).slice(-2))
    const message = `${folder} is damaged on this node: ${reason}. If that lasts, stop the node and delete that folder; it is built again`
    return new CratonError('log_damaged', message, fields)
  }

  get(key: string): string | undefined {
    const filter = this.#filter
    if (filter?.isComplete === true && isBelow(key, filter.name) && !filter.keys.mayHave(key))
      return undefined
    let known = this.#changed.get(key)
    if (known === undefined) known = this.#writing.get(key)
    if (known === undefined) known = this.#read.get(key)
    if (known !== undefined) return known ?? undefined
    const value = this.#load(key)
    if (value !== undefined) this.#read.set(key, value)
    return value
  }

  put(key: string, value: string): void {
    if (this.#filter !== undefined && isBelow(key, this.#filter.name)) this.#filter.keys.add(key)
    this.#changed.set(key, value)
  }

  remove(key: string): void {
    this.#changed.set(key, null)
  }

  /** Lets `get` answer from memory that a key below `name/` is absent. The store can be used while this reads the existing keys. A
   *  filter cannot forget, so call this again after many keys were removed. */
  async filterAbsentKeys(name: string): Promise<void> {
    const filter = { name, keys: new KeyFilter(), isComplete: false }
    this.#filter = filter
    for (const key of [...this.#writing.keys(), ...this.#changed.keys()])
      if (isBelow(key, name)) filter.keys.add(key)
    const { from, to } = keysBelow(name)
    // Each pass is short, because an erasure waits for the open ones.
    for (let next = from; this.#filter === filter && !filter.isComplete;) {
      const found: Entry[] = []
      for await (const batch of this.batches({ from: next, to, limit: batchEntriesMax }))
        found.push(...batch)
      for (const [key] of found) filter.keys.add(key)
      next = `${found.at(-1)?.[0]}\0`
      filter.isComplete = found.length < batchEntriesMax
    }
  }

  /** Writes and syncs all changes made before the call, at once or not at all, after `first` has ended well. One call at a
   *  time. After a failure everything is as if it had not been called. */
  async flush(first?: () => Promise<unknown>): Promise<void> {
    this.#writing = this.#changed
    this.#changed = new Map()
    try {
      await first?.()
      await this.#write(this.#writing)
    } catch (error) {
      this.#changed = new Map([...this.#writing, ...this.#changed])
      throw error
    } finally {
      this.#writing = new Map()
    }
  }

  /** Bounds the memory of a bulk load, which need not be atomic. */
  async flushIfLarge(): Promise<void> {
    if (this.#changed.size >= batchEntriesMax) await this.flush()
  }

  /** Removes a range of keys that nobody reads any more, and its bytes from the disk. */
  async purge({ from, to }: { readonly from: string; readonly to: string }): Promise<void> {
    await this.#change(() => this.#database.clear({ gte: from, lt: to }))
    await this.#database.compactRange(from, to)
  }

  /** Rewrites the files that hold a range, so that what was removed or overwritten in it is on the disk no longer. LevelDB merges a file
   *  only with newer ones that overlap it, hence the marks at both ends. It keeps the values and the files that a pass may still read.
   *  @throws log_damaged. */
  async compact(from: string, to: string): Promise<void> {
    // LevelDB would give the values of a damaged block a new, valid checksum.
    await this.verify()
    await this.#awaitOpenPasses()
    await this.#database.compactRange(from, to)
    const marks = [from, to]
    await this.#change(() =>
      this.#database.batch(marks.map((key) => ({ type: 'put', key, value: '' }))),
    )
    await this.#database.compactRange(from, to)
    await this.#change(() => this.#database.batch(marks.map((key) => ({ type: 'del', key }))))
    await this.#awaitOpenPasses()
    await this.deleteReplacedFiles()
  }

  /** One pass over some ranges, by default over everything. It shows what the last `flush` had written when the first batch was
   *  asked for, whatever is written later. */
  async *batches(...ranges: readonly KeyRange[]): AsyncGenerator<Entry[]> {
    const snapshot = this.#database.snapshot()
    const bounds = ranges.map(({ from, to, ...rest }) => ({ gte: from, lt: to, ...rest }))
    const iterators = (bounds.length > 0 ? bounds : [{}]).map((bound) =>
      this.#database.iterator({ highWaterMarkBytes: batchBytesMax, snapshot, ...bound }),
    )
    const pass = {
      readMs: performance.now(),
      close: async (): Promise<void> => {
        await Promise.all(iterators.map((iterator) => iterator.close()))
        await snapshot.close()
      },
    }
    this.#passes.add(pass)
    try {
      for (const iterator of iterators) {
        for (;;) {
          const batch = await iterator.nextv(batchEntriesMax).catch((error: unknown) => {
            throw this.#explain(error)
          })
          if (batch.length === 0) break
          pass.readMs = performance.now()
          yield batch
        }
      }
    } finally {
      await pass.close().finally(() => {
        this.#passes.delete(pass)
        this.#passEnded.notify()
      })
    }
  }

  /** LevelDB keeps the files that a compaction replaced during a pass of `batches` until its next compaction. This runs an empty one. */
  async deleteReplacedFiles(): Promise<void> {
    await this.#database.compactRange('', '')
  }

  async clear(): Promise<void> {
    this.#changed.clear()
    await this.#change(() => this.#database.clear())
  }

  close(): Promise<void> {
    return this.#database.close()
  }

  #load(key: string): string | undefined {
    try {
      return this.#database.getSync(key)
    } catch (error) {
      throw this.#explain(error)
    }
  }

  #explain(error: unknown): unknown {
    return isCorruption(error) ? this.doubt('a block cannot be read') : error
  }

  async #awaitOpenPasses(): Promise<void> {
    for (const pass of [...this.#passes]) {
      while (this.#passes.has(pass) && performance.now() - pass.readMs < passIdleMsMax)
        await this.#passEnded.next()
      await pass.close()
      this.#passes.delete(pass)
    }
  }

  async #write(changes: ReadonlyMap<string, string | null>): Promise<void> {
    const batch = this.#database.batch()
    for (const [key, value] of changes) {
      if (value === null) batch.del(key)
      else batch.put(key, value)
    }
    await this.#change(() => batch.write({ sync: true }), changes)
  }

  /** At a start LevelDB reads its log up to the first record that a full disk cut short, and what it took after that is forgotten. So a
   *  failed change is followed by a compaction, which begins another log.
   *  @param changes all that `work` writes, if that is known: the cache then stays valid. */
  async #change(
    work: () => Promise<void>,
    changes?: ReadonlyMap<string, string | null>,
  ): Promise<void> {
    try {
      if (this.#fault !== null) await this.#database.compactRange('', '')
      await work()
      this.#fault = null
    } catch (error) {
      const { cause } = error as Error
      this.#fault = cause instanceof Error ? cause : (error as Error)
      this.#read.clear()
      throw error
    }
    if (changes === undefined) this.#read.clear()
    else for (const [key, value] of changes) this.#read.replace(key, value)
  }
}

/** Only takes the lock: LevelDB does that before it finds that it may neither open nor create the database. */
async function requireUnlocked(directory: string): Promise<void> {
  if (!existsSync(directory)) return
  const probe = new ClassicLevel(directory, { createIfMissing: false, errorIfExists: true })
  await probe.open().catch((error: unknown) => {
    if (codesOf(error).includes('LEVEL_LOCKED')) throw error
  })
}

function codesOf(error: unknown): unknown[] {
  const { code, cause } = error as { code?: string; cause?: { code?: string } }
  return [code, cause?.code]
}

const isCorruption = (error: unknown): boolean => codesOf(error).includes('LEVEL_CORRUPTION')

const isBelow = (key: string, name: string): boolean =>
  key.charAt(name.length) === '/' && key.startsWith(name)
