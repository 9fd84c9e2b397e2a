import { Metric } from '../language/metric.js'
import type { Rule } from '../language/rules.js'
import type { Event } from './event.js'
import { partitionKeyOf } from './event.js'
import type { LabelValues, LaneLayout } from './lanes.js'
import { paneEnd, paneOf } from './panes.js'

/** The event under judgement, and in which window. */
export interface Moment {
  readonly event: Pick<Event, 'time' | 'index' | 'offset' | 'payload' | 'headers'>
  readonly values: LabelValues
  /** The windows are those that hold this moment in their last pane. */
  readonly at: number
  readonly watermark: number
  readonly leaderMs: number
  /** Which samples queries see. With `empty` they have no value, and with `zero` those that count or add up are 0. */
  readonly view: 'all' | 'settled' | 'empty' | 'zero'
}

interface QueryValues {
  read(values: LabelValues, at: number, watermark: number, view: Moment['view']): number | undefined
}

/** The finest pane and the longest window among the queries of a rule; 0 when it reads none. */
export interface RuleWindow {
  readonly paneMs: number
  readonly windowMs: number
}

const noWindow: RuleWindow = { paneMs: 0, windowMs: 0 }

export function ruleWindowOf(layouts: readonly LaneLayout[]): RuleWindow {
  if (layouts.length === 0) return noWindow
  return {
    paneMs: Math.min(...layouts.map(({ window }) => window.paneMs)),
    windowMs: Math.max(...layouts.map(({ windowMs }) => windowMs)),
  }
}

/** The last millisecond of the window that holds a moment in its last pane. */
export const windowEndOf = ({ paneMs }: RuleWindow, at: number): number =>
  paneMs === 0 ? at : paneEnd(paneOf(at, paneMs), paneMs)

const noMoment: Moment = {
  event: { time: 0, index: 0, offset: 0, payload: null, headers: {} },
  values: [],
  at: 0,
  watermark: -Infinity,
  leaderMs: 0,
  view: 'empty',
}

const nanoseconds = (ms: number): bigint => BigInt(Number.isFinite(ms) ? ms : 0) * 1_000_000n

/** What the expressions of a bundle are asked about. There is one for a bundle, and `moment` moves on from event to event. */
export class Judgement {
  readonly #labelNames: readonly string[]
  readonly #queries: readonly QueryValues[]
  readonly version: number
  #moment = noMoment
  #labels: Readonly<Record<string, string>> | null = null
  /** That of the rule which is asked. */
  window = noWindow

  constructor(labelNames: readonly string[], version: number, queries: readonly QueryValues[]) {
    this.#labelNames = labelNames
    this.version = version
    this.#queries = queries
  }

  set moment(moment: Moment) {
    this.#moment = moment
    this.#labels = null
    this.window = noWindow
  }

  get moment(): Moment {
    return this.#moment
  }

  get windowEnd(): number {
    return windowEndOf(this.window, this.moment.at)
  }

  get labels(): Readonly<Record<string, string>> {
    this.#labels ??= Object.fromEntries(
      this.#labelNames.map((label, position) => [label, this.moment.values[position] ?? '']),
    )
    return this.#labels
  }

  /** The value of a query for this event and window: none when the event came after that window was over. */
  read(position: number): number | undefined {
    const { values, at, watermark, view } = this.moment
    return this.#queries[position]?.read(values, at, watermark, view)
  }
}

/** The variables of expressions. Whatever costs anything is computed when an expression looks at it. */
export function variablesOf(judgement: Judgement, bindings: Rule['bindings']): object {
  const aliases = [...bindings].map(([alias, queries]) => [alias, metrics(judgement, queries)])
  return Object.assign(new Variables(judgement), Object.fromEntries(aliases) as object)
}

/** A class, because V8 reads getters of an object literal through a dictionary. */
class Variables {
  readonly #judgement: Judgement

  constructor(judgement: Judgement) {
    this.#judgement = judgement
  }

  get payload(): unknown {
    return this.#judgement.moment.event.payload
  }

  get headers(): Event['headers'] {
    return this.#judgement.moment.event.headers
  }

  get labels(): Readonly<Record<string, string>> {
    return this.#judgement.labels
  }

  get partition_key(): string {
    return partitionKeyOf(this.headers)
  }

  get window_start_ns(): bigint {
    return nanoseconds(this.#judgement.windowEnd - this.#judgement.window.windowMs)
  }

  get window_end_ns(): bigint {
    return nanoseconds(this.#judgement.windowEnd)
  }

  get watermark_ns(): bigint {
    return nanoseconds(this.#judgement.moment.watermark)
  }

  get processing_time_ns(): bigint {
    return nanoseconds(this.#judgement.moment.leaderMs)
  }

  get rule_version(): bigint {
    return BigInt(this.#judgement.version)
  }
}

function metrics(judgement: Judgement, queries: ReadonlyMap<string, number>): object {
  const named = [...queries].map(
    ([name, position]) => [name, new Metric(judgement, position)] as const,
  )
  return Object.fromEntries(named)
}
