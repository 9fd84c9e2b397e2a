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
  value: number
  other: Fault | null
}

/** The recent values of one run that a single process would not have sent. */
interface Conflicts {
  readonly count: number
  readonly lastMs: number
}

const reportMs = 15 * 60_000

/** So many conflicts, each so soon after the last, show several processes in one run. A single fall is a reset. Without a start time
 *  every restart is a fall too, so they must come at the pace of exports. */
const mixedRun = {
  withStart: { countMin: 2, gapMsMax: reportMs },
  withoutStart: { countMin: 5, gapMsMax: 90_000 },
}

/** Finds queries that cannot give the right value for the data points they get. It is not part of the replicated state. */
export class SeriesChecks {
  readonly #failures = new Map<Windows, Failures>()
  readonly #tracked = new WeakMap<OrderedSeries, Tracked>()
  readonly #conflicts = new WeakMap<OrderedSeries, Map<DataPoint['run'], Conflicts>>()
  readonly #hasRuns: boolean
  #nowMs = 0

  constructor({ runs }: Dialect) {
    this.#hasRuns = runs === true
  }

  /** Notes a data point that windows have counted. */
  observe(windows: Windows, arrival: Arrival, point: DataPoint, value: number): void {
    const { query } = windows.named
    this.#nowMs = arrival.leaderMs
    const fault = this.#faultOf(windows, arrival, point, value)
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

  #faultOf(windows: Windows, arrival: Arrival, point: DataPoint, value: number): Fault | null {
    const isCounter = isCounterFunction(windows.named.query.range.fn)
    if (isCounter && point.isDelta) return 'deltas'
    const stored = windows.seriesOf(arrival.labels)
    if (stored === undefined) return null
    return isCounter && this.#hasRuns
      ? this.#noteConflict(stored, point.run, stored.lastConflictOf?.(point) ?? -Infinity)
      : this.#overlapOf(stored, point, { time: arrival.time, value, windowMs: windows.windowMs })
  }

  /** Processes that begin a series in the same millisecond have the same run. */
  #noteConflict(stored: OrderedSeries, run: DataPoint['run'], atMs: number): Fault | null {
    if (atMs === -Infinity) return null
    const byRun = this.#conflicts.get(stored) ?? new Map<DataPoint['run'], Conflicts>()
    const { count: before = 0, lastMs = -Infinity } = byRun.get(run) ?? {}
    if (atMs <= lastMs) return null
    const { countMin, gapMsMax } = run === undefined ? mixedRun.withoutStart : mixedRun.withStart
    const count = atMs - lastMs <= gapMsMax ? before + 1 : 1
    for (const [other, each] of byRun) if (each.lastMs < atMs - reportMs) byRun.delete(other)
    this.#conflicts.set(stored, byRun.set(run, { count, lastMs: atMs }))
    return count >= countMin ? 'processes' : null
  }

  #overlapOf(
    stored: OrderedSeries,
    { series, run }: DataPoint,
    { time, value, windowMs }: Record<'time' | 'value' | 'windowMs', number>,
  ): Fault | null {
    const tracked = this.#tracked.get(stored)
    if (tracked === undefined || time - tracked.time > windowMs) {
      this.#tracked.set(stored, { series, run, time, value, other: null })
      return null
    }
    if (tracked.series !== series || tracked.run !== run) {
      tracked.other = tracked.series === series ? 'processes' : 'series'
      return time === tracked.time ? tracked.other : null
    }
    const { other } = tracked
    const isClash = time === tracked.time && value !== tracked.value
    tracked.time = time
    tracked.value = value
    tracked.other = null
    return other ?? (isClash ? this.#noteConflict(stored, run, time) : null)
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
