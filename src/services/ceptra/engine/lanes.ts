import type { Bundle } from '../language/bundle.js'
import { matchesWhole } from '../language/pattern.js'
import type { Matcher, Query, RangeFunction } from '../language/promql.js'
import type { PaneWindow } from './panes.js'
import { paneEnd, paneOf, paneWindow } from './panes.js'

/** The values of a bundle's labels for one event, in the order of the bundle's label names. In an `isolated` version, a
 *  data point of OTLP has one more: the identity of its series. */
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

/** How a query divides samples into lanes, series and panes. */
export class LaneLayout {
  readonly window: PaneWindow
  readonly windowMs: number
  /** A pane counts samples until the watermark is so far past its last millisecond. */
  readonly correctionMs: number
  /** The labels that tell its series apart. */
  readonly seriesLabels: readonly string[]
  /** Whether a lane is a single series. */
  protected readonly isSingle: boolean
  /** Positions that tell the series of a lane apart; none when a lane needs a single one. */
  protected readonly seriesPositions: readonly number[]
  protected readonly itemPosition: number
  readonly #matches: readonly ((values: LabelValues) => boolean)[]
  readonly #lanePositions: readonly number[]

  constructor(query: Query, { labels, time }: Pick<Bundle, 'labels' | 'time'>) {
    const { range, by } = query
    const positionsOf = (names: readonly string[]): number[] =>
      names.map((name) => labels.indexOf(name)).sort((a, b) => a - b)
    this.window = paneWindow(range.windowMs)
    this.windowMs = this.window.count * this.window.paneMs
    this.correctionMs = Math.max(1, Math.min(time.correctionMs, this.windowMs))
    this.#matches = range.matchers.map((matcher) => compileMatcher(matcher, labels))
    this.#lanePositions = positionsOf(by ?? labels.filter((label) => label !== range.item))
    this.isSingle = isOneSeries(query)
    this.seriesPositions = this.isSingle ? [] : positionsOf(labels)
    this.seriesLabels = this.isSingle && by !== null ? by : labels
    this.itemPosition = labels.indexOf(range.item)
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

  /** Whether the query's matchers select these labels. */
  selects(values: LabelValues): boolean {
    for (const matches of this.#matches) if (!matches(values)) return false
    return true
  }
}

/** Queries with the same signature look at the same samples in the same lanes. */
export function lanesSignature(query: Query): string {
  const { range, by } = query
  const { fn, quantile, item, metric, matchers, windowMs, offsetMs } = range
  const kind = ownSeries.has(fn) ? [fn, quantile, item] : 'numbers'
  return JSON.stringify([kind, metric, matchers, windowMs, offsetMs, by, isOneSeries(query)])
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
