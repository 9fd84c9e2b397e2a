import type { Bundle } from '../../language/bundle.js'
import type { Expression } from '../../language/cel.js'
import type { Rule } from '../../language/rules.js'
import type { Alert } from './alerts.js'
import { Alerts } from './alerts.js'
import type { Deadline } from './deadlines.js'
import { Deadlines } from './deadlines.js'
import { derivedId } from '../hash.js'
import { laneKey } from '../lanes.js'
import { payloadCharactersMax, payloadOf, readingsOf } from '../payload.js'
import type { Match } from '../pipeline.js'
import type { QueryValues } from './query-values.js'
import type { Judgement, RuleWindow } from '../scope.js'
import { ruleWindowOf, variablesOf, windowEndOf } from '../scope.js'

/** What a rule works in. */
export interface Surroundings {
  readonly partition: string
  readonly bundle: Bundle
  readonly judgement: Judgement
  readonly queries: readonly QueryValues[]
  readonly bounded: boolean
}

/** The alerts or deadlines that a rule may keep, unless `lane_domains` allows one of its labels more values. */
const keptMaxDefault = 100_000

/** A rule with what it remembers: alerts that go on, and absences that are not yet certain. */
export class RuleState {
  readonly rule: Rule
  readonly #identity: readonly (string | number)[]
  readonly #judgement: Judgement
  /** What its expressions see. */
  readonly variables: object
  readonly #positions: readonly number[]
  readonly #window: RuleWindow
  readonly #payloadRoom: number
  readonly #alerts: Alerts | null
  readonly #deadlines: Deadlines<Match> | null

  constructor(rule: Rule, { partition, bundle, judgement, queries, bounded }: Surroundings) {
    this.rule = rule
    this.#identity = [partition, bundle.name, bundle.version, rule.name]
    this.#judgement = judgement
    this.variables = variablesOf(judgement, rule.bindings)
    this.#positions = rule.by.map((label) => bundle.labels.indexOf(label))
    const windows = rule.queries.flatMap((position) => queries[position]?.lanes ?? [])
    this.#window = ruleWindowOf(windows)
    this.#payloadRoom = bounded ? payloadCharactersMax : Infinity
    const keptMax = Math.max(
      bounded ? keptMaxDefault : Infinity,
      ...rule.by.map((label) => bundle.laneDomains.get(label) ?? 0),
    )
    this.#alerts = rule.holdMs === null ? null : new Alerts(rule.holdMs, keptMax)
    this.#deadlines = rule.unless === null ? null : new Deadlines(rule.unless.withinMs, keptMax)
  }

  get overflows(): number {
    return (this.#deadlines?.overflows ?? 0) + (this.#alerts?.overflows ?? 0)
  }

  get alertCount(): number {
    return this.#alerts?.size ?? 0
  }

  get pendingCount(): number {
    return this.#deadlines?.size ?? 0
  }

  /** Whether time alone may make it fire or end. */
  get waiting(): boolean {
    return this.alertCount > 0 || this.#deadlines?.waiting === true
  }

  /** Judges the event under judgement. @returns what fires at once. */
  judge(counts: { errors: number }, watermark: number): Match | null {
    const { event, at, values } = this.#judgement.moment
    const isNewest = at !== event.time
    if (isNewest && !this.#judgesAgain(event.time, at)) return null
    this.#judgement.window = this.#window
    const { unless, when } = this.rule
    if (unless !== null && this.#holds(unless.when, counts)) {
      this.#deadlines?.prevent(laneKey(values, this.#positions), at, watermark)
    }
    if (!this.#holds(when, counts)) return null
    const lane = laneKey(values, this.#positions)
    if (this.#deadlines === null && this.#alerts?.extend(lane, this.#judgement.windowEnd) === true)
      return null
    const match = this.#match(lane, counts)
    if (this.#deadlines === null) return this.#begin(match)
    this.#deadlines.arm({ lane, since: at, what: match }, watermark)
    return null
  }

  /** Whether `takeDue` has anything to do. */
  isDue(watermark: number): boolean {
    return this.#alerts?.isDue(watermark) === true || this.#deadlines?.isDue(watermark) === true
  }

  /** What is over or certain by now. */
  takeDue(watermark: number): { readonly status: 'firing' | 'resolved'; readonly match: Match }[] {
    const fired = this.#deadlines?.takeOver(watermark).flatMap((deadline) => this.#absent(deadline))
    const ended = this.#alerts?.takeEnded(watermark).map((alert) => this.#ended(alert))
    return [
      ...(fired ?? []).map((match) => ({ status: 'firing', match }) as const),
      ...(ended ?? []).map((match) => ({ status: 'resolved', match }) as const),
    ]
  }

  /** Whether its condition holds for the event under judgement, whatever else it remembers. */
  matches(): boolean {
    this.#judgement.window = this.#window
    return this.#holds(this.rule.when, { errors: 0 })
  }

  /** The alerts that go on, each as the event that told of it. */
  ongoing(): Match[] {
    return [...(this.#alerts?.active ?? [])].map((alert) =>
      this.#told(alert, 'firing', alert.since),
    )
  }

  /** The values of the queries that the rule reads, for the event under judgement. */
  readings(): Record<string, number | null> {
    return readingsOf(this.rule, this.#judgement)
  }

  save(): unknown {
    const unheld = this.#alerts?.overflows ?? 0
    return {
      alerts: this.#alerts?.save() ?? null,
      ...(unheld > 0 && { unheld }),
      deadlines: this.#deadlines?.save() ?? null,
    }
  }

  load(state: {
    readonly alerts: readonly Alert[] | null
    readonly unheld?: number
    readonly deadlines: unknown
  }): void {
    this.#alerts?.load(state.alerts ?? [], state.unheld ?? 0)
    if (state.deadlines !== null) this.#deadlines?.load(state.deadlines as never)
  }

  /** A late event is judged in the newest window too, where it may tip the scales; not by rules that look at it alone. */
  #judgesAgain(own: number, newest: number): boolean {
    if (this.#window.paneMs === 0 || this.rule.unless !== null) return false
    return windowEndOf(this.#window, newest) !== windowEndOf(this.#window, own)
  }

  #holds(expression: Expression, counts: { errors: number }): boolean {
    const value = expression.attempt(this.variables)
    if (value === undefined) counts.errors++
    return value === true
  }

  #match(lane: string, counts: { errors: number }): Match {
    const { event, values, at } = this.#judgement.moment
    const { windowEnd } = this.#judgement
    return {
      id: this.#id([event.index, event.offset, lane, 'firing', windowEnd]),
      lane,
      values,
      windowEnd,
      time: event.time,
      at,
      since: windowEnd,
      data: payloadOf(this.rule, this.variables, { counts, charactersMax: this.#payloadRoom }),
      readings: this.readings(),
      index: event.index,
      offset: event.offset,
    }
  }

  #begin(match: Match): Match {
    const { lane, values, data, windowEnd, at, readings, index, offset } = match
    this.#alerts?.start({
      lane,
      values,
      data,
      since: windowEnd,
      last: windowEnd,
      at,
      readings,
      index,
      offset,
    })
    return match
  }

  /** No event prevented it: it fires when that is certain, unless its alert goes on. */
  #absent({ lane, since, what }: Deadline<Match>): Match[] {
    const windowEnd = since + (this.rule.unless?.withinMs ?? 0)
    if (this.#alerts?.extend(lane, windowEnd) === true) return []
    const id = this.#id([what.index, what.offset, lane, 'firing', windowEnd])
    return [this.#begin({ ...what, id, windowEnd, since: windowEnd, time: windowEnd })]
  }

  #ended(alert: Alert): Match {
    return this.#told(alert, 'resolved', this.#alerts?.endOf(alert) ?? alert.last)
  }

  #told(alert: Alert, status: 'firing' | 'resolved', windowEnd: number): Match {
    const { lane, values, since, data, at, readings, index, offset } = alert
    const id = this.#id([index, offset, lane, status, windowEnd])
    const moment = {
      windowEnd,
      time: status === 'firing' && this.#deadlines === null ? at : windowEnd,
      at,
      since,
    }
    return { id, lane, values, ...moment, data, readings, index, offset }
  }

  #id(parts: readonly (string | number)[]): string {
    return derivedId([...this.#identity, ...parts])
  }
}
