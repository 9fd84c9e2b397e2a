import type { PaneWindow, Series } from './panes.js'
import { firstAbove } from './search.js'

/** Numbers with how often each was seen, by pane, and counted over the window that was read last. Counts are whole numbers, so
 *  moving the window adds and subtracts without an error. */
class Bag {
  readonly #window: PaneWindow
  /** Rising by pane. */
  #panes: { readonly pane: number; readonly counts: Map<number, number> }[] = []
  #end = -Infinity
  readonly counts = new Map<number, number>()
  /** The sum of `counts`. */
  total = 0
  /** The numbers of `counts` up to `#cutoff`, rising. */
  #sorted: number[] = []
  #cutoff = -Infinity
  /** The sum of the sizes of the panes. */
  #keyCount = 0

  constructor(window: PaneWindow) {
    this.#window = window
  }

  get newestPane(): number {
    return this.#panes.at(-1)?.pane ?? -Infinity
  }

  /** Its charge to the budget: a map for each pane, and each key in it and in the window. */
  get bytes(): number {
    return 384 * this.#panes.length + 128 * this.#keyCount
  }

  /** The first pane after this one that has a sample; Infinity for none. */
  paneAfter(pane: number): number {
    return this.#panes.find((entry) => entry.pane > pane)?.pane ?? Infinity
  }

  add(pane: number, key: number): Map<number, number> {
    let position = this.#panes.length
    while (position > 0 && (this.#panes[position - 1]?.pane ?? 0) > pane) position--
    let entry = this.#panes[position - 1]
    if (entry?.pane !== pane) {
      entry = { pane, counts: new Map() }
      this.#panes.splice(position, 0, entry)
    }
    const before = entry.counts.get(key) ?? 0
    entry.counts.set(key, before + 1)
    if (before === 0) this.#keyCount++
    if (this.#covers(pane, this.#end)) this.#count(key, 1)
    return entry.counts
  }

  /** Counts the window that ends with this pane. */
  moveTo(end: number): void {
    if (end === this.#end) return
    for (const { pane, counts } of this.#panes) {
      const change = Number(this.#covers(pane, end)) - Number(this.#covers(pane, this.#end))
      if (change !== 0) for (const [key, count] of counts) this.#count(key, change * count)
    }
    this.#end = end
  }

  /** At least so many of the smallest numbers in the window, rising, or all there are. Twice as many are kept in order from then on, so
   *  that few events have to sort. */
  smallest(count: number): readonly number[] {
    const kept = this.#sorted.length
    if (kept < Math.min(count, this.counts.size) || kept > 4 * count) {
      this.#sorted = [
        ...Float64Array.from(this.counts.keys())
          .sort()
          .subarray(0, 2 * count),
      ]
      this.#cutoff = this.#sorted[2 * count - 1] ?? Infinity
    }
    return this.#sorted
  }

  /** Keeps only the smallest numbers of a pane. */
  keepSmallest(pane: number, most: number): void {
    const counts = this.#panes.find((entry) => entry.pane === pane)?.counts
    const sorted = Float64Array.from(counts?.keys() ?? []).sort()
    for (const key of sorted.subarray(most)) {
      if (this.#covers(pane, this.#end)) this.#count(key, -(counts?.get(key) ?? 0))
      counts?.delete(key)
      this.#keyCount--
    }
  }

  expire(upTo: number): void {
    if ((this.#panes[0]?.pane ?? Infinity) > upTo) return
    for (const { pane, counts } of this.#panes) {
      if (pane > upTo) break
      this.#keyCount -= counts.size
      if (this.#covers(pane, this.#end)) for (const [key, count] of counts) this.#count(key, -count)
    }
    this.#panes = this.#panes.filter(({ pane }) => pane > upTo)
  }

  save(): unknown {
    return this.#panes.map(({ pane, counts }) => [pane, [...counts].flat()])
  }

  load(state: readonly (readonly [number, readonly number[]])[]): void {
    this.#panes = state.map(([pane, flat]) => {
      const counts = new Map<number, number>()
      for (let at = 0; at < flat.length; at += 2) counts.set(flat[at] ?? 0, flat[at + 1] ?? 0)
      this.#keyCount += counts.size
      return { pane, counts }
    })
  }

  #covers(pane: number, end: number): boolean {
    return pane <= end && pane > end - this.#window.count
  }

  #count(key: number, change: number): void {
    const before = this.counts.get(key) ?? 0
    const after = before + change
    if (after === 0) this.counts.delete(key)
    else this.counts.set(key, after)
    this.total += change
    if (key > this.#cutoff) return
    if (before === 0) this.#sorted.splice(firstAbove(this.#sorted, key), 0, key)
    if (after === 0) this.#sorted.splice(firstAbove(this.#sorted, key) - 1, 1)
  }
}

const double = new Float64Array(1)
const words = new Uint32Array(double.buffer)
const highWord = new Uint8Array(new Uint32Array([1]).buffer)[0] === 1 ? 1 : 0

/** A double rounded to seven bits after its first one: at most 0.4 % away. Whole numbers up to 256 are exact. */
function rounded(value: number): number {
  double[0] = value + 0
  words[highWord] = (((words[highWord] ?? 0) + 0x1000) & ~0x1fff) >>> 0
  words[1 - highWord] = 0
  return double[0]
}

/** `quantile_over_time` over values that are rounded to 0.4 %. */
export class QuantileSeries implements Series {
  readonly bag: Bag
  readonly #quantile: number

  constructor(window: PaneWindow, quantile: number) {
    this.bag = new Bag(window)
    this.#quantile = quantile
  }

  get newestPane(): number {
    return this.bag.newestPane
  }

  add(pane: number, _timeMs: number, value: number): void {
    this.bag.add(pane, rounded(value))
  }

  value(endPane: number): number {
    this.bag.moveTo(endPane)
    const { total } = this.bag
    if (total === 0) return Number.NaN
    const rank = this.#quantile * (total - 1)
    const below = this.#atRank(Math.floor(rank))
    const above = this.#atRank(Math.min(Math.floor(rank) + 1, total - 1))
    const weight = rank - Math.floor(rank)
    return below * (1 - weight) + above * weight
  }

  expire(pane: number): void {
    this.bag.expire(pane)
  }

  save(): unknown {
    return this.bag.save()
  }

  load(state: never): void {
    this.bag.load(state)
  }

  #atRank(rank: number): number {
    let seen = 0
    for (const value of this.bag.smallest(Infinity)) {
      seen += this.bag.counts.get(value) ?? 0
      if (seen > rank) return value
    }
    return Number.NaN
  }
}

/** Hashes that are kept to estimate how many there are. */
const hashesMax = 4_096
const hashSpace = 2 ** 53

/** `distinct_over_time`: exact up to 4,096 different values, then estimated by where the 4,096th smallest hash lies (error
 *  1.6 %). */
export class DistinctSeries implements Series {
  readonly bag: Bag

  constructor(window: PaneWindow) {
    this.bag = new Bag(window)
  }

  get newestPane(): number {
    return this.bag.newestPane
  }

  /** @param value the hash of the item. */
  add(pane: number, _timeMs: number, value: number): void {
    const counts = this.bag.add(pane, value)
    if (counts.size > 4 * hashesMax) this.bag.keepSmallest(pane, hashesMax)
  }

  value(endPane: number): number {
    this.bag.moveTo(endPane)
    const { counts } = this.bag
    if (counts.size < hashesMax) return counts.size === 0 ? Number.NaN : counts.size
    const last = this.bag.smallest(hashesMax)[hashesMax - 1] ?? hashSpace
    return Math.round(((hashesMax - 1) * hashSpace) / last)
  }

  expire(pane: number): void {
    this.bag.expire(pane)
  }

  save(): unknown {
    return this.bag.save()
  }

  load(state: never): void {
    this.bag.load(state)
  }
}
