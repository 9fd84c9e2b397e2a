import type { Bundle } from '../../language/bundle.js'
import type { Query } from '../../language/promql.js'
import { finite } from '../clock.js'
import { CounterSeries } from '../counter.js'
import { spread } from '../hash.js'
import type { LabelValues } from '../lanes.js'
import { laneKey, LaneLayout } from '../lanes.js'
import type { PaneWindow, Series } from '../panes.js'
import { NumberSeries, paneOf } from '../panes.js'
import { DistinctSeries, QuantileSeries } from '../sketches.js'

/** One lane of a query: its series by their labels. */
interface Lane {
  readonly values: LabelValues
  readonly series: Map<string, Series>
  /** Its series when it needs a single one, as most do: that saves a lookup for each sample and read. */
  only: Series | undefined
}

/** How many series a query may have, however large its labels' domains are. */
const seriesMax = 1_000_000

/** The samples of one query, by lane and series. Maps keep the order of insertion, which the log decides, so every replica folds
 *  in the same order. */
export class Lanes extends LaneLayout {
  readonly #make: () => Series
  /** The most series. */
  readonly bound: number
  #lanes = new Map<string, Lane>()
  #seriesCount = 0
  #foundFor: LabelValues | null = null
  #found: Lane | undefined
  #sweptAt = -Infinity
  /** Samples without a place, because the query has as many lanes as it may have. */
  overflows = 0

  constructor(query: Query, bundle: Pick<Bundle, 'labels' | 'laneDomains' | 'time'>) {
    super(query, bundle)
    const domains = bundle.laneDomains
    this.#make = () => makeSeries(query, this.window)
    this.bound = this.seriesLabels.reduce(
      (product, label) => Math.min(seriesMax, product * (domains.get(label) ?? defaultDomain)),
      1,
    )
  }

  get size(): number {
    return this.#lanes.size
  }

  /** The labels of the first lanes. */
  labelValues(countMax: number): LabelValues[] {
    const found: LabelValues[] = []
    for (const { values } of this.#lanes.values()) if (found.push(values) === countMax) break
    return found
  }

  /** Counts a sample. @returns whether it belongs to this query and has a place. */
  add(values: LabelValues, timeMs: number, value: number, watermark: number): boolean {
    if (!this.selects(values)) return false
    const series = this.#find(values)?.only ?? this.#seriesOf(values, watermark)
    if (series === null) return false
    const { paneMs } = this.window
    series.expire(paneOf(watermark - 2 * this.windowMs, paneMs) - 1)
    const sample = this.itemPosition < 0 ? value : spread(values[this.itemPosition] ?? '')
    series.add(paneOf(timeMs, paneMs), timeMs, sample)
    return true
  }

  /** The value of an event's lane in the window that ends with a moment's pane; undefined when there is none. */
  read(query: Query, values: LabelValues, timeMs: number): number | undefined {
    const lane = this.#find(values)
    if (lane === undefined) return undefined
    const endPane = paneOf(timeMs, this.window.paneMs)
    const value =
      lane.only?.value(endPane, query.range.fn) ?? this.#aggregate(query, lane, { endPane, values })
    if (query.aggregation === 'count' && lane.only !== undefined && !Number.isNaN(value)) return 1
    return Number.isNaN(value) ? undefined : value
  }

  save(): unknown {
    const lanes = [...this.#lanes].map(([key, { values, series }]) => [
      key,
      values,
      [...series].map(([name, state]) => [name, state.save()]),
    ])
    return { overflows: this.overflows, sweptAt: finite(this.#sweptAt), lanes }
  }

  load(state: LanesState): void {
    this.overflows = state.overflows
    this.#foundFor = null
    this.#sweptAt = state.sweptAt ?? -Infinity
    this.#lanes = new Map(
      state.lanes.map(([key, values, members]) => {
        const series = members.map(([name, saved]) => [name, this.#load(saved)] as const)
        const only = this.seriesPositions.length === 0 ? series[0]?.[1] : undefined
        return [key, { values, series: new Map(series), only }]
      }),
    )
    this.#seriesCount = state.lanes.reduce((total, [, , members]) => total + members.length, 0)
  }

  #load(saved: never): Series {
    const series = this.#make()
    series.load(saved)
    return series
  }

  #seriesOf(values: LabelValues, watermark: number): Series | null {
    const name = laneKey(values, this.seriesPositions)
    const known = this.#find(values)?.series.get(name)
    if (known !== undefined) return known
    this.#sweep(watermark)
    if (this.#seriesCount >= this.bound) {
      this.overflows++
      return null
    }
    const series = this.#make()
    const lane = this.#laneOf(values)
    lane.series.set(name, series)
    if (this.seriesPositions.length === 0) lane.only = series
    this.#seriesCount++
    return series
  }

  /** The lane of an event. It is asked for by every query and rule in turn, so the last answer is kept. */
  #find(values: LabelValues): Lane | undefined {
    if (values !== this.#foundFor) {
      this.#found = this.#lanes.get(this.keyOf(values))
      this.#foundFor = values
    }
    return this.#found
  }

  #laneOf(values: LabelValues): Lane {
    const known = this.#find(values)
    if (known !== undefined) return known
    const lane = { values, series: new Map<string, Series>(), only: undefined }
    this.#lanes.set(this.keyOf(values), lane)
    this.#found = lane
    return lane
  }

  /** Frees what no window can reach any more: once for each window, and when there is no room once for each pane. */
  #sweep(watermark: number): void {
    const pauseMs = this.#seriesCount < this.bound ? this.windowMs : this.window.paneMs
    if (watermark - this.#sweptAt < pauseMs) return
    this.#sweptAt = watermark
    this.#foundFor = null
    const oldest = paneOf(watermark - 2 * this.windowMs, this.window.paneMs)
    for (const [key, { series }] of this.#lanes) {
      for (const [name, { newestPane }] of series) {
        if (newestPane < oldest && series.delete(name)) this.#seriesCount--
      }
      if (series.size === 0) this.#lanes.delete(key)
    }
  }

  #aggregate(
    { aggregation, k, range }: Query,
    { series }: Lane,
    { endPane, values }: { endPane: number; values: LabelValues },
  ): number {
    if (aggregation === 'topk') {
      return ownAmongTop(series, (member) => member.value(endPane, range.fn), {
        own: laneKey(values, this.seriesPositions),
        k,
      })
    }
    const present: number[] = []
    for (const member of series.values()) {
      const value = member.value(endPane, range.fn)
      if (!Number.isNaN(value)) present.push(value)
    }
    return present.length === 0 ? Number.NaN : join(present, aggregation)
  }
}

interface LanesState {
  readonly overflows: number
  readonly sweptAt: number | null
  readonly lanes: readonly [string, LabelValues, readonly [string, never][]][]
}

const defaultDomain = 1_000

function makeSeries({ range }: Query, window: PaneWindow): Series {
  const { fn, quantile } = range
  if (fn === 'rate' || fn === 'increase') return new CounterSeries(window, fn, { legacy: true })
  if (fn === 'quantile_over_time') return new QuantileSeries(window, quantile)
  if (fn === 'distinct_over_time') return new DistinctSeries(window)
  return new NumberSeries(window)
}

/** The value of an event's own series if fewer than k others are larger. Equal ones rank by their labels. */
function ownAmongTop(
  series: ReadonlyMap<string, Series>,
  read: (member: Series) => number,
  { own, k }: { own: string; k: number },
): number {
  const member = series.get(own)
  const value = member === undefined ? Number.NaN : read(member)
  if (Number.isNaN(value)) return value
  let before = 0
  for (const [name, other] of series) {
    const rival = read(other)
    if (rival > value || (rival === value && name < own)) before++
  }
  return before < k ? value : Number.NaN
}

function join(values: readonly number[], aggregation: Query['aggregation']): number {
  const sum = values.reduce((total, value) => total + value, 0)
  switch (aggregation) {
    case 'count':
      return values.length
    case 'avg':
      return sum / values.length
    case 'min':
      return values.reduce((least, value) => Math.min(least, value))
    case 'max':
      return values.reduce((most, value) => Math.max(most, value))
    default:
      return sum
  }
}
