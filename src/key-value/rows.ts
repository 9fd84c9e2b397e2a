import type { PackedEntries, PackedResults } from '../apply/packed-batch.js'
import { allocateBytes, placeRange, viewOf } from '../base/bytes.js'
import { readUint32, readUint64 } from '../base/integers.js'
import { copyBytes } from '../base/values.js'
import { loadAddon } from '../native/addon.js'
import type { NativeRows } from '../native/rows.js'
import { boundsOf } from './bounds.js'
import type { ChangeChunk } from './change-chunk.js'
import { scanBytesMax, scanRowsMax } from './codec.js'
import type { KeyRange, KeyValueRow } from './codec.js'

/** What a row counts as besides its key and value. It takes about 80 bytes, and slabs may be up to half empty. */
const rowOverheadBytes = 160
/** Key bytes u16, value bytes u32, version u64: what precedes the key and value of an encoded row. */
export const rowHeadBytes = 14
/** Encoding a page of this size takes about a millisecond. */
const pageBytes = 256 * 1024
/** Rows that are freed or moved in one turn of the event loop: about a millisecond. */
const tidiedRowsMax = 2_000
const plainResultBytesMax = 20
const versionBytes = 8

/** What `NativeRows.get` writes into. */
const found = Buffer.allocUnsafeSlow(versionBytes + 4096)
const foundHead = found.subarray(0, versionBytes)
const foundVersion = new Float64Array(found.buffer, 0, 1)
const progress = new Float64Array(5)

/** A row without its value. */
export interface RowInfo {
  readonly version: number
  /** Of the value. */
  readonly length: number
}

/** Rows in the order of their keys, as JavaScript compares strings. They are kept in the addon, where the garbage collector does not
 *  visit them. Reads, writes, counts and the way to the first row of a range take logarithmic time. */
export class Rows {
  readonly #table: NativeRows
  /** Of a copy. */
  readonly #original: Rows | null
  #isTidying = false

  constructor(original: Rows | null = null) {
    const { RowTable } = loadAddon()
    this.#original = original
    this.#table = original === null ? new RowTable() : new RowTable(original.#table)
  }

  get count(): number {
    return this.#table.count()
  }

  /** What the rows count as in `stateBytesMax`. */
  get bytes(): number {
    return this.#table.contentBytes() + rowOverheadBytes * this.count
  }

  /** The rows as they are at this moment, whatever is written later. The two share what the original does not change. `clear` the
   *  copy when it is no longer read; otherwise its rows stay until it is garbage-collected. */
  copy(): Rows {
    return new Rows(this)
  }

  /** Removes all rows. Copies are not affected. */
  clear(): void {
    this.#table.clear()
    this.#original?.tidy()
  }

  /** Gives back the memory of overwritten and deleted rows, over as many turns of the event loop as that takes. */
  tidy(): void {
    if (this.#isTidying || !this.#table.tidy(tidiedRowsMax)) return
    this.#isTidying = true
    setImmediate(() => {
      this.#isTidying = false
      this.tidy()
    })
  }

  find(key: string): RowInfo | undefined {
    const length = this.#table.get(key, foundHead)
    return length < 0 ? undefined : { version: foundVersion[0] ?? 0, length }
  }

  get(key: string): KeyValueRow | null {
    const length = this.#table.get(key, found)
    if (length < 0) return null
    const version = foundVersion[0] ?? 0
    const end = versionBytes + length
    if (end <= found.length) {
      const value = allocateBytes(length)
      placeRange(value, 0, found, versionBytes, end)
      return { key, value, version }
    }
    const large = allocateBytes(end)
    this.#table.get(key, large)
    return { key, value: viewOf(large, versionBytes, end), version }
  }

  set(key: string, value: Uint8Array, version: number): void {
    this.#table.put(key, value, version)
  }

  delete(key: string): void {
    this.#table.remove(key)
  }

  /** Leaves the next write of a key to the store, which ends its lease. */
  markLeased(key: string): void {
    this.#table.markLeased(key)
  }

  /** Applies the entries that have no result yet, as long as they are puts and deletes that need nothing but rows and changes.
   *  @returns whether it stopped because the chunk is full. */
  applyPlain(entries: PackedEntries, results: PackedResults, chunk: ChangeChunk): boolean {
    results.reserve(plainResultBytesMax * (entries.count - results.count))
    progress[0] = results.count
    progress[1] = entries.count
    progress[2] = chunk.end
    progress[3] = chunk.bytes
    progress[4] = chunk.lastVersion
    const { bytes, ranges, indexes } = entries
    const isFull = this.#table.applyPlain(
      bytes,
      ranges,
      indexes,
      results.bytes,
      results.ends,
      chunk.buffer,
      progress,
    )
    results.count = progress[0] | 0
    chunk.end = progress[2] | 0
    chunk.bytes = progress[3] | 0
    chunk.lastVersion = progress[4]
    return isFull
  }

  /** The next rows from a key on, in the layout of a snapshot, and the key to go on from. */
  encode(from: string): { readonly bytes: Buffer; readonly next: string | null } {
    return this.#table.page(from, null, Number.MAX_SAFE_INTEGER, pageBytes)
  }

  /** At most `limit` and scanRowsMax rows of a range, and scanBytesMax bytes unless that is less than one row. */
  page(range: KeyRange, limit: number): { rows: readonly KeyValueRow[]; more: boolean } {
    const { start, end } = boundsOf(range)
    const rows: KeyValueRow[] = []
    const rowsMax = limit < scanRowsMax ? Math.max(0, Math.ceil(limit)) : scanRowsMax
    let byteCount = 0
    let from: string | null = start
    do {
      const { bytes, next } = this.#table.page(from, end, rowsMax - rows.length, pageBytes)
      for (const row of decodeRows(bytes)) {
        byteCount += row.key.length + row.value.length
        if (rows.length > 0 && byteCount > scanBytesMax) return { rows, more: true }
        rows.push(row)
      }
      from = next
    } while (from !== null && rows.length < rowsMax)
    return { rows, more: from !== null }
  }

  countRange(range: KeyRange): number {
    const { start, end } = boundsOf(range)
    const before = end === null ? this.count : this.#table.rank(end)
    return Math.max(0, before - this.#table.rank(start))
  }
}

/** What a row counts as in `stateBytesMax`; 0 without a value. */
export const rowBytes = (key: string, value: { readonly length: number } | undefined): number =>
  value === undefined ? 0 : rowOverheadBytes + key.length + value.length

/** Whether a put of so many encoded bytes counts as no more than `bytesLeft`. */
export const putFits = (payloadBytes: number, bytesLeft: number): boolean =>
  rowOverheadBytes + payloadBytes <= bytesLeft

function* decodeRows(bytes: Buffer): Generator<KeyValueRow, void> {
  for (let start = 0; start < bytes.length;) {
    const valueAt = start + rowHeadBytes + bytes.readUInt16LE(start)
    const end = valueAt + readUint32(bytes, start + 2)
    const key = bytes.toString('utf8', start + rowHeadBytes, valueAt)
    const value = copyBytes(viewOf(bytes, valueAt, end))
    yield { key, value, version: readUint64(bytes, start + 6) }
    start = end
  }
}
