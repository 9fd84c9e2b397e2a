import type { Aggregation } from '../language/promql.js'

/** The series of a lane, by their position in it. */
export interface Leaves {
  count(): number
  /** NaN for a series without a value. */
  valueOf(position: number, endPane: number): number
}

/** Aggregates the series of a lane in a binary tree, so that a changed series costs the logarithm of their number. All series are
 *  read again once for each pane. Every node is a function of the leaves alone: a replica that rebuilds the tree after a snapshot
 *  gets the same bits, which a running sum would not give. */
export class AggregateTree {
  readonly #aggregation: Aggregation
  readonly #leaves: Leaves
  #capacity = 0
  /** Node 1 is the root, and the leaves begin at `#capacity`. */
  #values: number[] = []
  #counts: number[] = []
  #endPane = Number.NaN
  #changed: number[] = []

  constructor(aggregation: Aggregation, leaves: Leaves) {
    this.#aggregation = aggregation
    this.#leaves = leaves
  }

  /** Notes that a series was added or got a sample. */
  touch(position: number): void {
    if (Number.isNaN(this.#endPane)) return
    if (position >= this.#capacity || this.#changed.length >= this.#capacity) this.#endPane = NaN
    else this.#changed.push(position)
  }

  /** NaN when no series has a value. */
  value(endPane: number): number {
    this.#update(endPane)
    const count = this.#counts[1] as number
    if (count === 0) return Number.NaN
    if (this.#aggregation === 'count') return count
    return (this.#values[1] as number) / (this.#aggregation === 'avg' ? count : 1)
  }

  /** For `topk`: the value of a series if fewer than k others rank before it, else NaN.
   *  @param winsTie whether the series at a position ranks first when its value is equal. */
  amongTop(
    endPane: number,
    { own, k, winsTie }: { own: number; k: number; winsTie: (position: number) => boolean },
  ): number {
    this.#update(endPane)
    if (this.#counts[this.#capacity + own] !== 1) return Number.NaN
    const value = this.#values[this.#capacity + own] as number
    const open = [1]
    let before = 0
    for (let node = open.pop(); node !== undefined && before < k; node = open.pop()) {
      const most = this.#values[node] as number
      if (most < value) continue
      if (node < this.#capacity) open.push(2 * node + 1, 2 * node)
      else if (most > value || winsTie(node - this.#capacity)) before++
    }
    return before < k ? value : Number.NaN
  }

  #update(endPane: number): void {
    if (endPane !== this.#endPane) this.#build(endPane)
    for (let next = this.#changed.pop(); next !== undefined; next = this.#changed.pop()) {
      this.#setLeaf(next, this.#leaves.valueOf(next, endPane))
      for (let node = (this.#capacity + next) >> 1; node > 0; node >>= 1) this.#join(node)
    }
  }

  #build(endPane: number): void {
    const count = this.#leaves.count()
    if (count > this.#capacity) {
      this.#capacity = 2 ** Math.ceil(Math.log2(count))
      this.#values = new Array<number>(2 * this.#capacity).fill(Number.NaN)
      this.#counts = new Array<number>(2 * this.#capacity).fill(0)
    }
    for (let position = 0; position < this.#capacity; position++) {
      this.#setLeaf(position, position < count ? this.#leaves.valueOf(position, endPane) : NaN)
    }
    for (let node = this.#capacity - 1; node > 0; node--) this.#join(node)
    this.#endPane = endPane
    this.#changed = []
  }

  #setLeaf(position: number, value: number): void {
    const isAbsent = Number.isNaN(value)
    this.#counts[this.#capacity + position] = isAbsent ? 0 : 1
    this.#values[this.#capacity + position] = isAbsent ? neutral[this.#aggregation] : value
  }

  #join(node: number): void {
    const left = this.#values[2 * node] as number
    const right = this.#values[2 * node + 1] as number
    const empty = neutral[this.#aggregation]
    this.#values[node] =
      empty === 0 ? left + right : empty > 0 ? Math.min(left, right) : Math.max(left, right)
    this.#counts[node] = (this.#counts[2 * node] as number) + (this.#counts[2 * node + 1] as number)
  }
}

/** What a series without a value contributes. */
const neutral = { sum: 0, avg: 0, count: 0, min: Infinity, max: -Infinity, topk: -Infinity }
