import type { Bundle } from '../language/bundle.js'
import { matchesWhole } from '../language/pattern.js'
import type { Matcher, Query, RangeFunction } from '../language/promql.js'
import { CounterSeries } from './counter.js'
import { spread } from './hash.js'
import type { PaneWindow, Series } from './panes.js'
import { NumberSeries, paneEnd, paneOf, paneWindow } from './panes.js'
import { DistinctSeries, QuantileSeries } from './sketches.js'

/** The values of a bundle's labels for one event, in the order of the bundle's label names. */
export type LabelValues = readonly string[]

/** Names a lane: the values at some positions, each with its length, so that no two combinations read alike. */
export function laneKey(values: LabelValues, positions: readonly number[]): string {
  if (positions.length === 0) return ''
  if (positions.length === 1) return values[positions[0] ?? 0] ?? ''
  let key = ''
  for (const position of positions) {
    const value = values[position] ?? ''
    key += `${value.length}:${value}`
  }
  return key
}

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
export class Lanes {
  readonly window: PaneWindow
  readonly windowMs: number
  /** A pane counts samples until the watermark is so far past its last millisecond. */
  readonly correctionMs: number
  readonly #make: () => Series
  readonly #matches: readonly ((values: LabelValues) => boolean)[]
  readonly #lanePositions: readonly number[]
  /** Positions that tell the series of a lane apart; none when a lane needs a single one. */
  readonly #seriesPositions: readonly number[]
  readonly #itemPosition: number
  /** The most series. */
  readonly bound: number
  #lanes = new Map<string, Lane>()
  #seriesCount = 0
  #foundFor: LabelValues | null = null
  #found: Lane | undefined
  #sweptAt = -Infinity
  /** Samples without a place, because the query has as many lanes as it may have. */
  overflows = 0

  constructor(
    query: Query,
    { labels, laneDomains: domains, time }: Pick<Bundle, 'labels' | 'laneDomains' | 'time'>,
  ) {
    const { range, by } = query
    const positionsOf = (names: readonly string[]): number[] =>
      names.map((name) => labels.indexOf(name)).sort((a, b) => a - b)
    this.#make = () => makeSeries(query, this.window)
    this.window = paneWindow(range.windowMs)
    this.windowMs = this.window.count * this.window.paneMs
    this.correctionMs = Math.max(1, Math.min(time.correctionMs, this.windowMs))
    this.#matches = range.matchers.map((matcher) => compileMatcher(matcher, labels))
    this.#lanePositions = positionsOf(by ?? labels.filter((label) => label !== range.item))
    this.#seriesPositions = isOneSeries(query) ? [] : positionsOf(labels)
    this.#itemPosition = labels.indexOf(range.item)
    this.bound = (isOneSeries(query) && by !== null ? by : labels).reduce(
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

  keyOf(values: LabelValues): string {
    return laneKey(values, this.#lanePositions)
  }

  /** Whether the query counts samples of that time: its window must not have been over when the event came. */
  accepts(timeMs: number, watermark: number): boolean {
    if (timeMs > watermark) return true
    const { paneMs } = this.window
    return paneEnd(paneOf(timeMs, paneMs), paneMs) > watermark - this.correctionMs
  }

  /** Counts a sample. @returns whether it belongs to this query and has a place. */
  add(values: LabelValues, timeMs: number, value: number, watermark: number): boolean {
    for (const matches of this.#matches) if (!matches(values)) return false
    const series = this.#find(values)?.only ?? this.#seriesOf(values, watermark)
    if (series === null) return false
    const { paneMs } = this.window
    series.expire(paneOf(watermark - 2 * this.windowMs, paneMs) - 1)
    const sample = this.#itemPosition < 0 ? value : spread(values[this.#itemPosition] ?? '')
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
        const only = this.#seriesPositions.length === 0 ? series[0]?.[1] : undefined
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
    const name = laneKey(values, this.#seriesPositions)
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
    if (this.#seriesPositions.length === 0) lane.only = series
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
        own: laneKey(values, this.#seriesPositions),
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
const finite = (value: number): number | null => (Number.isFinite(value) ? value : null)

/** Queries with the same signature look at the same samples in the same lanes. */
export function lanesSignature(query: Query): string {
  const { range, by } = query
  const { fn, quantile, item, metric, matchers, windowMs } = range
  const kind = ownSeries.has(fn) ? [fn, quantile, item] : 'numbers'
  return JSON.stringify([kind, metric, matchers, windowMs, by, isOneSeries(query)])
}

const ownSeries: ReadonlySet<RangeFunction> = new Set([
  'quantile_over_time',
  'distinct_over_time',
  'rate',
  'increase',
])

/** Whether a lane can be kept as one series: a bare range is its own, and these pairs give the same over the union of samples. */
function isOneSeries({ aggregation, range }: Query): boolean {
  if (aggregation === null || range.fn === 'distinct_over_time') return true
  const pair = `${aggregation} ${range.fn}`
  return [
    'sum count_over_time',
    'sum sum_over_time',
    'min min_over_time',
    'max max_over_time',
  ].includes(pair)
}

function makeSeries({ range }: Query, window: PaneWindow): Series {
  const { fn, quantile } = range
  if (fn === 'rate' || fn === 'increase') return new CounterSeries(window, fn)
  if (fn === 'quantile_over_time') return new QuantileSeries(window, quantile)
  if (fn === 'distinct_over_time') return new DistinctSeries(window)
  return new NumberSeries(window)
}

function compileMatcher(
  { label, operator, text }: Matcher,
  labels: readonly string[],
): (values: LabelValues) => boolean {
  const position = labels.indexOf(label)
  const value = (values: LabelValues): string => values[position] ?? ''
  switch (operator) {
    case '=':
      return (values) => value(values) === text
    case '!=':
      return (values) => value(values) !== text
    case '=~':
      return (values) => matchesWhole(value(values), text)
    case '!~':
      return (values) => !matchesWhole(value(values), text)
  }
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
