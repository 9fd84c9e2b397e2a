import { assertOwned, drop, hold, lendJoined } from '../os/lent-bytes.js'
import type { ChangeFields } from './extended-queries.js'

/** version f64, key length u16, value length i32; then the key in UTF-16 and the value. It never leaves the process;
 *  native/rows/plain_commands.cc writes it too. */
const headBytes = 14
/** In the place of a value length. */
const deletedMark = -1
const largeMark = -2
/** A longer value has memory of its own. One of this size and the longest key must fit the smallest chunk of change-log.ts. */
const inlineBytesMax = 4096

/** What a change counts as besides its key and value: its head, and its entry in the index. */
const changeOverheadBytes = 64

/** What a change counts as in the limits of the change log. */
export const changeBytes = (key: string, value: Uint8Array | null): number =>
  changeOverheadBytes + 2 * key.length + (value === null ? 0 : value.length)

function heldCopyOf(value: Uint8Array): Uint8Array {
  const copy = lendJoined([value])
  hold(copy)
  return copy
}

/** The decoded heads of a chunk's changes. */
interface ChunkIndex {
  readonly keys: string[]
  readonly versions: number[]
  /** Of each head, and of the end of the last change. */
  readonly offsets: number[]
}

/** Consecutive changes in a buffer. Keeping them as objects would make the garbage collector copy each one twice, which costs a put
 *  more than all else that the machine does. They are decoded only when a watch or a snapshot reads them. */
export class ChangeChunk {
  readonly buffer: Buffer
  /** The sum of `changeBytes`. */
  bytes = 0
  lastVersion = 0
  /** Of the last change in `buffer`. */
  end = 0
  readonly #view: DataView
  /** Large values by the offset of their head. */
  #large: Map<number, Uint8Array> | null = null
  #index: ChunkIndex | null = null

  constructor(buffer: Buffer) {
    this.buffer = buffer
    this.#view = new DataView(buffer.buffer, buffer.byteOffset, buffer.length)
  }

  /** @param value null for a deletion.
   *  @returns false when the chunk is full. */
  add(key: string, version: number, value: Uint8Array | null): boolean {
    const view = this.#view
    const start = this.end
    const isLarge = value !== null && value.length > inlineBytesMax
    const copied = isLarge ? null : value
    const valueAt = start + headBytes + 2 * key.length
    const end = valueAt + (copied === null ? 0 : copied.length)
    if (end > this.buffer.length || this.bytes >= this.buffer.length) return false
    view.setFloat64(start, version, true)
    view.setUint16(start + 8, key.length, true)
    view.setInt32(start + 10, copied?.length ?? (value === null ? deletedMark : largeMark), true)
    for (let at = 0; at < key.length; at++) {
      view.setUint16(start + headBytes + 2 * at, key.charCodeAt(at), true)
    }
    if (copied !== null) this.buffer.set(copied, valueAt)
    if (isLarge) (this.#large ??= new Map()).set(start, heldCopyOf(value))
    this.end = end
    this.bytes += changeBytes(key, value)
    this.lastVersion = version
    return true
  }

  /** Returns the memory of the large values. The chunk is not read again. */
  release(): void {
    this.#large?.forEach(drop)
  }

  /** Decodes the changes that were added since the last call. */
  index(): ChunkIndex {
    const index = (this.#index ??= { keys: [], versions: [], offsets: [0] })
    const view = this.#view
    for (let start = index.offsets.at(-1) ?? 0; start < this.end;) {
      const valueAt = start + headBytes + 2 * view.getUint16(start + 8, true)
      index.keys.push(this.buffer.toString('utf16le', start + headBytes, valueAt))
      index.versions.push(view.getFloat64(start, true))
      start = valueAt + Math.max(0, view.getInt32(start + 10, true))
      index.offsets.push(start)
    }
    return index
  }

  /** A change by its position in the index. Its value is valid until the chunk is released. */
  changeAt(position: number): ChangeFields {
    const { keys, versions, offsets } = this.index()
    const [start = 0, end = 0] = [offsets[position], offsets[position + 1]]
    const length = this.#view.getInt32(start + 10, true)
    const value = length >= 0 ? this.buffer.subarray(end - length, end) : this.#large?.get(start)
    if (length < 0 && value !== undefined) assertOwned(value)
    return [keys[position] ?? '', versions[position] ?? 0, value ?? null]
  }
}
