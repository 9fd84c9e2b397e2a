import type { Bundle } from '../language/bundle.js'
import type { Expression } from '../language/cel.js'
import { toPlain } from '../language/cel.js'
import type { Rule } from '../language/rules.js'
import type { Alert } from './alerts.js'
import { Alerts } from './alerts.js'
import type { Deadline } from './deadlines.js'
import { Deadlines } from './deadlines.js'
import { derivedId } from './hash.js'
import type { LabelValues } from './lanes.js'
import { laneKey } from './lanes.js'
import type { QueryValues } from './query-values.js'
import type { Judgement, RuleWindow } from './scope.js'
import { variablesOf, windowEndOf } from './scope.js'

/** What fired: plain data, so that it can wait in a snapshot. */
export interface Match {
  readonly id: string
  readonly lane: string
  readonly values: LabelValues
  /** The last millisecond of the window that was judged. */
  readonly windowEnd: number
  /** When it happened: the time of the event, or when an absence was certain. */
  readonly time: number
  /** The moment that was judged: the event's own, or for a late one also that of the newest. */
  readonly at: number
  /** When the alert began: the window end of its first match. */
  readonly since: number
  readonly data: Readonly<Record<string, unknown>>
  /** The values that the rule's queries had. */
  readonly readings: Readonly<Record<string, number | null>>
  /** The event that decided. */
  readonly index: number
  readonly offset: number
}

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
/** A channel keeps thousands of payloads, and a sender decides how large they are. */
const payloadCharactersMax = 8 * 1024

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
    this.#window = {
      paneMs: windows.length === 0 ? 0 : Math.min(...windows.map(({ window }) => window.paneMs)),
      windowMs: Math.max(0, ...windows.map(({ windowMs }) => windowMs)),
    }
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
    const readings: Record<string, number | null> = {}
    for (const [alias, queries] of this.rule.bindings) {
      for (const [name, position] of queries) {
        if (!this.rule.queries.includes(position)) continue
        readings[`${alias}.${name}`] = this.#judgement.read(position) ?? null
      }
    }
    return readings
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
      data: this.#payload(counts),
      readings: this.readings(),
      index: event.index,
      offset: event.offset,
    }
  }

  /** A field whose expression has no value is left out, and one that does not fit says so. */
  #payload(counts: { errors: number }): Record<string, unknown> {
    const data: Record<string, unknown> = {}
    let room = this.#payloadRoom
    for (const { name, expression } of this.rule.payload) {
      const value = expression.attempt(this.variables)
      const plain = toPlain(value)
      const length = lengthOf(plain)
      if (value === undefined || length > room) counts.errors++
      if (length > room) data[name] = `[omitted: ${length} characters]`
      else if (value !== undefined) {
        data[name] = plain
        room -= length
      }
    }
    return data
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

function lengthOf(value: unknown): number {
  if (typeof value === 'object') return JSON.stringify(value).length
  return typeof value === 'string' ? value.length : 0
}
