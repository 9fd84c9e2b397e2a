import type { Arrival, KeptEvent } from '../arrivals.js'
import { finite } from '../clock.js'
import type { LabelValues } from '../lanes.js'
import { textBytes } from '../memory.js'
import { paneEnd, paneOf } from '../panes.js'
import type { Windows } from '../windows.js'
import type { Evaluator } from './evaluator.js'

/** A lane that is evaluated when its windows change. Plain data. */
export interface Watch {
  readonly values: LabelValues
  /** The time of its first event. */
  since: number
  last: KeptEvent
  /** When its windows change next without an event. */
  change: number | null
  /** The latest time at which it was evaluated. Only versions with the flag `fleet` keep it. */
  evaluatedAt?: number
}

/** A value that changes all the time is evaluated so often in a window: every 15 s in five minutes. */
const pollsPerWindow = 20

/** Computes when the windows of a rule's condition change by the passing of time. A pane is evaluated at its last millisecond. */
export class Watcher {
  readonly #evaluator: Evaluator
  /** Windows that change only when a sample of the lane enters or leaves. */
  readonly #exact: readonly Windows[]
  /** Rates, and windows that events of other lanes change too. */
  readonly #polled: readonly Windows[]
  readonly #isShared: boolean
  readonly #windowMs: number

  constructor(evaluator: Evaluator) {
    const { windows, rule, context } = evaluator
    const isShared = ({ named: { query } }: Windows): boolean =>
      rule.condition.labels.some((label) => !(query.by ?? context.bundle.labels).includes(label))
    this.#evaluator = evaluator
    this.#polled = windows.filter(
      (each) => isShared(each) || ['rate', 'increase'].includes(each.named.query.range.fn),
    )
    this.#exact = windows.filter((each) => !this.#polled.includes(each))
    this.#isShared = windows.some(isShared)
    this.#windowMs = Math.max(0, ...windows.map(({ windowMs }) => windowMs))
  }

  /** Starts to watch the lane of an event. @param nowMs its time, or the watermark if it is late. */
  start(arrival: Arrival, nowMs: number): Watch {
    const { values, time: since } = arrival
    const watch: Watch = { values, since, last: this.#evaluator.keep(arrival), change: null }
    this.plan(watch, nowMs)
    return watch
  }

  /** Notes another event of the lane. @returns by how much the lane's charge changes. */
  follow(watch: Watch, arrival: Arrival, nowMs: number): number {
    const { time } = arrival
    let change = Math.min(watch.change ?? Infinity, this.#nextPoll(nowMs))
    for (const windows of this.#exact) change = Math.min(change, windows.changeBy(time))
    watch.change = finite(Math.max(change, nowMs))
    if (time < watch.since) watch.since = time
    if (time < nowMs && time < watch.last.time) return 0
    const before = watch.last.line.length
    watch.last = this.#evaluator.keep(arrival)
    return 2 * (watch.last.line.length - before)
  }

  /** Moves a lane to the time of an evaluation. The watermark can go back for a sender, but a lane does not.
   *  @returns the time at which the lane stands. */
  advance(watch: Watch, at: number): number {
    if (!this.#evaluator.isFleet) return at
    return (watch.evaluatedAt = Math.max(watch.evaluatedAt ?? at, at))
  }

  /** Finds the next change after a time. */
  plan(watch: Watch, at: number): void {
    const ends = [this.#emptyAt(watch.since), this.#emptyAt(watch.last.time)]
    const changes = this.#exact.map((windows) => windows.nextChange(watch.values, at))
    if (this.#isShared || !this.isEmpty(watch, at)) changes.push(this.#nextPoll(at))
    watch.change = finite(Math.min(...changes, ...ends.filter((end) => end > at)))
  }

  /** Notes a change that was not known when the lane was planned. @returns when to evaluate the lane next. */
  expectChange(watch: Watch, atMs: number): number {
    return (watch.change = Math.min(
      watch.change ?? Infinity,
      Math.max(atMs, watch.evaluatedAt ?? atMs),
    ))
  }

  /** Whether the last event of the lane has left all windows. */
  isEmpty({ last }: Watch, at: number): boolean {
    return at >= this.#emptyAt(last.time)
  }

  /** Whether a true condition may only be due to the lane's youth: it would also hold for empty windows, and the lane has not
   *  existed for a whole window. The lane must be the evaluator's subject. */
  isPremature(since: number, at: number): boolean {
    const { condition } = this.#evaluator.rule
    return at - since < this.#windowMs && !condition.readsEvent && this.#evaluator.holdsWhenEmpty()
  }

  /** Moves the times of a lane back after a reset of the clock. */
  rewind(watch: Watch, nowMs: number): void {
    watch.since = Math.min(watch.since, nowMs)
    if (watch.evaluatedAt !== undefined) watch.evaluatedAt = Math.min(watch.evaluatedAt, nowMs)
    watch.last = { ...watch.last, time: Math.min(watch.last.time, nowMs) }
    this.plan(watch, nowMs)
  }

  #emptyAt(timeMs: number): number {
    let end = timeMs
    for (const { window, named } of this.#evaluator.windows) {
      const pane = paneOf(timeMs + named.query.range.offsetMs, window.paneMs)
      end = Math.max(end, paneEnd(pane + window.count, window.paneMs))
    }
    return end
  }

  #nextPoll(at: number): number {
    let next = Infinity
    for (const { window } of this.#polled) {
      const stepMs = Math.ceil(window.count / pollsPerWindow) * window.paneMs
      next = Math.min(next, paneEnd(paneOf(at + 1, stepMs), stepMs))
    }
    return next
  }
}

/** The charge for the labels and the last event of a lane. */
export const laneBytes = ({ values, last }: Pick<Watch, 'values' | 'last'>): number =>
  256 + textBytes(values) + 2 * last.line.length
