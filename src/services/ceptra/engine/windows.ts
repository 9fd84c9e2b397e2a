import type { Bundle } from '../language/bundle.js'
import type { Dialect } from '../language/dialect.js'
import type { NamedQuery } from '../language/rules.js'
import type { Query } from '../language/promql.js'
import { isCounterFunction } from '../language/promql.js'
import { AggregateTree } from './aggregate.js'
import type { Arrival } from './arrivals.js'
import { isBefore } from './arrivals.js'
import { finite } from './clock.js'
import type { DataPoint } from './data-points.js'
import { spread } from './hash.js'
import type { LabelSet } from './label-sets.js'
import type { LabelValues } from './lanes.js'
import { laneKey, LaneLayout } from './lanes.js'
import type { Account } from './memory.js'
import { textBytes } from './memory.js'
import { paneEnd, paneOf } from './panes.js'
import { isSavedPointSeries, makePointSeries } from './point-series.js'
import type { OrderedSeries } from './series.js'
import { makeSeries } from './series.js'

/** `all` has every sample that arrived, and `settled` those up to the event or timer that is evaluated. */
export type View = 'all' | 'settled'

/** What became of a sample: the last two are the limits that can refuse it. */
export type Outcome = 'counted' | 'ignored' | 'budget' | 'lane_domains'

interface Lane {
  readonly values: LabelValues
  series: OrderedSeries[]
  /** The only series of a lane without `group`, without the way through the list. */
  single: OrderedSeries | null
  /** The names of its series, and their positions; null where a lane is a single series. */
  group: Group | null
  /** Its latest event that waits for the watermark. */
  newest: Arrival | null
  isDropped: boolean
  /** How far behind the watermark its sender is, if the watermark does not wait for that sender. */
  behindMs: number
}

interface Group {
  readonly names: string[]
  readonly positions: Map<string, number>
  readonly trees: { readonly query: Query; readonly view: View; readonly tree: AggregateTree }[]
}

interface WindowsPorts {
  readonly position: number
  readonly memory: Account
  readonly backlogMs: number
}

const groupBytes = 1_024
/** Expired samples are freed so many times in a window. */
const sweepsPerWindow = 8

/** The samples of the queries that share a signature, by lane and series. Maps keep the order of insertion, which the log decides,
 *  so every replica folds in the same order. Samples of a query with `offset` are stored that much later. */
export class Windows extends LaneLayout {
  /** The first of its queries. */
  readonly named: NamedQuery
  /** Its position among the windows of the bundle. */
  readonly position: number
  /** The most series that `lane_domains` allows. */
  readonly bound: number
  /** Whether a sample was negative, so that a sum can fall when a sample arrives. */
  hasNegative = false
  /** How far behind the watermark it takes samples beyond `correction`, for rules that no delayed event can undo. */
  readonly backlogMs: number
  readonly #offsetMs: number
  readonly #labelCount: number
  readonly #memory: Account
  readonly #dialect: Dialect
  readonly #isFleet: boolean
  readonly #lanes = new Map<string, Lane>()
  #seriesCount = 0
  #foundFor: LabelValues | null = null
  #found: Lane | undefined
  #sweptAt = -Infinity
  /** With `backlogMs`: the last pane that has been freed. */
  #freedPane = -Infinity
  /** The time of the latest data point that was not counted. A series that appears soon after it may not be new. */
  #droppedMs = -Infinity

  constructor(named: NamedQuery, bundle: Bundle, ports: WindowsPorts) {
    super(named.query, bundle)
    this.named = named
    this.position = ports.position
    this.#memory = ports.memory
    this.backlogMs = ports.backlogMs
    this.#labelCount = bundle.labels.length
    this.#dialect = bundle.dialect
    this.#isFleet = bundle.dialect.fleet === true
    this.#offsetMs = named.query.range.offsetMs
    this.bound = this.seriesLabels.reduce(
      (product, label) => product * (bundle.laneDomains.get(label) ?? Infinity),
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

  /** Whether a sample is within `backlogMs`, and the rest of its window is still there. */
  acceptsBacklog(timeMs: number, watermark: number): boolean {
    const { paneMs, count } = this.window
    return timeMs > watermark - this.backlogMs && paneOf(timeMs, paneMs) - count >= this.#freedPane
  }

  /** Lets the samples of a lane expire by the time of a sender that is so far behind the watermark. */
  detach(values: LabelValues, behindMs: number): void {
    const lane = this.#find(values)
    if (lane !== undefined) lane.behindMs = behindMs
  }

  /** Counts a sample in the view `all`. */
  add(labels: LabelSet, timeMs: number, value: number, point: DataPoint | null): Outcome {
    const { values } = labels
    let lane = this.#laneOf(labels)
    if (lane === null) return 'ignored'
    let position = lane === undefined ? -1 : this.#positionIn(lane, values)
    const isNew = position < 0
    if (lane === undefined || isNew) {
      if (this.#exceedsDomains(lane, values)) return 'lane_domains'
      if (this.#memory.isFull) return 'budget'
      lane ??= this.#addLane(values)
      position = this.#addSeries(
        lane,
        lane.group === null ? '' : this.#seriesName(values),
        this.#make(point !== null),
      )
    } else if (this.#memory.isExhausted) return 'budget'
    const series = lane.single ?? (lane.series[position] as OrderedSeries)
    const before = series.bytes
    const atMs = timeMs + this.#offsetMs
    if (point !== null) series.expect?.(point, this.#startOf(point, timeMs, isNew), atMs)
    series.add(paneOf(atMs, this.window.paneMs), atMs, this.#sample(values, value))
    this.#memory.bytes += series.bytes - before
    if (value < 0) this.hasNegative = true
    if (lane.group !== null) for (const { tree } of lane.group.trees) tree.touch(position)
    return 'counted'
  }

  noteDroppedPoint(timeMs: number): void {
    if (this.#dialect.runs === true) this.#droppedMs = Math.max(this.#droppedMs, timeMs)
  }

  /** The series that holds the samples with these labels. */
  seriesOf(labels: LabelSet): OrderedSeries | undefined {
    const lane = this.#laneOf(labels)
    return lane?.series[this.#positionIn(lane, labels.values)]
  }

  /** Applies a stale marker. @returns the time at which that changes its lane; undefined if it does not. */
  end(labels: LabelSet, timeMs: number, point: DataPoint): number | undefined {
    const [lane, series] = [this.#laneOf(labels), this.seriesOf(labels)]
    const before = series?.bytes ?? 0
    const atMs = timeMs + this.#offsetMs
    if (!lane || series?.end?.(point, atMs) !== true) return undefined
    this.#memory.bytes += series.bytes - before
    for (const { tree } of lane.group?.trees ?? [])
      tree.touch(this.#positionIn(lane, labels.values))
    return paneEnd(paneOf(atMs, this.window.paneMs), this.window.paneMs)
  }

  /** Notes a counted event that waits for the watermark. */
  noteWaiting(arrival: Arrival): void {
    const lane = this.#laneOf(arrival.labels)
    if (lane && (lane.newest === null || isBefore(lane.newest, arrival))) {
      lane.newest = arrival
    }
  }

  /** The latest event of a lane that waits for the watermark. */
  newestOf(values: LabelValues): Arrival | null {
    return this.#find(values)?.newest ?? null
  }

  /** Counts a sample, which `add` has counted, in the view `settled`. */
  settle(arrival: Arrival, value: number, how: 'settle' | 'settleLate'): void {
    const { values, time } = arrival
    const lane = this.#laneOf(arrival.labels)
    if (!lane) return
    if (lane.newest === arrival) lane.newest = null
    const position = this.#positionIn(lane, values)
    const series = lane.single ?? lane.series[position]
    if (series === undefined || this.#offsetMs > 0) return
    const before = series.bytes
    const pane = paneOf(time, this.window.paneMs)
    const sample = this.#sample(values, value)
    if (how === 'settle' && !this.#isFleet) series.settle(pane, time, sample)
    else series.settleLate(pane, time, sample)
    this.#memory.bytes += series.bytes - before
    if (lane.group !== null) for (const { tree } of lane.group.trees) tree.touch(position)
  }

  /** The value of a lane in the window that ends with a moment's pane; undefined when there is none. */
  read(query: Query, values: LabelValues, timeMs: number, wanted: View): number | undefined {
    const lane = this.#find(values)
    if (lane === undefined) return undefined
    const endPane = paneOf(timeMs, this.window.paneMs)
    const view = this.#offsetMs > 0 ? 'all' : wanted
    const value =
      lane.group === null
        ? valueIn(lane.single as OrderedSeries, endPane, query, view)
        : this.#aggregate(lane, lane.group, { query, view, endPane, values })
    if (Number.isNaN(value)) return undefined
    return query.aggregation === 'count' && lane.group === null ? 1 : value
  }

  /** Whether a lane has a sample in a pane after that of a time. */
  hasSampleAfter(values: LabelValues, timeMs: number): boolean {
    const pane = paneOf(timeMs + this.#offsetMs, this.window.paneMs)
    return this.#find(values)?.series.some((series) => series.paneAfter(pane) < Infinity) === true
  }

  /** The start of the first pane after that of a time in which a lane has a sample; Infinity for none. */
  nextSampleAfter(values: LabelValues, timeMs: number): number {
    const { paneMs } = this.window
    let next = Infinity
    for (const series of this.#find(values)?.series ?? []) {
      next = Math.min(next, series.paneAfter(paneOf(timeMs, paneMs)))
    }
    return next * paneMs
  }

  /** The end of the first pane in which a sample of that time enters or leaves the window, other than by arriving. */
  changeBy(timeMs: number): number {
    const { paneMs, count } = this.window
    const pane = paneOf(timeMs + this.#offsetMs, paneMs)
    return paneEnd(this.#offsetMs > 0 ? pane : pane + count, paneMs)
  }

  /** The end of the next pane in which a sample of the lane ends, leaves the window or, with `offset`, enters it. */
  nextChange(values: LabelValues, timeMs: number): number {
    const { paneMs, count } = this.window
    const endPane = paneOf(timeMs, paneMs)
    let next = Infinity
    for (const series of this.#find(values)?.series ?? []) {
      const oldest = series.paneAfter(endPane - count)
      next = Math.min(next, series.endAfter?.(paneOf(timeMs + 1, paneMs) - 1) ?? next)
      if (oldest <= endPane) next = Math.min(next, oldest + count)
      if (this.#offsetMs > 0) next = Math.min(next, series.paneAfter(endPane))
    }
    return paneEnd(next, paneMs)
  }

  /** Frees the samples that no window can reach any more, a few times in each window. */
  sweep(watermark: number): void {
    const { paneMs } = this.window
    const backlogMs = this.#memory.hasSpareRoom ? this.backlogMs : 0
    const pauseMs = Math.max(paneMs, Math.max(this.windowMs, backlogMs) / sweepsPerWindow)
    if (watermark === -Infinity || Math.abs(watermark - this.#sweptAt) < pauseMs) return
    this.#sweptAt = watermark
    this.#foundFor = null
    const keptFromMs = watermark - Math.max(this.correctionMs, backlogMs) - this.windowMs
    this.#freedPane = Math.max(this.#freedPane, paneOf(keptFromMs, paneMs) - 1)
    for (const [key, lane] of this.#lanes) {
      // A lane that punctual senders feed too would grow by the whole distance.
      if (lane.behindMs > 0 && this.#hasCurrentSample(lane, watermark)) lane.behindMs = 0
      const expired = paneOf(keptFromMs - lane.behindMs, paneMs) - 1
      let isThinned = false
      for (const series of lane.series) {
        const before = series.bytes
        series.expire(expired)
        this.#memory.bytes += series.bytes - before
        isThinned ||= series.paneAfter(-Infinity) === Infinity
      }
      if (lane.group !== null) lane.group.trees.length = 0
      if (isThinned) this.#dropEmpty(key, lane)
    }
  }

  save(): unknown {
    const lanes = [...this.#lanes.values()].map(({ values, series, group, behindMs }) => [
      values,
      series.map((each, position) => [group?.names[position] ?? '', each.save()]),
      ...(behindMs > 0 ? [behindMs] : []),
    ])
    return {
      hasNegative: this.hasNegative,
      sweptAt: finite(this.#sweptAt),
      lanes,
      ...(this.backlogMs > 0 && { freedPane: finite(this.#freedPane) }),
      ...(this.#droppedMs > -Infinity && { droppedMs: this.#droppedMs }),
    }
  }

  /** Fills empty windows. */
  load({ hasNegative, sweptAt, lanes, freedPane, droppedMs }: WindowsState): void {
    this.#droppedMs = droppedMs ?? -Infinity
    this.#freedPane = freedPane ?? -Infinity
    this.hasNegative = hasNegative
    this.#sweptAt = sweptAt ?? -Infinity
    for (const [values, members, behindMs = 0] of lanes) {
      const lane = this.#addLane(values)
      lane.behindMs = behindMs
      for (const [name, saved] of members) {
        const series = this.#make(isSavedPointSeries(saved))
        series.load(saved)
        this.#addSeries(lane, name, series)
      }
    }
  }

  /** The clock was reset, so the panes that were freed say nothing about the times to come. */
  rewind(): void {
    this.#droppedMs = -Infinity
    this.#freedPane = -Infinity
  }

  #hasCurrentSample({ series }: Lane, watermark: number): boolean {
    const pane = paneOf(watermark - Math.max(this.windowMs, this.backlogMs / 2), this.window.paneMs)
    return series.some((each) => each.paneAfter(pane) < Infinity)
  }

  /** `lane_domains` limits the values of labels, so the series of OTLP within a lane are limited by the budget alone. */
  #exceedsDomains(lane: Lane | undefined, values: LabelValues): boolean {
    if (values.length === this.#labelCount) return this.#seriesCount >= this.bound
    return lane === undefined && this.#lanes.size >= this.bound
  }

  #seriesName(values: LabelValues): string {
    const key = laneKey(values, this.seriesPositions)
    return values.length > this.#labelCount ? `${key}\0${values[this.#labelCount] ?? ''}` : key
  }

  /** When a counter was zero: at its start, or if that is before the window, at the last export that lacked it. */
  #startOf(
    { startMs, previousExportMs }: DataPoint,
    timeMs: number,
    isNew: boolean,
  ): number | undefined {
    if (startMs === undefined) return undefined
    const fromMs = timeMs - this.windowMs
    const wasAbsent = isNew && startMs <= fromMs && this.#droppedMs <= fromMs
    return (wasAbsent ? (previousExportMs ?? startMs) : startMs) + this.#offsetMs
  }

  #make(isOfPoints: boolean): OrderedSeries {
    const own =
      isOfPoints && this.#dialect.runs === true
        ? makePointSeries(this.named.query, this.window)
        : undefined
    return own ?? makeSeries(this.named.query, this.window, this.#dialect)
  }

  #sample(values: LabelValues, value: number): number {
    return this.itemPosition < 0 ? value : spread(values[this.itemPosition] ?? '')
  }

  /** The lane of an event's samples; null if the query does not select them. */
  #laneOf({ values, lanes }: LabelSet): Lane | null | undefined {
    let lane = lanes[this.position] as Lane | null | undefined
    if (lane === undefined || lane?.isDropped === true) {
      lane = this.selects(values) ? this.#find(values) : null
      lanes[this.position] = lane
    }
    if (lane) {
      this.#found = lane
      this.#foundFor = values
    }
    return lane
  }

  /** The lane of an event. It is asked for by every query and rule in turn, so the last answer is kept. */
  #find(values: LabelValues): Lane | undefined {
    if (values !== this.#foundFor) {
      this.#found = this.#lanes.get(this.keyOf(values))
      this.#foundFor = values
    }
    return this.#found
  }

  #positionIn({ group }: Lane, values: LabelValues): number {
    return group === null ? 0 : (group.positions.get(this.#seriesName(values)) ?? -1)
  }

  #addLane(values: LabelValues): Lane {
    // Counters cannot share a series, so a query without an aggregation adds up those of a lane.
    const hasCounters =
      values.length > this.#labelCount && isCounterFunction(this.named.query.range.fn)
    const group = this.isSingle && !hasCounters ? null : newGroup()
    const lane = {
      values,
      series: [],
      single: null,
      group,
      newest: null,
      isDropped: false,
      behindMs: 0,
    }
    this.#lanes.set(this.keyOf(values), lane)
    this.#foundFor = null
    this.#memory.bytes += laneBytes(lane)
    return lane
  }

  #addSeries(lane: Lane, name: string, series: OrderedSeries): number {
    const position = lane.series.length
    // A literal has no spare room, and most lanes never get a second series.
    if (position === 0) lane.series = [series]
    else lane.series.push(series)
    if (lane.group === null) lane.single = series
    lane.group?.names.push(name)
    lane.group?.positions.set(name, position)
    this.#seriesCount++
    this.#memory.bytes += series.bytes + textBytes([name])
    return position
  }

  #dropEmpty(key: string, lane: Lane): void {
    const { series, group } = lane
    lane.series = []
    lane.group &&= newGroup()
    for (const [position, each] of series.entries()) {
      const name = group?.names[position] ?? ''
      this.#seriesCount--
      this.#memory.bytes -= each.bytes + textBytes([name])
      if (each.paneAfter(-Infinity) < Infinity) this.#addSeries(lane, name, each)
    }
    if (lane.series.length > 0) return
    this.#lanes.delete(key)
    lane.isDropped = true
    this.#memory.bytes -= laneBytes(lane)
  }

  #aggregate(lane: Lane, { trees, names }: Group, { query, view, endPane, values }: Read): number {
    let tree = trees.find((each) => each.query === query && each.view === view)?.tree
    if (tree === undefined) {
      tree = new AggregateTree(query.aggregation ?? 'sum', {
        count: () => lane.series.length,
        valueOf: (at, pane) => valueIn(lane.series[at] as OrderedSeries, pane, query, view),
      })
      trees.push({ query, view, tree })
    }
    if (query.aggregation !== 'topk') return tree.value(endPane)
    const own = this.#positionIn(lane, values)
    const winsTie = (position: number): boolean => (names[position] ?? '') < (names[own] ?? '')
    return own < 0 ? Number.NaN : tree.amongTop(endPane, { own, k: query.k, winsTie })
  }
}

interface Read {
  readonly query: Query
  readonly view: View
  readonly endPane: number
  readonly values: LabelValues
}

interface WindowsState {
  readonly hasNegative: boolean
  readonly sweptAt: number | null
  readonly lanes: readonly [LabelValues, readonly [string, never][], behindMs?: number][]
  readonly droppedMs?: number
  readonly freedPane?: number | null
}

const newGroup = (): Group => ({ names: [], positions: new Map(), trees: [] })

const laneBytes = ({ values, group }: Lane): number =>
  2 * textBytes(values) + (group === null ? 0 : groupBytes)

const valueIn = (series: OrderedSeries, endPane: number, { range }: Query, view: View): number =>
  view === 'all' ? series.value(endPane, range.fn) : series.settledValue(endPane, range.fn)
