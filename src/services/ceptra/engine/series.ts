import type { Dialect } from '../language/dialect.js'
import type { Query, RangeFunction } from '../language/promql.js'
import { CounterSeries } from './counter.js'
import type { DataPoint } from './data-points.js'
import type { PaneWindow } from './panes.js'
import { addToRow, NumberSeries } from './panes.js'
import { DistinctSeries, QuantileSeries } from './sketches.js'

/** A series with two views. `value` has every sample that arrived. `settledValue` has only those that were also passed to `settle`,
 *  which happens in the order of time: it is what an event would have seen in a sorted stream. */
export interface OrderedSeries {
  /** Its charge to the budget, which depends only on its samples. */
  readonly bytes: number
  add(pane: number, timeMs: number, value: number): void
  /** Announces the data point that the next `add` brings. @param startMs see `CounterSeries.start`. */
  expect?(point: DataPoint, startMs: number | undefined, timeMs: number): void
  /** To be asked after `add`: when the run of that point last had a value that a single counter cannot have; -Infinity for never. */
  lastConflictOf?(point: DataPoint): number
  /** Applies a stale marker. @returns whether it has ended the last value. */
  end?(point: DataPoint, timeMs: number): boolean
  /** The first pane after this one in which the last value ends; Infinity for none. */
  endAfter?(pane: number): number
  settle(pane: number, timeMs: number, value: number): void
  /** Settles a sample that is older than others which were settled. */
  settleLate(pane: number, timeMs: number, value: number): void
  value(endPane: number, fn: RangeFunction): number
  /** @param endPane not before the pane of the last settled sample. */
  settledValue(endPane: number, fn: RangeFunction): number
  /** The first pane after this one that has a sample; Infinity for none. */
  paneAfter(pane: number): number
  expire(pane: number): void
  save(): unknown
  load(state: never): void
}

export function makeSeries(
  { range }: Query,
  window: PaneWindow,
  { fleet }: Dialect,
): OrderedSeries {
  const { fn, quantile } = range
  if (fn === 'rate' || fn === 'increase') return new OrderedCounter(window, fn)
  if (fn === 'quantile_over_time') return new Twins(() => new QuantileSeries(window, quantile))
  if (fn === 'distinct_over_time') return new Twins(() => new DistinctSeries(window))
  return fleet === true ? new FleetNumbers(window) : new OrderedNumbers(window)
}

/** Seven doubles, the spare room of their array, and their copy in a snapshot. */
export const paneBytes = 128
export const seriesBytes = 768

/** Panes before the current one are complete, so the views differ in a single row. */
class OrderedNumbers extends NumberSeries implements OrderedSeries {
  /** The settled samples of the last pane that has any, as a row. */
  #head: number[] = []

  get bytes(): number {
    return seriesBytes + paneBytes * this.rowCount
  }

  /** The last pane that has a settled sample. */
  protected get settledPane(): number {
    return this.#head[0] ?? -Infinity
  }

  settle(pane: number, timeMs: number, value: number): void {
    if (this.#head[0] === pane) addToRow(this.#head, 0, timeMs, value)
    else this.#head = [pane, 1, value, value, value, timeMs, value]
  }

  settleLate(pane: number, timeMs: number, value: number): void {
    if (pane >= (this.#head[0] ?? pane)) this.settle(pane, timeMs, value)
  }

  settledValue(endPane: number, fn: RangeFunction): number {
    return this.valueWith(endPane, fn, this.#head)
  }

  override save(): readonly number[] {
    return [this.#head.length, ...this.#head, ...super.save()]
  }

  override load([length = 0, ...numbers]: readonly number[]): void {
    this.#head = numbers.slice(0, length)
    super.load(numbers.slice(length))
  }
}

/** When the watermark goes back for a sender, a series may be read before its last settled sample. Such a pane is complete. */
export class FleetNumbers extends OrderedNumbers {
  override settledValue(endPane: number, fn: RangeFunction): number {
    return endPane < this.settledPane ? this.value(endPane, fn) : super.settledValue(endPane, fn)
  }
}

/** A counter keeps each sample, so the settled view ends at a time. */
class OrderedCounter implements OrderedSeries {
  readonly #series: CounterSeries
  #settledMs: number | null = null

  constructor(window: PaneWindow, fn: 'rate' | 'increase') {
    this.#series = new CounterSeries(window, fn, { legacy: false })
  }

  get bytes(): number {
    return seriesBytes + 48 * this.#series.sampleCount
  }

  add(pane: number, timeMs: number, value: number): void {
    this.#series.add(pane, timeMs, value)
  }

  expect(_point: DataPoint, startMs: number | undefined, timeMs: number): void {
    if (startMs !== undefined) this.#series.start(startMs, timeMs)
  }

  settle(_pane: number, timeMs: number): void {
    this.#settledMs = timeMs
  }

  settleLate(_pane: number, timeMs: number): void {
    this.#settledMs = Math.max(this.#settledMs ?? timeMs, timeMs)
  }

  value(endPane: number): number {
    return this.#series.value(endPane)
  }

  settledValue(endPane: number): number {
    return this.#series.valueUntil(endPane, this.#settledMs ?? -Infinity)
  }

  paneAfter(pane: number): number {
    return this.#series.paneAfter(pane)
  }

  expire(pane: number): void {
    this.#series.expire(pane)
  }

  save(): unknown {
    return [this.#settledMs, this.#series.save()]
  }

  load([settledMs, samples]: readonly [number | null, never]): void {
    this.#settledMs = settledMs
    this.#series.load(samples)
  }
}

type Sketch = QuantileSeries | DistinctSeries

/** A sketch cannot leave samples out, so each view has its own. */
class Twins implements OrderedSeries {
  readonly #all: Sketch
  readonly #settled: Sketch

  constructor(make: () => Sketch) {
    this.#all = make()
    this.#settled = make()
  }

  get bytes(): number {
    return 2 * seriesBytes + this.#all.bag.bytes + this.#settled.bag.bytes
  }

  add(pane: number, timeMs: number, value: number): void {
    this.#all.add(pane, timeMs, value)
  }

  settle(pane: number, timeMs: number, value: number): void {
    this.#settled.add(pane, timeMs, value)
  }

  settleLate(pane: number, timeMs: number, value: number): void {
    this.settle(pane, timeMs, value)
  }

  value(endPane: number): number {
    return this.#all.value(endPane)
  }

  settledValue(endPane: number): number {
    return this.#settled.value(endPane)
  }

  paneAfter(pane: number): number {
    return this.#all.bag.paneAfter(pane)
  }

  expire(pane: number): void {
    this.#all.expire(pane)
    this.#settled.expire(pane)
  }

  save(): unknown {
    return [this.#all.save(), this.#settled.save()]
  }

  load([all, settled]: readonly [never, never]): void {
    this.#all.load(all)
    this.#settled.load(settled)
  }
}
