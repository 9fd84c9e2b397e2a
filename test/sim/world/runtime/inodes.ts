/** Files and directories: what programs see, and what a power failure may leave of it. */
import type { World } from './world.js'

export type Inode = File | Directory

const sectorBytes = 512
const blockBytes = 4_096

let inodeCount = 0

export class Directory {
  readonly number = ++inodeCount
  readonly entries = new Map<string, Inode>()
  /** The entries that have reached the disk. */
  readonly durableEntries = new Map<string, Inode>()

  static of(entries: Iterable<readonly [string, Inode]>): Directory {
    const directory = new Directory()
    for (const [name, inode] of entries) {
      directory.entries.set(name, inode)
      directory.durableEntries.set(name, inode)
    }
    return directory
  }

  get usedBytes(): number {
    let sum = blockBytes
    for (const inode of this.entries.values()) sum += inode.usedBytes
    return sum
  }

  /** A durable copy of everything that programs see in it. */
  copy(): Directory {
    return Directory.of([...this.entries].map(([name, inode]) => [name, inode.copy()]))
  }

  /** What is left of it when the power fails. */
  afterCrash(world: World): Directory {
    const entries = [...this.durableEntries]
    return Directory.of(entries.map(([name, inode]) => [name, inode.afterCrash(world)]))
  }
}

/** A write since the last sync, and the bytes that it replaced. */
interface UnsyncedWrite {
  readonly offset: number
  readonly byteCount: number
  /** Zeros at their end may be left out. */
  readonly replaced: Buffer
}

export class File {
  readonly number = ++inodeCount
  /** Whether a torn write spares the bytes before it in its sector, as SQLite assumes. */
  hasPowersafeOverwrite = false
  /** Zero after `#size`. It may be shorter: the zeros at the end of a preallocated file take no memory. */
  #buffer: Buffer
  #size: number
  #durableSize: number
  #unsynced: UnsyncedWrite[] = []
  /** What the disk has in the sectors that a failed sync has dropped, by their offset. */
  readonly #dropped = new Map<number, Buffer>()
  /** The numbers of the blocks that were punched, and not written or allocated since. */
  #holes = new Set<number>()

  /** @param bytes its durable content, which it takes over. */
  constructor(bytes: Buffer = Buffer.alloc(0)) {
    this.#buffer = bytes
    this.#size = this.#durableSize = bytes.length
  }

  get size(): number {
    return this.#size
  }

  get usedBytes(): number {
    return spaceFor(this.#size) - blockBytes * this.#holes.size
  }

  /** Zeroes a range, and frees the blocks that lie wholly in it. The size stays. */
  punchHole(offset: number, byteCount: number): void {
    const end = Math.min(offset + byteCount, this.#size)
    if (end <= offset) return
    this.#remember(offset, end - offset)
    this.#buffer.subarray(offset, end).fill(0)
    for (let block = Math.ceil(offset / blockBytes); (block + 1) * blockBytes <= end; block++)
      this.#holes.add(block)
  }

  /** The space that `allocate` takes. */
  holeBytesIn(start: number, end: number): number {
    return blockBytes * this.#holesIn(start, end).length
  }

  /** Gives space to the holes in a range. */
  allocate(start: number, end: number): void {
    for (const block of this.#holesIn(start, end)) this.#holes.delete(block)
  }

  /** A copy of at most `byteCount` bytes. */
  read(offset = 0, byteCount = Infinity): Buffer {
    const [stored, length] = this.view(offset, byteCount)
    return Buffer.concat([stored], length)
  }

  /** The same without a copy: its first bytes, which are valid until the next change, and its length. The rest is zero. */
  view(offset: number, byteCount: number): [Buffer, number] {
    const end = Math.min(this.#size, offset + byteCount)
    return [this.#buffer.subarray(offset, end), Math.max(0, end - offset)]
  }

  write(offset: number, bytes: Uint8Array): void {
    this.#remember(offset, bytes.length)
    const end = offset + bytes.length
    this.allocate(offset, end)
    const { length } = this.#buffer
    this.#size = Math.max(this.#size, end)
    if (end <= length) {
      this.#buffer.set(bytes, offset)
    } else if (isZero(bytes)) {
      this.#buffer.subarray(offset).fill(0)
    } else {
      this.#buffer = Buffer.concat([this.#buffer], Math.max(end, 2 * length))
      this.#buffer.set(bytes, offset)
    }
  }

  resize(size: number): void {
    if (size < this.#size) {
      this.#remember(size, this.#size - size)
      this.#buffer.subarray(size).fill(0)
      this.allocate(size, Infinity)
    }
    this.#size = size
  }

  sync(): void {
    this.#durableSize = this.#size
    this.#unsynced = []
  }

  /** Linux marks the pages clean: programs still read them, and no sync stores them until they are written again. */
  failSync(): void {
    const durable = this.#durableBytes()
    for (const start of this.#unsyncedSectors())
      this.#dropped.set(start, Buffer.from(durable.subarray(start, start + sectorBytes)))
    this.#unsynced = []
  }

  copy(): File {
    const copy = new File(this.read(0, this.#buffer.length))
    copy.#size = copy.#durableSize = this.#size
    copy.#holes = new Set(this.#holes)
    return copy
  }

  /** Each unsynced sector is new, old, zero or garbage, and the size is the old or the new one. */
  afterCrash(world: World): File {
    const bytes = this.#durableBytes()
    const { length } = bytes
    const written = Buffer.concat([this.#buffer], length)
    // Half of the files get all of their writes or none.
    const style = world.between(0, 4)
    for (const start of this.#unsyncedSectors()) {
      const end = Math.min(start + sectorBytes, bytes.length)
      const fate = style < 1 ? 0 : style < 2 ? 4 : world.between(0, 8)
      if (fate < 4) written.copy(bytes, start, start, end)
      else if (fate >= 7) bytes.set(world.randomBytes(end - start), start)
      else if (fate >= 6) bytes.fill(0, start, end)
    }
    if (this.hasPowersafeOverwrite) {
      const intactBytes = this.#unsynced.reduce((min, { offset }) => Math.min(min, offset), length)
      written.copy(bytes, 0, 0, intactBytes)
      this.#restoreDropped(bytes)
    }
    const size = world.between(0, 1) < 0.5 ? this.#durableSize : this.#size
    const left = new File(bytes.subarray(0, size))
    // A hole that was not synced may have its old bytes again.
    const isEmpty = (block: number): boolean =>
      isZero(bytes.subarray(block * blockBytes, (block + 1) * blockBytes))
    left.#holes = new Set([...this.#holes].filter(isEmpty))
    left.allocate(size, Infinity)
    return left
  }

  #holesIn(start: number, end: number): number[] {
    return [...this.#holes].filter(
      (block) => (block + 1) * blockBytes > start && block * blockBytes < end,
    )
  }

  #durableBytes(): Buffer {
    const ends = this.#unsynced.map(({ offset, byteCount }) => offset + byteCount)
    const length = ends.reduce((a, b) => Math.max(a, b), Math.max(this.#size, this.#durableSize))
    const bytes = Buffer.concat([this.#buffer], length)
    for (const { offset, byteCount, replaced } of this.#unsynced.toReversed()) {
      bytes.fill(0, offset, offset + byteCount).set(replaced, offset)
    }
    this.#restoreDropped(bytes)
    return bytes.fill(0, this.#durableSize)
  }

  #restoreDropped(bytes: Buffer): void {
    for (const [start, stored] of this.#dropped) if (start < bytes.length) stored.copy(bytes, start)
  }

  #remember(offset: number, byteCount: number): void {
    for (const [start, stored] of this.#dropped) {
      if (start >= offset + byteCount || start + sectorBytes <= offset) continue
      this.#dropped.delete(start)
      this.#unsynced.unshift({ offset: start, byteCount: stored.length, replaced: stored })
    }
    const [stored] = this.view(offset, byteCount)
    const replaced = offset < this.#durableSize ? Buffer.from(stored) : noBytes
    this.#unsynced.push({ offset, byteCount, replaced })
  }

  #unsyncedSectors(): Set<number> {
    const starts = new Set<number>()
    for (const { offset, byteCount } of this.#unsynced) {
      const end = offset + byteCount
      for (let at = offset - (offset % sectorBytes); at < end; at += sectorBytes) starts.add(at)
    }
    return starts
  }
}

const noBytes = Buffer.alloc(0)

/** If the first byte is zero and each equals the next, all are. */
const isZero = (bytes: Uint8Array): boolean =>
  (bytes[0] ?? 0) === 0 && Buffer.compare(bytes.subarray(1), bytes.subarray(0, -1)) === 0

/** The space that a file of this size takes. */
export const spaceFor = (size: number): number => Math.ceil(size / blockBytes) * blockBytes
