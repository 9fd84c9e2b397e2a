import path from 'node:path'
import { setImmediate } from 'node:timers/promises'
import { CratonError } from '../core/errors.js'
import type { Entry, State } from '../core/state.js'
import { keysBelow } from '../core/state.js'
import { Recent } from '../core/recent.js'
import { KeyFilter } from './key-filter.js'
import type { KeyRange, Pace, Scan } from './leveldb/database.js'
import { Database, requireUnlocked } from './leveldb/database.js'
import { Signal } from './signal.js'

const readsKept = 10_000
/** A pass gets one batch for each turn of the event loop. With small ones, a busy node appends faster than it can take a snapshot. */
const batchEntriesMax = 10_000
const batchBytesMax = 1024 * 1024
/** A pass that is not read for so long is ended for an erasure: a snapshot that fails may abandon it, and a client may stall. */
const passIdleMsMax = 60_000

/** The replicated state on disk, with what changed since it was last written there in memory. */
export class StateStore implements State {
  readonly #database: Database
  /** null: removed. */
  #changed = new Map<string, string | null>()
  /** What is being written. */
  #writing = new Map<string, string | null>()
  /** What was read from the database, with the changes that were written since. */
  readonly #read = new Recent<string, string | null>(readsKept)
  /** See `filterAbsentKeys`. It has every key below `name` once it is complete. */
  #filter: { readonly name: string; readonly keys: KeyFilter; isComplete: boolean } | undefined
  /** The open passes, and when each was last read. */
  readonly #passes = new Set<{ readMs: number; close(): void }>()
  readonly #passEnded = new Signal()
  #verifying: Promise<unknown> | null = null

  /** @throws log_damaged; LEVEL_LOCKED as the cause. */
  static async open(directory: string): Promise<StateStore> {
    return new StateStore(await Database.open(directory))
  }

  /** Whether another process has it open. */
  static isLocked(directory: string): Promise<boolean> {
    return requireUnlocked(directory).then(
      () => false,
      () => true,
    )
  }

  private constructor(database: Database) {
    this.#database = database
  }

  get changedCount(): number {
    return this.#changed.size
  }

  /** See `Database.hasFailed`. */
  get hasFailed(): boolean {
    return this.#database.hasFailed
  }

  /** Set once a file is known to be damaged. */
  get damage(): CratonError | null {
    return this.#database.damage
  }

  /** Notified when `damage` is set. */
  get damaged(): Signal {
    return this.#database.damaged
  }

  /** Verifies the files while they are in use. @throws log_damaged. */
  verify(pace?: Pace): Promise<void> {
    return this.#database.verify(pace)
  }

  /** Reports a value that contradicts the records, and has the files verified. @returns the error for the reader. */
  doubt(reason: string, fields: Readonly<Record<string, unknown>> = {}): CratonError {
    this.#verifying ??= this.verify()
      // `damage` has the result.
      .catch(() => undefined)
      .finally(() => (this.#verifying = null))
    const folder = path.join(...this.#database.directory.split(path.sep).slice(-2))
    const message = `${folder} is damaged on this node: ${reason}. If that lasts, stop the node and delete that folder; it is built again`
    return new CratonError('log_damaged', message, fields)
  }

  /** @throws log_damaged. */
  get(key: string): string | undefined {
    const filter = this.#filter
    if (filter?.isComplete === true && isBelow(key, filter.name) && !filter.keys.mayHave(key))
      return undefined
    let known = this.#changed.get(key)
    if (known === undefined) known = this.#writing.get(key)
    if (known === undefined) known = this.#read.get(key)
    if (known !== undefined) return known ?? undefined
    const value = this.#database.get(key)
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
   *  time. After a failure the changes can still be read. */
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
    await this.#removeAll({ from, to })
    await this.#database.compact(from, to)
  }

  /** Rewrites the files that hold a range, so that what was removed or overwritten in it is on the disk no longer. LevelDB merges a file
   *  only with newer ones that overlap it, hence the marks at both ends. An open pass keeps the replaced files open.
   *  @throws log_damaged. */
  async compact(from: string, to: string): Promise<void> {
    const marks = [from, to]
    await this.#database.compact(from, to)
    await this.#write(new Map(marks.map((key) => [key, ''])))
    await this.#database.compact(from, to)
    await this.#write(new Map(marks.map((key) => [key, null])))
    await this.#awaitOpenPasses()
  }

  /** One pass over some ranges, by default over everything. It shows what the last `flush` had written when the first batch was
   *  asked for, whatever is written later. @throws log_damaged. */
  batches(...ranges: readonly KeyRange[]): AsyncGenerator<Entry[]> {
    return this.batchesUntil(undefined, ranges)
  }

  /** Like `batches`, for a reader that may stop without ending the iteration. The signal then ends the pass, which an erasure
   *  would otherwise wait for. */
  async *batchesUntil(
    signal: AbortSignal | undefined,
    ranges: readonly KeyRange[] = [],
  ): AsyncGenerator<Entry[]> {
    signal?.throwIfAborted()
    const scan = this.#database.scan(ranges)
    const pass = {
      readMs: performance.now(),
      close: (): void => {
        if (!this.#passes.delete(pass)) return
        signal?.removeEventListener('abort', pass.close)
        scan.close()
        this.#passEnded.notify()
      },
    }
    this.#passes.add(pass)
    signal?.addEventListener('abort', pass.close)
    try {
      for (const { entries, isLast } of inBatches(scan.entries)) {
        pass.readMs = performance.now()
        if (entries.length > 0) yield entries
        if (isLast) return
        await setImmediate()
        signal?.throwIfAborted()
        if (!this.#passes.has(pass))
          throw new CratonError('unavailable', 'an erasure or a stop has ended a read of the state')
      }
    } finally {
      pass.close()
    }
  }

  async clear(): Promise<void> {
    this.#changed.clear()
    await this.#removeAll()
  }

  async close(): Promise<void> {
    try {
      await this.#database.close()
    } finally {
      for (const pass of this.#passes) pass.close()
    }
  }

  async #awaitOpenPasses(): Promise<void> {
    for (const pass of [...this.#passes]) {
      while (this.#passes.has(pass) && performance.now() - pass.readMs < passIdleMsMax)
        await this.#passEnded.next()
      pass.close()
    }
  }

  async #removeAll(...ranges: readonly KeyRange[]): Promise<void> {
    for await (const batch of this.batches(...ranges))
      await this.#write(new Map(batch.map(([key]) => [key, null])))
  }

  async #write(changes: ReadonlyMap<string, string | null>): Promise<void> {
    await this.#database.write(changes)
    for (const [key, value] of changes) this.#read.replace(key, value)
  }
}

/** Removed keys count too, since passing over them takes as long. A batch may therefore be empty. */
function* inBatches(all: Scan['entries']): Generator<{ entries: Entry[]; isLast: boolean }> {
  let entries: Entry[] = []
  let count = 0
  let bytes = 0
  for (const entry of all) {
    count += 1
    if (entry !== null) {
      entries.push(entry)
      bytes += entry[0].length + entry[1].length
    }
    if (count < batchEntriesMax && bytes < batchBytesMax) continue
    yield { entries, isLast: false }
    entries = []
    count = 0
    bytes = 0
  }
  yield { entries, isLast: true }
}

const isBelow = (key: string, name: string): boolean =>
  key.charAt(name.length) === '/' && key.startsWith(name)
