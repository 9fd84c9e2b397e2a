/** A batch and its results as buffers and offsets, so that clustor's own machines need no object per entry. Both are reused from one
 *  batch to the next. */
import { allocateBytes, placeBytes, placeRange, viewOf } from '../base/bytes.js'
import { asIndex, asTerm } from '../base/ids.js'
import type { LogIndex } from '../base/ids.js'
import { readUint32, writeUint32 } from '../base/integers.js'
import { copyBytes } from '../base/values.js'
import { allocateKept, keepBytes } from './kept-bytes.js'
import type { Results } from './sessions.js'
import type { CommittedEntry } from './state-machine.js'

const noBytes = Buffer.alloc(0)
/** A longer result is not copied into the buffer. */
const inlineBytesMax = 1024
/** A larger buffer is not reused. */
const reusedBytesMax = 1024 * 1024

/** The committed proposals that a machine runs. The payload of the nth is `bytes[ranges[2n], ranges[2n + 1])`. */
export class PackedEntries {
  bytes: Uint8Array = noBytes
  count = 0
  ranges = new Uint32Array(0)
  indexes = new Float64Array(0)
  #terms = new Float64Array(0)

  /** Empties it, with room for `countMax` entries. */
  reset(bytes: Uint8Array = noBytes, countMax = 0): void {
    this.bytes = bytes
    this.count = 0
    if (countMax <= this.indexes.length) return
    this.ranges = new Uint32Array(4 * countMax)
    this.indexes = new Float64Array(2 * countMax)
    this.#terms = new Float64Array(2 * countMax)
  }

  add(index: number, term: number, start: number, end: number): void {
    const position = this.count++
    this.indexes[position] = index
    this.#terms[position] = term
    this.ranges[2 * position] = start
    this.ranges[2 * position + 1] = end
  }

  /** Null outside the batch. */
  indexAt(position: number): LogIndex | null {
    return position >= 0 && position < this.count ? asIndex(this.indexes[position] ?? 0) : null
  }

  at(position: number): CommittedEntry {
    const { bytes, ranges } = this
    return {
      index: asIndex(this.indexes[position] ?? 0),
      term: asTerm(this.#terms[position] ?? 0),
      payload: viewOf(bytes, ranges[2 * position] ?? 0, ranges[2 * position + 1] ?? 0),
    }
  }
}

/** The results of a batch, back to back. The nth is `bytes[ends[n], ends[n + 1])`, unless it is long. */
export class PackedResults implements Results {
  bytes: Buffer = noBytes
  ends = new Float64Array(1)
  count = 0
  #long: Map<number, Uint8Array> | null = null

  /** Empties it, with room in `ends` for `countMax` results. */
  reset(countMax = 0): void {
    this.count = 0
    this.#long = null
    if (this.bytes.length > reusedBytesMax) this.bytes = noBytes
    if (countMax >= this.ends.length) this.ends = new Float64Array(2 * countMax + 1)
  }

  /** Where a result begins in `bytes`, and the one before it ends. */
  startOf(position: number): number {
    return (this.ends[position] ?? 0) | 0
  }

  /** Keeps the first `count` results. */
  truncate(count: number): void {
    while (this.count > count) {
      this.count -= 1
      this.#long?.delete(this.count)
    }
  }

  isLong(position: number): boolean {
    return this.#long?.has(position) === true
  }

  /** Makes room for so many more bytes. */
  reserve(byteCount: number): void {
    const end = this.startOf(this.count)
    if (end + byteCount <= this.bytes.length) return
    const larger = allocateBytes(2 * (end + byteCount))
    placeRange(larger, 0, this.bytes, 0, end)
    this.bytes = larger
  }

  /** @param result must never change. */
  add(result: Uint8Array): void {
    let end = this.startOf(this.count)
    if (result.length > inlineBytesMax) {
      this.#long ??= new Map()
      this.#long.set(this.count, result)
    } else {
      this.reserve(result.length)
      placeBytes(this.bytes, end, result)
      end += result.length
    }
    this.ends[++this.count] = end
  }

  /** A copy of one result. */
  at(position: number): Uint8Array {
    const long = this.#long?.get(position)
    return long === undefined ? this.#copyInline(position, allocateBytes) : copyBytes(long)
  }

  /** A copy of `count` results that outlives the batch, and keeps none of the others alive. */
  keep(position: number, count: number): Results {
    if (count === 1) return [this.#keepOne(position)]
    if (this.#long !== null) {
      return Array.from({ length: count }, (_, at) => this.#keepOne(position + at))
    }
    const [start, end] = [this.startOf(position), this.startOf(position + count)]
    const tableBytes = 4 * (count + 1)
    const kept = allocateKept(tableBytes + end - start)
    for (let at = 0; at <= count; at++) {
      writeUint32(kept, 4 * at, tableBytes + this.startOf(position + at) - start)
    }
    placeRange(kept, tableBytes, this.bytes, start, end)
    return new KeptBytes(kept)
  }

  #keepOne(position: number): Uint8Array {
    const long = this.#long?.get(position)
    return long === undefined ? this.#copyInline(position, allocateKept) : keepBytes(long)
  }

  #copyInline(position: number, allocate: (byteCount: number) => Buffer): Buffer {
    const start = this.startOf(position)
    const copy = allocate(this.startOf(position + 1) - start)
    placeRange(copy, 0, this.bytes, start, start + copy.length)
    return copy
  }
}

/** Results in one buffer, after a table of their offsets. */
class KeptBytes implements Results {
  readonly #bytes: Buffer

  constructor(bytes: Buffer) {
    this.#bytes = bytes
  }

  at(position: number): Buffer {
    const bytes = this.#bytes
    return viewOf(bytes, readUint32(bytes, 4 * position), readUint32(bytes, 4 * position + 4))
  }
}
