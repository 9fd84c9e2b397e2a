import type { Dialect } from '../language/dialect.js'
import { isCounterFunction } from '../language/promql.js'
import type { Query } from '../language/promql.js'
import type { Arrival } from './arrivals.js'
import type { DataPoint } from './data-points.js'
import type { Finding } from './field-types.js'
import { lanesSignature } from './lanes.js'
import type { OrderedSeries } from './series.js'
import type { Windows } from './windows.js'

/** `series` and `processes` mean that the points of several take turns in one stored series. */
type Fault = 'deltas' | 'series' | 'processes'

interface Failures {
  readonly signature: string
  /** By fault: how often it was found, and the leader's time at the last. */
  readonly faults: Map<Fault, { readonly count: number; readonly atMs: number }>
}

/** One of the runs that feed a stored series. If it returns after another, the two overlap; a successor alone is no fault. */
interface Tracked extends Pick<DataPoint, 'series' | 'run'> {
  time: number
  other: Fault | null
}

const reportMs = 15 * 60_000

/** Finds queries that cannot give the right value for the data points they get. It is not part of the replicated state. */
export class SeriesChecks {
  readonly #failures = new Map<Windows, Failures>()
  readonly #tracked = new WeakMap<OrderedSeries, Tracked>()
  readonly #hasRuns: boolean
  #nowMs = 0

  constructor({ runs }: Dialect) {
    this.#hasRuns = runs === true
  }

  /** Notes a data point that windows have counted. */
  observe(windows: Windows, arrival: Arrival, point: DataPoint): void {
    const { query } = windows.named
    const isCounter = isCounterFunction(query.range.fn)
    this.#nowMs = arrival.leaderMs
    if (isCounter && !point.isDelta && this.#hasRuns) return
    const fault = isCounter && point.isDelta ? 'deltas' : this.#overlapOf(windows, arrival, point)
    if (fault === null) return
    const failures: Failures = this.#failures.get(windows) ?? {
      signature: lanesSignature(query),
      faults: new Map(),
    }
    this.#failures.set(windows, failures)
    failures.faults.set(fault, {
      count: (failures.faults.get(fault)?.count ?? 0) + 1,
      atMs: this.#nowMs,
    })
  }

  findingOf(name: string, query: Query): Finding | undefined {
    if (this.#failures.size === 0) return undefined
    const signature = lanesSignature(query)
    const failures = [...this.#failures.values()].find((each) => each.signature === signature)
    const latestFirst = [...(failures?.faults ?? [])].sort(([, a], [, b]) => b.atMs - a.atMs)
    for (const [fault, { count, atMs }] of latestFirst) {
      const cause = causeOf(query, fault)
      const isFailing = this.#nowMs - atMs < reportMs
      if (cause !== null) return { failed: count, lastError: `query ${name}: ${cause}`, isFailing }
    }
    return undefined
  }

  #overlapOf(
    windows: Windows,
    { labels, time }: Arrival,
    { series, run }: DataPoint,
  ): Fault | null {
    const stored = windows.seriesOf(labels)
    if (stored === undefined) return null
    const tracked = this.#tracked.get(stored)
    if (tracked === undefined || time - tracked.time > windows.windowMs) {
      this.#tracked.set(stored, { series, run, time, other: null })
      return null
    }
    if (tracked.series !== series || tracked.run !== run) {
      tracked.other = tracked.series === series ? 'processes' : 'series'
      return time === tracked.time ? tracked.other : null
    }
    const { other } = tracked
    tracked.time = time
    tracked.other = null
    return other
  }
}

/** @returns null if the query has a meaning over the pooled samples. */
function causeOf({ range: { fn } }: Query, fault: Fault): string | null {
  if (fault === 'deltas') return `${fn} needs cumulative values, but gets deltas; use sum_over_time`
  if (fn !== 'last_over_time' && !isCounterFunction(fn)) return null
  return fault === 'series'
    ? 'a lane has several series, of which only the last is read; aggregate them, for example with max by (…)'
    : 'several processes report the same series; give each its own resource attribute service.instance.id'
}
