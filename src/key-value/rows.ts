import sortedBTree from 'sorted-btree'

import { isBuffer } from '../base/bytes.js'
import { scanBytesMax, scanRowsMax } from './codec.js'
import type { KeyRange, KeyValueRow } from './codec.js'

/** Node.js imports the whole CommonJS module as the default; Bun imports its `default` export. */
const BTree = 'default' in sortedBTree ? sortedBTree.default : sortedBTree

/** Values up to this are kept as one-byte strings: they live on the JavaScript heap, where making one costs a seventh of
 *  making a Uint8Array, whose bytes are allocated and freed one by one. Larger ones are kept as they are.
 *  A value of this size and the longest key must fit the smallest chunk of change-log.ts. */
const stringBytesMax = 4096

/** What a row takes besides the bytes of its key and value: four objects and their places in the tree. Measured with 10 million rows. */
const rowOverheadBytes = 160

/** A value in memory: a string holds one byte in each character. */
export type StoredValue = string | Uint8Array

/** What stands under a key. */
export interface Cell {
  /** A copy: the payload is a view into a whole batch, which would live as long. */
  value: StoredValue
  version: number
}

/** A range of keys as the tree wants it; `end` is exclusive, null for none. */
export interface Bounds {
  readonly start: string
  readonly end: string | null
}

/** Rows in the order of their keys, as JavaScript compares strings. Reads, writes and the way to the first row of a range take
 *  logarithmic time. */
export class Rows {
  #tree = new BTree<string, Cell>(undefined, ascending)
  #bytes = 0
  #highestVersion = 0
  /** A cell with a higher version was made after the last `copy`, so no other tree holds it and it can be updated in place. */
  #sharedVersion = 0

  get count(): number {
    return this.#tree.size
  }

  /** Memory that the rows take, about. */
  get bytes(): number {
    return this.#bytes
  }

  /** The rows as they are at this moment, whatever is written later. Costs nothing at once: the two share what neither changes. */
  copy(): Rows {
    const copy = new Rows()
    copy.#tree = this.#tree.clone()
    copy.#bytes = this.#bytes
    this.#sharedVersion = copy.#sharedVersion = copy.#highestVersion = this.#highestVersion
    return copy
  }

  find(key: string): Cell | undefined {
    return this.#tree.get(key)
  }

  get(key: string): KeyValueRow | null {
    const cell = this.#tree.get(key)
    return cell === undefined ? null : rowOf(key, cell)
  }

  /** @param previous what `find` says of the key: the caller has looked it up already.
   *  @returns the value as it is stored, which never changes. */
  set(
    key: string,
    { value, version }: { readonly value: Uint8Array; readonly version: number },
    previous: Cell | undefined,
  ): StoredValue {
    const stored = copyOf(value)
    this.#bytes += rowBytes(key, value) - rowBytes(key, previous?.value)
    if (version > this.#highestVersion) this.#highestVersion = version
    if (previous === undefined || previous.version <= this.#sharedVersion) {
      this.#tree.set(key, { value: stored, version })
    } else {
      previous.value = stored
      previous.version = version
    }
    return stored
  }

  /** @param previous what `find` says of the key. */
  delete(key: string, previous: Cell): void {
    this.#bytes -= rowBytes(key, previous.value)
    this.#tree.delete(key)
  }

  /** Hands the rows of a range to `visit` until that returns false. */
  visit(range: KeyRange, visit: (row: KeyValueRow) => boolean): void {
    this.#visitCells(range, (key, cell) => visit(rowOf(key, cell)))
  }

  /** At most `limit` and scanRowsMax rows of a range, and scanBytesMax bytes unless that is less than one row. */
  page(range: KeyRange, limit: number): { rows: readonly KeyValueRow[]; more: boolean } {
    const rows: KeyValueRow[] = []
    const rowsMax = Math.min(limit, scanRowsMax)
    let bytes = 0
    let more = false
    this.visit(range, (row) => {
      bytes += row.key.length + row.value.length
      more = rows.length >= rowsMax || (rows.length > 0 && bytes > scanBytesMax)
      if (!more) rows.push(row)
      return !more
    })
    return { rows, more }
  }

  /** Counts at most `countMax` rows of a range. @returns how many, and the key to go on from, or null. */
  countPage(range: KeyRange, countMax: number): { count: number; next: string | null } {
    let count = 0
    let next: string | null = null
    this.#visitCells(range, (key) => {
      if (count === countMax) next = key
      else count += 1
      return next === null
    })
    return { count, next }
  }

  #visitCells(range: KeyRange, visit: (key: string, cell: Cell) => boolean): void {
    const { start, end } = boundsOf(range)
    const last = end ?? this.#tree.maxKey()
    if (last === undefined || start > last) return
    const isLastIncluded = end === null
    this.#tree.forRange(start, last, isLastIncluded, (key, cell) =>
      visit(key, cell) ? undefined : stop,
    )
  }
}

/** Memory that a row takes, about; 0 without a value. */
export const rowBytes = (key: string, value: string | Uint8Array | undefined): number =>
  value === undefined ? 0 : rowOverheadBytes + key.length + value.length

const stop = { break: 0 }

const ascending = (a: string, b: string): number => (a < b ? -1 : a > b ? 1 : 0)

export const bytesOf = (value: StoredValue): Uint8Array =>
  typeof value === 'string' ? Buffer.from(value, 'latin1') : value

const rowOf = (key: string, { value, version }: Cell): KeyValueRow => ({
  key,
  value: bytesOf(value),
  version,
})

export function boundsOf({ prefix, from = '', to }: KeyRange): Bounds {
  const end = to ?? null
  if (prefix === undefined) return { start: from, end }
  const after = prefixEnd(prefix)
  return {
    start: from > prefix ? from : prefix,
    end: end === null || (after !== null && after < end) ? after : end,
  }
}

/** The smallest string above everything that begins with `prefix`; null when there is none. */
function prefixEnd(prefix: string): string | null {
  for (let length = prefix.length; length > 0; length--) {
    const unit = prefix.charCodeAt(length - 1)
    if (unit < 0xffff) return prefix.slice(0, length - 1) + String.fromCharCode(unit + 1)
  }
  return null
}

export function copyOf(value: Uint8Array): StoredValue {
  if (value.length > stringBytesMax) return new Uint8Array(value)
  const bytes = isBuffer(value) ? value : Buffer.from(value.buffer, value.byteOffset, value.length)
  return bytes.toString('latin1')
}
