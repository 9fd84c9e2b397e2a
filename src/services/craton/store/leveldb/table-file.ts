import { closeSync, fstatSync, openSync, read, readSync } from 'node:fs'
import { promisify } from 'node:util'
import { Recent } from '../../core/recent.js'
import type { BlockEntry, BlockHandle, ByteKey } from './block.js'
import { Block } from './block.js'
import { mayContain } from './bloom.js'
import { damagedFile } from './check.js'
import { footerBytes, isTableIntact, readFooter, trailerBytes, unpackBlock } from './table.js'

/** The value is null for a removal. */
export type Version = readonly [key: ByteKey, value: string | null]

/** The keys from `from` up to, but without, `to`. */
export interface ByteRange {
  readonly from: ByteKey
  readonly to: ByteKey
  readonly isBackward: boolean
}

/** What leads from a key to its data block. */
interface Directory {
  readonly index: Block
  readonly filters: Buffer | null
}

/** The verified blocks that the tables of a database keep in memory. The bounds are about those of LevelDB's own caches. */
export class BlockCache {
  readonly directories = new Recent<TableFile, Directory>(500)
  readonly data = new Recent<string, Block>(1000)
}

/** An open table, which verifies each block that it reads. It stays readable after LevelDB has deleted its file. Every read throws
 *  log_damaged if it meets a damaged block. */
export class TableFile {
  readonly file: string
  readonly bytes: number
  readonly smallest: ByteKey
  readonly largest: ByteKey
  readonly #descriptor: number
  readonly #cache: BlockCache
  #userCount = 1

  /** The caller is its first user. @throws ENOENT, log_damaged. */
  constructor(file: string, cache: BlockCache) {
    this.file = file
    this.#cache = cache
    this.#descriptor = openSync(file, 'r')
    try {
      this.bytes = fstatSync(this.#descriptor).size
      const { index } = this.#directory()
      const blockAt = (entry?: BlockEntry): Block =>
        this.#block(index.handleOf(entry as BlockEntry))
      this.smallest = (blockAt(index.first).first as BlockEntry).key
      this.largest = (blockAt(index.last).last as BlockEntry).key
    } catch (error) {
      this.release()
      throw error
    }
  }

  get isOpen(): boolean {
    return this.#userCount > 0
  }

  /** Adds a user, who must call `release`. */
  retain(): this {
    this.#userCount += 1
    return this
  }

  release(): void {
    this.#userCount -= 1
    if (this.#userCount > 0) return
    this.#cache.directories.delete(this)
    closeSync(this.#descriptor)
  }

  /** @returns null if the table records the key's removal; undefined if it does not have the key. */
  get(key: ByteKey): string | null | undefined {
    const { index, filters } = this.#directory()
    const place = index.seek(key)
    if (place === undefined) return undefined
    const handle = index.handleOf(place)
    if (filters !== null && !mayContain(filters, handle.offset, key)) return undefined
    const { data } = this.#cache
    const name = `${this.file}/${handle.offset}`
    const block = data.get(name) ?? data.set(name, this.#block(handle))
    const entry = block.seek(key)
    return entry?.key === key ? block.textOf(entry) : undefined
  }

  /** Every version of each key. Going forward the newest comes first, and going backward last. */
  *scan({ from, to, isBackward }: ByteRange): Generator<Version> {
    const { index } = this.#directory()
    for (const place of isBackward ? placesBelow(index, to) : index.forward(from)) {
      const block = this.#block(index.handleOf(place))
      for (const entry of isBackward ? block.backward(to) : block.forward(from)) {
        if (entry.key < from || entry.key >= to) return
        yield [entry.key, block.textOf(entry)]
      }
    }
  }

  /** Reads the whole file. @throws log_damaged. */
  async verify(): Promise<void> {
    const table = Buffer.alloc(this.bytes)
    this.retain()
    try {
      await promisify(read)(this.#descriptor, table, 0, table.length, 0)
    } catch (error) {
      throw this.#explain(error)
    } finally {
      this.release()
    }
    if (!isTableIntact(table)) throw damagedFile(this.file)
  }

  #directory(): Directory {
    const { directories } = this.#cache
    return directories.get(this) ?? directories.set(this, this.#loadDirectory())
  }

  #loadDirectory(): Directory {
    const { meta, index } = this.#read(this.bytes - footerBytes, footerBytes, readFooter)
    const list = this.#block(meta)
    const { first } = list
    const filters = first === undefined ? null : this.#contents(list.handleOf(first))
    return { index: this.#block(index), filters }
  }

  #block(handle: BlockHandle): Block {
    return new Block(this.#contents(handle))
  }

  #contents({ offset, bytes }: BlockHandle): Buffer {
    return this.#read(offset, bytes + trailerBytes, unpackBlock)
  }

  #read<Value>(offset: number, bytes: number, decode: (stored: Buffer) => Value): Value {
    try {
      if (offset < 0 || offset + bytes > this.bytes) throw new RangeError('outside the file')
      const stored = Buffer.allocUnsafe(bytes)
      if (readSync(this.#descriptor, stored, 0, bytes, offset) < bytes)
        throw new RangeError('the file ends too early')
      return decode(stored)
    } catch (error) {
      throw this.#explain(error)
    }
  }

  #explain(error: unknown): unknown {
    const isDamage = error instanceof RangeError || (error as NodeJS.ErrnoException).code === 'EIO'
    return isDamage ? damagedFile(this.file) : error
  }
}

/** The entries of an index for the blocks that may have keys below a key, last first. An entry's key is an upper bound of its block. */
function* placesBelow(index: Block, key: ByteKey): Generator<BlockEntry> {
  const straddling = index.seek(key)
  if (straddling !== undefined) yield straddling
  yield* index.backward(key)
}
