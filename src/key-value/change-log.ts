import { scanBytesMax } from './codec.js'
import type { ChangeFields, ChangePage } from './extended-queries.js'
import { bytesOf } from './rows.js'
import type { Bounds, StoredValue } from './rows.js'

/** What a change takes besides its key and value: three array slots and two string headers. */
const changeOverheadBytes = 64
/** Changes that one poll looks at, and that it returns; it finishes the version that it is in. */
const visitedChangesMax = 50_000
const pageChangesMax = 2_000
/** Leaves room in a wire frame for one more version, which is at most a whole transaction. */
const pageBytesMax = scanBytesMax / 2

/** The recent changes of a store, oldest first. It shares keys and values with the rows, so a put pays three array writes. */
export class ChangeLog {
  #keys: string[] = []
  #versions: number[] = []
  #values: (StoredValue | null)[] = []
  /** Slots before this one are trimmed. */
  #head = 0
  #bytes = 0
  #compactedVersion: number

  constructor(compactedVersion: number) {
    this.#compactedVersion = compactedVersion
  }

  /** The log holds every change after this version. */
  get compactedVersion(): number {
    return this.#compactedVersion
  }

  /** @param value null for a deletion. */
  add(key: string, version: number, value: StoredValue | null): void {
    this.#keys.push(key)
    this.#versions.push(version)
    this.#values.push(value)
    this.#bytes += changeBytes(key, value)
  }

  /** Drops the oldest versions, each as a whole, until the rest fits. */
  trim(bytesMax: number): void {
    if (this.#bytes <= bytesMax) return
    let at = this.#head
    for (; this.#bytes > bytesMax || this.#versions[at] === this.#compactedVersion; at++) {
      this.#compactedVersion = this.#versions[at] ?? 0
      this.#bytes -= this.#bytesAt(at)
      this.#keys[at] = ''
      this.#values[at] = null
    }
    this.#head = at
    if (at * 2 < this.#keys.length) return
    this.#keys = this.#keys.slice(at)
    this.#versions = this.#versions.slice(at)
    this.#values = this.#values.slice(at)
    this.#head = 0
  }

  /** The next changes of a range, in whole versions.
   *  @param after at least `compactedVersion`. @param version the store's current version. */
  page(bounds: Bounds, after: number, version: number): ChangePage {
    const changes: ChangeFields[] = []
    const start = this.#firstAfter(after)
    let bytes = 0
    for (let at = start, reached = after; at < this.#keys.length; at++) {
      const isFull =
        bytes >= pageBytesMax || changes.length >= pageChangesMax || at - start >= visitedChangesMax
      if (isFull && this.#versions[at] !== reached) return { version: reached, changes }
      reached = this.#versions[at] ?? 0
      const key = this.#keys[at] ?? ''
      if (!isWithin(bounds, key)) continue
      changes.push(this.#fieldsAt(at))
      // A UTF-16 unit takes up to three bytes on the wire.
      bytes += this.#bytesAt(at) + 2 * key.length
    }
    return { version: Math.max(after, version), changes }
  }

  /** The keys that changed after a version. */
  keysAfter(after: number): string[] {
    return this.#keys.slice(this.#firstAfter(after))
  }

  /** The newest whole versions that fit into `bytesMax`, and the version before them. */
  newest(bytesMax: number): { compactedVersion: number; changes: ChangeFields[] } {
    let at = this.#keys.length - 1
    for (let bytes = 0; at >= this.#head; at--) {
      bytes += this.#bytesAt(at)
      if (bytes > bytesMax) break
    }
    const compactedVersion = at < this.#head ? this.#compactedVersion : (this.#versions[at] ?? 0)
    const changes: ChangeFields[] = []
    for (at = this.#firstAfter(compactedVersion); at < this.#keys.length; at++) {
      changes.push(this.#fieldsAt(at))
    }
    return { compactedVersion, changes }
  }

  #firstAfter(version: number): number {
    let [low, high] = [this.#head, this.#versions.length]
    while (low < high) {
      const middle = (low + high) >>> 1
      if ((this.#versions[middle] ?? 0) > version) high = middle
      else low = middle + 1
    }
    return low
  }

  #bytesAt(at: number): number {
    return changeBytes(this.#keys[at] ?? '', this.#values[at] ?? null)
  }

  #fieldsAt(at: number): ChangeFields {
    const value = this.#values[at] ?? null
    return [this.#keys[at] ?? '', this.#versions[at] ?? 0, value === null ? null : bytesOf(value)]
  }
}

export const isWithin = ({ start, end }: Bounds, key: string): boolean =>
  key >= start && (end === null || key < end)

const changeBytes = (key: string, value: StoredValue | null): number =>
  changeOverheadBytes + key.length + (value === null ? 0 : value.length)
