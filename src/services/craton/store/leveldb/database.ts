/** A LevelDB database whose reads are verified. classic-level checks no checksum, neither in a lookup nor in a compaction, which gives
 *  damaged values a new, valid checksum. So LevelDB only writes and compacts here:
 *
 *  - A read is answered from the recent writes in memory and from a set of open tables, whose blocks are verified as they are read.
 *  - That set is brought up to date before each write. The tables that a compaction has replaced are still open then. They are verified
 *    before its output is used, and damage that was there during the compaction is still there.
 *  - Damage is recorded in the directory, so that a restart does not accept the output either. */
import { existsSync, readdirSync } from 'node:fs'
import { ClassicLevel } from 'classic-level'
import { CratonError } from '../../core/errors.js'
import type { Entry } from '../../core/state.js'
import { isDamage } from '../damage.js'
import { diskError } from '../disk-errors.js'
import { Signal } from '../signal.js'
import { Turns } from '../turns.js'
import { decodeKey, encodeKey } from './block.js'
import { checkClosed, damagedFile, logNumberOf, markDamaged } from './check.js'
import { mergeVersions } from './merge.js'
import { RecentWrites } from './recent-writes.js'
import type { ByteRange, TableFile, Version } from './table-file.js'
import { BlockCache } from './table-file.js'
import { TableSet } from './table-set.js'

/** The keys from `from` up to, but without, `to`. */
export interface KeyRange {
  readonly from: string
  readonly to: string
  readonly limit?: number
  readonly reverse?: boolean
}

/** Called with the size of each file that was verified; the next one waits for it. */
export type Pace = (bytes: number) => Promise<void>

/** The entries of some ranges at one moment. */
export interface Scan {
  /** Null stands for a removed key, so that a reader can pause among millions of them. Must not be read after `close`.
   *  @throws log_damaged. */
  readonly entries: Iterable<Entry | null>
  close(): void
}

type LimitedRange = ByteRange & { readonly limit: number }

/** No key begins with the byte 255, which is not UTF-8. */
const allKeys: LimitedRange = { from: '', to: '\xff', isBackward: false, limit: Infinity }

const encodeRange = ({ from, to, limit = Infinity, reverse = false }: KeyRange): LimitedRange => ({
  from: encodeKey(from),
  to: encodeKey(to),
  isBackward: reverse,
  limit,
})

export class Database {
  /** Notified when `damage` is set. */
  readonly damaged = new Signal()
  readonly #level: ClassicLevel
  readonly #cache = new BlockCache()
  readonly #recent = new RecentWrites()
  /** Tables are listed between writes, so that none has a write that `#recent` has yet to get. */
  readonly #turns = new Turns()
  #tables = new TableSet()
  /** After a failed write or sync, LevelDB's log may have a gap, behind which it would lose later writes. */
  #writeError: Error | null = null
  #damage: CratonError | null = null
  #isClosed = false

  /** Verifies the files first, since LevelDB rewrites some when it opens them. @throws log_damaged; LEVEL_LOCKED as the cause. */
  static async open(directory: string): Promise<Database> {
    await requireUnlocked(directory)
    await checkClosed(directory)
    const level = new ClassicLevel(directory)
    try {
      // This also turns the write-ahead logs into tables.
      await level.open()
      const database = new Database(level)
      await database.#refresh()
      return database
    } catch (error) {
      await level.close()
      throw isCorruption(error) ? damagedFile(directory) : asDiskError(error)
    }
  }

  private constructor(level: ClassicLevel) {
    this.#level = level
  }

  get directory(): string {
    return this.#level.location
  }

  /** Whether a write has failed. All later ones fail too, until the database is opened again. */
  get hasFailed(): boolean {
    return this.#writeError !== null
  }

  /** Set once a file is known to be damaged. Writes fail from then on. */
  get damage(): CratonError | null {
    return this.#damage
  }

  /** @throws log_damaged. */
  get(key: string): string | undefined {
    this.#requireOpen()
    const stored = encodeKey(key)
    const recent = this.#recent.get(stored)
    if (recent !== undefined) return recent ?? undefined
    try {
      return this.#tables.get(stored)
    } catch (error) {
      throw this.#note(error)
    }
  }

  /** @param ranges all keys if there are none. */
  scan(ranges: readonly KeyRange[]): Scan {
    this.#requireOpen()
    const tables = this.#tables.copy()
    const parts = (ranges.length > 0 ? ranges.map(encodeRange) : [allKeys]).map((range) => {
      const { limit } = range
      const sources = [this.#recent.scan(range, limit), ...tables.scan(range)]
      return { versions: mergeVersions(sources, range), limit }
    })
    return {
      entries: this.#entriesOf(parts),
      close: () => {
        tables.release()
      },
    }
  }

  /** Writes and syncs all changes, or none. @param changes null removes a key. @throws log_damaged. */
  write(changes: ReadonlyMap<string, string | null>): Promise<void> {
    return this.#turns.take(async () => {
      await this.#refresh()
      if (this.#writeError !== null) throw this.#writeError
      try {
        await this.#writeBatch(changes)
      } catch (error) {
        // A compaction has met a block that it cannot decode, and LevelDB refuses all writes from then on.
        if (isCorruption(error)) throw this.#note(damagedFile(this.directory))
        this.#writeError = asDiskError(error)
        throw this.#writeError
      }
      this.#recent.add(Array.from(changes, ([key, value]) => [encodeKey(key), value]))
    })
  }

  /** Has LevelDB merge the files that hold a range. @throws log_damaged. */
  async compact(from: string, to: string): Promise<void> {
    await this.#turns.take(() => this.#refresh())
    await this.#level.compactRange(from, to)
    await this.#turns.take(() => this.#refresh())
  }

  /** Verifies all tables, also the blocks that nobody reads. @throws log_damaged. */
  async verify(pace?: Pace): Promise<void> {
    await this.#turns.take(() => this.#refresh())
    for (const table of this.#tables.tables) {
      this.#requireOpen()
      // A table that was replaced in the meantime has been verified for that.
      if (!table.isOpen) continue
      await table.verify().catch((error: unknown) => {
        throw this.#note(error)
      })
      await pace?.(table.bytes)
    }
  }

  close(): Promise<void> {
    return this.#turns.take(async () => {
      if (this.#isClosed) return
      this.#isClosed = true
      await this.#level.close()
      try {
        await verifyAll(this.#tables.tables.filter(({ file }) => !existsSync(file)))
      } catch (error) {
        // The next `open` reports it.
        if (!isDamage(this.#note(error))) throw error
      } finally {
        this.#tables.release()
      }
    })
  }

  *#entriesOf(
    parts: readonly { versions: Iterable<Version>; limit: number }[],
  ): Generator<Entry | null> {
    try {
      for (const { versions, limit } of parts) {
        let count = 0
        for (const [key, value] of limit > 0 ? versions : []) {
          yield value === null ? null : [decodeKey(key), value]
          if (value !== null) count += 1
          if (count === limit) break
        }
      }
    } catch (error) {
      throw this.#note(error)
    }
  }

  async #writeBatch(changes: ReadonlyMap<string, string | null>): Promise<void> {
    const batch = this.#level.batch()
    for (const [key, value] of changes) {
      if (value === null) batch.del(key)
      else batch.put(key, value)
    }
    await batch.write({ sync: true })
  }

  /** Takes over LevelDB's current tables. No write may be under way. */
  async #refresh(): Promise<void> {
    this.#requireOpen()
    if (this.#damage !== null) throw this.#damage
    // The logs are listed first: the writes of one that is gone by now are in the tables that are listed next.
    const logs = readdirSync(this.directory).flatMap((name) => logNumberOf(name) ?? [])
    const next = this.#openTables()
    const kept = new Set(next.tables)
    const replaced = this.#tables.tables.filter((table) => !kept.has(table))
    await verifyAll(replaced).catch((error: unknown) => {
      next.release()
      throw this.#note(error)
    })
    this.#tables.release()
    this.#tables = next
    this.#recent.keepOnly(logs)
    // Erased keys must not stay in memory.
    if (replaced.length > 0) this.#cache.data.clear()
  }

  #openTables(): TableSet {
    const list = (): string => this.#level.getProperty('leveldb.sstables')
    for (;;) {
      const listing = list()
      try {
        return this.#tables.successor(this.directory, listing, this.#cache)
      } catch (error) {
        const { code, path: file = '' } = error as NodeJS.ErrnoException
        if (code !== 'ENOENT') throw this.#note(error)
        // Otherwise a compaction has just deleted the file.
        if (list() === listing) throw this.#note(damagedFile(file))
      }
    }
  }

  #requireOpen(): void {
    if (this.#isClosed) throw new CratonError('unavailable', `${this.directory} is closed`)
  }

  /** Records the first damage. @returns the error. */
  #note(error: unknown): unknown {
    if (!isDamage(error) || this.#damage !== null) return error
    this.#damage = error
    markDamaged(this.directory)
    this.damaged.notify()
    return error
  }
}

async function verifyAll(tables: readonly TableFile[]): Promise<void> {
  for (const table of tables) await table.verify()
}

/** Only takes the lock: LevelDB does that before it finds that it may neither open nor create the database.
 *  @throws LEVEL_LOCKED as the cause. */
export async function requireUnlocked(directory: string): Promise<void> {
  if (!existsSync(directory)) return
  const probe = new ClassicLevel(directory, { createIfMissing: false, errorIfExists: true })
  await probe.open().catch((error: unknown) => {
    if (codesOf(error).includes('LEVEL_LOCKED')) throw error
  })
}

const isCorruption = (error: unknown): boolean => codesOf(error).includes('LEVEL_CORRUPTION')

/** LevelDB gives only the text of a system error. */
function asDiskError(thrown: unknown): Error {
  const error = thrown as Error
  if (!codesOf(error).includes('LEVEL_IO_ERROR')) return error
  const { message } = error.cause instanceof Error ? error.cause : error
  const code = /No space left|quota exceeded/i.test(message) ? 'ENOSPC' : 'EIO'
  return diskError(code, 'write', message, { cause: error })
}

function codesOf(error: unknown): unknown[] {
  const { code, cause } = error as { code?: string; cause?: { code?: string } }
  return [code, cause?.code]
}
