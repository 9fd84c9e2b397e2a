import { readsVariable } from '../../language/analysis.js'
import type { Bundle } from '../../language/bundle.js'
import type { Expression } from '../../language/cel.js'
import type { Rule } from '../../language/rules.js'
import { eventVariables } from '../../language/rules.js'
import type { Arrival, KeptEvent } from '../arrivals.js'
import { flag, LazyEvent } from '../arrivals.js'
import type { BundleHealth } from '../bundle-health.js'
import type { PipelineClock } from '../clock.js'
import { derivedId } from '../hash.js'
import type { Health } from '../health.js'
import { typeOf, valueAt } from '../health.js'
import type { LabelValues } from '../lanes.js'
import { laneKey } from '../lanes.js'
import type { Account } from '../memory.js'
import type { Outages } from '../outages.js'
import { payloadCharactersMax, payloadOf, readingsOf, render } from '../payload.js'
import type { Basis, Firing, Match, PipelineCounts } from '../pipeline.js'
import type { QueryReader } from '../query-reader.js'
import type { Judgement, Moment, RuleWindow } from '../scope.js'
import { ruleWindowOf, variablesOf } from '../scope.js'
import type { Position, Uncounted } from '../uncounted.js'
import { overtakenMessage } from '../uncounted.js'
import type { Windows } from '../windows.js'
import type { LaneTable, TimerQueue } from './lane-table.js'

/** How far a bundle has read the log. Plain data. */
export interface Progress {
  /** The last event that it took. */
  index: number
  offset: number
  leaderMs: number
  /** Whether any event has arrived after one with a later time. */
  sawDisorder: boolean
  /** Whether the events of one lane and instant have come in several requests. */
  sawSplitInstant?: true
}

/** What the rules of a bundle share. */
export interface RuleContext {
  readonly partition: string
  readonly bundle: Bundle
  readonly judgement: Judgement
  readonly queries: readonly QueryReader[]
  readonly clock: PipelineClock
  readonly outages: Outages
  readonly timers: TimerQueue
  readonly memory: Account
  readonly counts: PipelineCounts
  readonly uncounted: Uncounted
  readonly health: BundleHealth
  readonly progress: Progress
  readonly emit: (firing: Firing) => void
}

/** A rule with its lanes. An event goes through `arrive` and later `settle`, or, if it is behind the watermark, through `arrive`
 *  and `correct` at once. */
export interface RuleRunner {
  readonly evaluator: Evaluator
  readonly tables: readonly Pick<LaneTable<never>, 'save' | 'load' | 'expireBefore'>[]
  readonly pendingCount: number
  readonly alertCount: number
  /** Whether `settle` does nothing for an event that came in order and has no flag. */
  readonly isIdle?: boolean
  /** Whether the event would add a lane, or a pending match to one. */
  needsRoom(arrival: Arrival): boolean
  /** The charge for the lane that the event would add. Without this method, `needsRoom` is asked only when memory is full. */
  newLaneBytes?(arrival: Arrival): number
  /** The event has arrived; earlier ones may still come. */
  arrive?(arrival: Arrival): void
  /** All events of one millisecond that a request has in a row have arrived. */
  endArrivals?(): void
  /** All events of one millisecond are settled. */
  endInstant?(): void
  /** All events of an entry have arrived. */
  endEntry?(): void
  /** Whether an event that adds no sample to its windows may still match. */
  mayMatchAgain?(arrival: Arrival): boolean
  /** Whether the rule has forgotten what it would need for an event that the watermark has gone back to. */
  hasForgotten?(arrival: Arrival, passed: number): boolean
  /** The watermark has passed the event. @param isStale whether an earlier event arrived after it. */
  settle(arrival: Arrival, isStale: boolean): void
  /** The event arrived behind the watermark. @returns false if it is too late to count. */
  correct(arrival: Arrival): boolean
  /** A stale marker ends a series of this lane, so its windows change at that time without an event. */
  expectChange?(values: LabelValues, atMs: number): void
  /** The clock was reset to this time: no lane may remember a later one. */
  rewind(nowMs: number): void
  /** Takes over what the same rule of the former version knew from before the log that this version has read. */
  adopt?(former: RuleRunner, handover: Handover): void
  /** Fires the pending matches that have waited for longer than this. It is called only on a version that is being replaced. */
  fireOlderThan?(withinMs: number): void
  /** The former version has announced what a waiting event may fire, so this one must not fire it again. */
  takeOver?(arrival: Arrival): void
  ongoing(): Match[]
}

export interface Handover {
  /** The first entry that this version has read. */
  readonly from: number
  /** Converts label values of the former version. */
  readonly valuesOf: (former: LabelValues) => LabelValues
}

/** A match without its id. */
export type Draft = Omit<Match, 'id'>

/** Evaluates the expressions of one rule, and makes its derived events. */
export class Evaluator {
  readonly rule: Rule
  /** Its position among the rules of the bundle. */
  readonly position: number
  readonly context: RuleContext
  /** The windows that its condition reads. */
  readonly windows: readonly Windows[]
  /** Whether its version has the flag `fleet`: it sees whole instants, and events that are older than their lane. */
  readonly isFleet: boolean
  /** The latest time at which one of its conditions may have been true. */
  lastTrueAt = -Infinity
  readonly health: Health
  readonly #variables: object
  readonly #window: RuleWindow
  readonly #lanePositions: readonly number[]
  readonly #readsEvent: boolean
  readonly #sums: readonly Windows[]
  readonly #isMonotonic: boolean

  constructor(rule: Rule, position: number, context: RuleContext) {
    const { bundle, judgement, queries } = context
    this.rule = rule
    this.position = position
    this.context = context
    this.isFleet = bundle.dialect.fleet === true
    this.health = context.health.rules[position] as Health
    const read = rule.condition.queries.flatMap((at) => queries[at] ?? [])
    this.windows = [...new Set(read.map(({ lanes }) => lanes))]
    this.#sums = read.flatMap(({ query, lanes }) =>
      query.range.fn === 'sum_over_time' ? lanes : [],
    )
    this.#isMonotonic = rule.condition.isMonotonic
    this.#variables = variablesOf(judgement, rule.bindings)
    this.#window = ruleWindowOf(rule.queries.flatMap((at) => queries[at]?.lanes ?? []))
    this.#lanePositions = rule.by.map((label) => bundle.labels.indexOf(label))
    this.#readsEvent = [
      ...(rule.absentMs === null ? [rule.when] : []),
      ...rule.payload.map(({ expression }) => expression),
      ...[...rule.labels, ...rule.annotations].flatMap(({ parts }) => parts),
    ].some((part) => typeof part !== 'string' && readsVariable(part.ast, eventVariables))
  }

  /** Whether a true condition stays true when its windows gain samples. */
  get isMonotonic(): boolean {
    if (!this.#isMonotonic || this.#sums.length === 0) return this.#isMonotonic
    return !this.#sums.some(hasNegative)
  }

  get window(): RuleWindow {
    return this.#window
  }

  laneOf(values: LabelValues): string {
    return laneKey(values, this.#lanePositions)
  }

  /** Makes an event the subject of the following calls. */
  atEvent(arrival: Arrival, view: Moment['view'], at = arrival.time): this {
    const { judgement, clock } = this.context
    const { moment } = judgement
    if (moment.event !== arrival || moment.view !== view || moment.at !== at) {
      const { values, leaderMs } = arrival
      judgement.moment = { event: arrival, values, at, watermark: clock.watermark, leaderMs, view }
    }
    judgement.window = this.#window
    return this
  }

  /** Makes a lane the subject of the following calls, with its last event. */
  atTimer({ values, last }: { values: LabelValues; last: KeptEvent }, at: number): this {
    const { judgement, clock, progress } = this.context
    const [event, { watermark }, { leaderMs }] = [new LazyEvent(last), clock, progress]
    judgement.moment = { event, values, at, watermark, leaderMs, view: 'settled' }
    judgement.window = this.#window
    return this
  }

  /** The value of a condition; undefined when it has none, which counts as an error. */
  test(expression: Expression = this.rule.when): unknown {
    const value = expression.attempt(this.#variables)
    this.health.note(expression, this.#variables, value)
    if (value === false) return value
    if (value === true) this.noteTrue(this.context.judgement.moment.at)
    if (value === undefined) this.context.counts.errors++
    else if (value === true) this.health.noteMatch()
    else if (value !== null) {
      this.health.fail(`\`${expression.source.trim()}\` is ${typeOf(value)}, not true or false`)
    }
    return value
  }

  /** Sets the variable `steps` of a sequence that names its steps. */
  bindSteps(steps: object): void {
    Object.assign(this.#variables, { steps })
  }

  /** A field of a variable for the current subject; null if it is missing. */
  valueAt(path: readonly string[]): unknown {
    return valueAt(this.#variables, path)
  }

  /** Whether a condition is true. A missing value is not counted: the event was tested before, or there is none. */
  holds(expression: Expression = this.rule.when): boolean {
    const holds = expression.attempt(this.#variables) === true
    if (holds) this.noteTrue(this.context.judgement.moment.at)
    return holds
  }

  noteTrue(at: number): void {
    if (at > this.lastTrueAt) this.lastTrueAt = at
  }

  /** Whether the condition would be true in the current lane if its windows were empty, as `count < 5` is. */
  holdsWhenEmpty(): boolean {
    const { judgement } = this.context
    const { moment } = judgement
    const enter = (view: Moment['view']): this => {
      judgement.moment = { ...moment, view }
      judgement.window = this.#window
      return this
    }
    const holds = enter('zero').holds() || enter('empty').holds()
    enter(moment.view)
    return holds
  }

  /** Evaluates what the rule says about the current subject. */
  draft(basis: Omit<Basis, 'until'>): Draft {
    const { rule } = this
    const { judgement, counts, progress } = this.context
    const { event, values, at } = judgement.moment
    const { windowEnd } = judgement
    return {
      lane: this.laneOf(values),
      values,
      windowEnd,
      time: basis.cut === 'time' ? at : event.time,
      at,
      since: windowEnd,
      data: payloadOf(rule, this.#variables, { counts, charactersMax: payloadCharactersMax }),
      ...(rule.labels.length + rule.annotations.length > 0 && {
        labels: render(rule.labels, this.#variables, counts),
        annotations: render(rule.annotations, this.#variables, counts),
      }),
      readings: readingsOf(rule, judgement),
      index: event.index,
      offset: event.offset,
      basis: {
        ...basis,
        until: { index: progress.index, offset: progress.offset },
        ...(this.isFleet && { fleet: true }),
        ...(this.context.bundle.dialect.isolated === true && { isolated: true }),
        ...(this.context.bundle.dialect.runs === true && { runs: true }),
      },
    }
  }

  /** Emits the beginning of an alert. @param kind distinguishes the ids of two alerts of one event. */
  fire(draft: Draft, kind = 'firing'): Match {
    const match = { ...draft, id: this.#idOf(draft, kind, draft.windowEnd) }
    this.context.emit({ ...match, rule: this.rule, status: 'firing' })
    return match
  }

  resolve(match: Match, time: number): void {
    const end = { id: this.#idOf(match, 'resolved', time), windowEnd: time, time }
    this.context.emit({ ...match, ...end, rule: this.rule, status: 'resolved' })
  }

  /** What a lane keeps of its last event. The copy frees the text of the request. */
  keep({ time, index, offset, line }: Arrival): KeptEvent {
    return { time, index, offset, line: this.#readsEvent ? structuredClone(line) : '' }
  }

  /** Whether the event may add to the rule's state. A refusal is reported. */
  admits(arrival: Arrival): boolean {
    if (arrival.has(this.position, flag.denied)) return false
    if (!this.context.memory.isExhausted) return true
    this.refuse(arrival)
    return false
  }

  /** Reports that the rule had no room for an event. */
  refuse(event: Position): void {
    const { uncounted, memory } = this.context
    uncounted.refuse(event, { subject: `rule ${this.rule.name}`, cause: 'budget' }, memory.refusal)
  }

  /** Reports that an event cannot count, because later events of its lane were evaluated before it came. */
  noteOvertaken(event: Position): void {
    const { uncounted } = this.context
    uncounted.note(event, 'late', overtakenMessage(this.rule.name))
    uncounted.remember(event, { subject: `rule ${this.rule.name}`, cause: 'late' })
  }

  #idOf({ index, offset, lane }: Draft, kind: string, windowEnd: number): string {
    const { partition, bundle } = this.context
    const identity = [partition, bundle.name, bundle.version, this.rule.name]
    return derivedId([...identity, index, offset, lane, kind, windowEnd])
  }
}

const hasNegative = (windows: Windows): boolean => windows.hasNegative

/** The charge for a match that a lane keeps. */
export const matchBytes = ({ values, data, labels, annotations, readings }: Draft): number =>
  768 + 2 * JSON.stringify([values, data, labels, annotations, readings]).length
