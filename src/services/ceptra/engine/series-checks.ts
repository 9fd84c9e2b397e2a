import { isCounterFunction } from '../language/promql.js'
import type { Query } from '../language/promql.js'
import type { Arrival } from './arrivals.js'
import type { DataPoint } from './data-points.js'
import type { Finding } from './field-types.js'
import { lanesSignature } from './lanes.js'
import type { Windows } from './windows.js'

interface Observed {
  readonly signature: string
  previous: { readonly lane: string; readonly time: number; readonly series: string } | null
  failed: number
  failedAtMs: number
}

const reportMs = 15 * 60_000

/** Finds queries that cannot give the right value for the data points they get. It is not part of the replicated state. */
export class SeriesChecks {
  readonly #observed = new Map<Windows, Observed>()
  #nowMs = 0

  /** Notes a data point that windows have counted. */
  observe(
    windows: Windows,
    { values, time, leaderMs }: Arrival,
    { series, isDelta }: DataPoint,
  ): void {
    const { query } = windows.named
    const isCounter = isCounterFunction(query.range.fn)
    this.#nowMs = leaderMs
    if (isCounter ? !isDelta : query.aggregation !== null) return
    const observed = this.#observed.get(windows) ?? {
      signature: lanesSignature(query),
      previous: null,
      failed: 0,
      failedAtMs: 0,
    }
    const { previous } = observed
    const lane = windows.keyOf(values)
    this.#observed.set(windows, observed)
    observed.previous = { lane, time, series }
    const isMixed = previous?.lane === lane && previous.time === time && previous.series !== series
    if (!isCounter && !isMixed) return
    observed.failed++
    observed.failedAtMs = leaderMs
  }

  findingOf(name: string, query: Query): Finding | undefined {
    const cause = this.#observed.size === 0 ? null : causeOf(query)
    if (cause === null) return undefined
    const signature = lanesSignature(query)
    const observed = [...this.#observed.values()].find((each) => each.signature === signature)
    if (observed === undefined || observed.failed === 0) return undefined
    const isRecent = this.#nowMs - observed.failedAtMs < reportMs
    return { failed: observed.failed, lastError: `query ${name}: ${cause}`, isFailing: isRecent }
  }
}

/** The other functions have a meaning over the samples of several series. */
function causeOf({ range: { fn } }: Query): string | null {
  if (isCounterFunction(fn))
    return `${fn} needs cumulative values, but gets deltas; use sum_over_time`
  if (fn !== 'last_over_time') return null
  return 'a lane has several series, of which only the last is read; aggregate them, for example with max by (…)'
}
