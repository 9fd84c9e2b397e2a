/** The series of OTLP data points in a version with the flag `runs`. */
import type { Query, RangeFunction } from '../language/promql.js'
import type { SavedChain } from './counter-runs.js'
import { CounterRuns } from './counter-runs.js'
import type { CounterSeries } from './counter.js'
import type { DataPoint } from './data-points.js'
import type { PaneWindow } from './panes.js'
import { paneEnd, paneOf } from './panes.js'
import type { OrderedSeries } from './series.js'
import { FleetNumbers, seriesBytes } from './series.js'

/** @returns undefined for a function that treats data points like any other samples. */
export function makePointSeries(
  { range: { fn } }: Query,
  window: PaneWindow,
): OrderedSeries | undefined {
  if (fn === 'rate' || fn === 'increase') return new PointCounter(window, fn)
  return fn === 'quantile_over_time' || fn === 'distinct_over_time'
    ? undefined
    : new PointNumbers(window)
}

/** All other series are saved as lists. */
export const isSavedPointSeries = (saved: unknown): boolean => !Array.isArray(saved)

class PointCounter implements OrderedSeries {
  readonly #runs: CounterRuns
  #expecting: CounterSeries | undefined
  #settledMs: number | null = null
  /** The time of the last point, if it was ignored for another value of the same millisecond. Not part of the state. */
  #clashMs = -Infinity

  constructor(window: PaneWindow, fn: 'rate' | 'increase') {
    this.#runs = new CounterRuns(window, fn)
  }

  get bytes(): number {
    return seriesBytes / 2 + this.#runs.bytes
  }

  expect({ run }: DataPoint, startMs: number | undefined, timeMs: number): void {
    this.#expecting = this.#runs.seriesFor(run, startMs, timeMs)
    if (startMs !== undefined) this.#expecting.start(startMs, timeMs)
  }

  add(pane: number, timeMs: number, value: number): void {
    const series = this.#expecting ?? this.#runs.seriesFor(undefined, undefined, timeMs)
    this.#expecting = undefined
    this.#clashMs = series.contradicts(timeMs, value) ? timeMs : -Infinity
    series.add(pane, timeMs, value)
  }

  lastConflictOf({ run }: DataPoint): number {
    return Math.max(this.#clashMs, this.#runs.lastFallOf(run))
  }

  settle(_pane: number, timeMs: number): void {
    this.#settledMs = Math.max(this.#settledMs ?? timeMs, timeMs)
  }

  settleLate(pane: number, timeMs: number): void {
    this.settle(pane, timeMs)
  }

  value(endPane: number): number {
    return this.#runs.valueUntil(endPane, Infinity)
  }

  settledValue(endPane: number): number {
    return this.#runs.valueUntil(endPane, this.#settledMs ?? -Infinity)
  }

  paneAfter(pane: number): number {
    return this.#runs.paneAfter(pane)
  }

  expire(pane: number): void {
    this.#runs.expire(pane)
  }

  save(): unknown {
    return { settledMs: this.#settledMs, chains: this.#runs.save() }
  }

  load({ settledMs, chains }: { settledMs: number | null; chains: SavedChain[] }): void {
    this.#settledMs = settledMs
    this.#runs.load(chains)
  }
}

/** Numbers whose last value a stale marker can end. The other functions still see the samples before the marker. */
class PointNumbers implements OrderedSeries {
  readonly #numbers: FleetNumbers
  readonly #paneMs: number
  /** The OTLP series of the newest sample. A query without an aggregation pools several, and only this one's marker counts. */
  #owner = ''
  /** The times of the markers, rising. */
  #ends: readonly number[] = []

  constructor(window: PaneWindow) {
    this.#numbers = new FleetNumbers(window)
    this.#paneMs = window.paneMs
  }

  get bytes(): number {
    return this.#numbers.bytes + 16 * this.#ends.length
  }

  expect({ series }: DataPoint, _startMs: number | undefined, timeMs: number): void {
    if (series === this.#owner || timeMs < this.#numbers.lastTimeUntil(Infinity)) return
    this.#owner = series
    this.#ends = this.#ends.filter((endMs) => endMs < timeMs)
  }

  end({ series }: DataPoint, timeMs: number): boolean {
    const lastEndMs = this.#ends.at(-1) ?? -Infinity
    const hasEnded = lastEndMs >= Math.min(timeMs, this.#numbers.lastTimeUntil(Infinity))
    if (series !== this.#owner || hasEnded) return false
    this.#ends = [...this.#ends, timeMs]
    return true
  }

  endAfter(pane: number): number {
    const afterMs = paneEnd(pane, this.#paneMs)
    return paneOf(this.#ends.find((endMs) => endMs > afterMs) ?? Infinity, this.#paneMs)
  }

  add(pane: number, timeMs: number, value: number): void {
    this.#numbers.add(pane, timeMs, value)
  }

  settle(pane: number, timeMs: number, value: number): void {
    this.#numbers.settle(pane, timeMs, value)
  }

  settleLate(pane: number, timeMs: number, value: number): void {
    this.#numbers.settleLate(pane, timeMs, value)
  }

  value(endPane: number, fn: RangeFunction): number {
    return this.#hasEnded(endPane, fn) ? Number.NaN : this.#numbers.value(endPane, fn)
  }

  settledValue(endPane: number, fn: RangeFunction): number {
    return this.#hasEnded(endPane, fn) ? Number.NaN : this.#numbers.settledValue(endPane, fn)
  }

  paneAfter(pane: number): number {
    return this.#numbers.paneAfter(pane)
  }

  expire(pane: number): void {
    this.#numbers.expire(pane)
    if (this.#ends.length > 0)
      this.#ends = this.#ends.filter((endMs) => endMs > paneEnd(pane, this.#paneMs))
  }

  save(): unknown {
    return { owner: this.#owner, ends: this.#ends, numbers: this.#numbers.save() }
  }

  load({ owner, ends, numbers }: { owner: string; ends: number[]; numbers: number[] }): void {
    this.#owner = owner
    this.#ends = ends
    this.#numbers.load(numbers)
  }

  #hasEnded(endPane: number, fn: RangeFunction): boolean {
    if (this.#ends.length === 0 || fn !== 'last_over_time') return false
    const endMs = this.#ends.findLast((each) => each <= paneEnd(endPane, this.#paneMs))
    return endMs !== undefined && endMs >= this.#numbers.lastTimeUntil(endPane)
  }
}
