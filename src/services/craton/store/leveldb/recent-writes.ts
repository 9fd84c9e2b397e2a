import type { ByteKey } from './block.js'
import { lowerBound } from './lower-bound.js'
import type { ByteRange, Version } from './table-file.js'

interface Write {
  /** null: removed. */
  readonly value: string | null
  readonly batch: number
}

/** The writes that may not be in a table yet. LevelDB deletes a write-ahead log once its writes are in one. */
export class RecentWrites {
  readonly #writes = new Map<ByteKey, Write>()
  /** For the number of a write-ahead log: the batches up to this one are in that log, or in earlier ones. */
  readonly #lastBatches = new Map<number, number>()
  #batch = 0
  /** The keys of `#writes`, which are sorted when a scan needs them. */
  #keys: ByteKey[] = []
  #isSorted = true

  /** @returns null if the key was removed; undefined if it was not written recently. */
  get(key: ByteKey): string | null | undefined {
    return this.#writes.get(key)?.value
  }

  add(versions: Iterable<Version>): void {
    this.#batch += 1
    for (const [key, value] of versions) {
      const { size } = this.#writes
      if (this.#writes.set(key, { value, batch: this.#batch }).size === size) continue
      this.#keys.push(key)
      this.#isSorted = false
    }
  }

  /** A copy, which ends after `limit` keys that are not removed. */
  scan({ from, to, isBackward }: ByteRange, limit: number): Version[] {
    if (!this.#isSorted) this.#keys.sort()
    this.#isSorted = true
    const start = lowerBound(this.#keys, (key) => key < from)
    const end = lowerBound(this.#keys, (key) => key < to)
    const versions: Version[] = []
    for (let step = 0, presentCount = 0; step < end - start && presentCount < limit; step += 1) {
      const key = this.#keys[isBackward ? end - 1 - step : start + step] as ByteKey
      const { value } = this.#writes.get(key) as Write
      versions.push([key, value])
      if (value !== null) presentCount += 1
    }
    return versions
  }

  /** Forgets the writes of the logs that are gone. @param logs the numbers of those that existed after the last `add`. */
  keepOnly(logs: readonly number[]): void {
    // A listing of the directory can miss both logs while a compaction replaces one with the next.
    if (logs.length === 0) return
    let lastStored = 0
    for (const [log, lastBatch] of this.#lastBatches) {
      if (log >= Math.min(...logs)) continue
      lastStored = Math.max(lastStored, lastBatch)
      this.#lastBatches.delete(log)
    }
    this.#lastBatches.set(Math.max(...logs), this.#batch)
    if (lastStored === 0) return
    for (const [key, { batch }] of this.#writes) if (batch <= lastStored) this.#writes.delete(key)
    this.#keys = this.#keys.filter((key) => this.#writes.has(key))
  }
}
