import type { LabelValues } from '../lanes.js'

/** An alert that goes on. Plain data. */
export interface Alert {
  readonly lane: string
  readonly values: LabelValues
  readonly data: Readonly<Record<string, unknown>>
  /** The window ends of the first and of the latest match. */
  readonly since: number
  last: number
  /** The moment that was judged then, and the values of the queries: an activation may tell of it later. */
  readonly at: number
  readonly readings: Readonly<Record<string, number | null>>
  /** The event that it began with. */
  readonly index: number
  readonly offset: number
}

/** The alerts of a rule with `hold`: one for each lane, however often it matches, until it has not matched for that long. */
export class Alerts {
  readonly #holdMs: number
  readonly #countMax: number
  #active = new Map<string, Alert>()
  /** No alert ends before this moment. */
  #earliestEnd = Infinity
  /** Alerts that fired without being held, because too many went on. */
  overflows = 0

  constructor(holdMs: number, countMax: number) {
    this.#countMax = countMax
    this.#holdMs = holdMs
  }

  get active(): Iterable<Alert> {
    return this.#active.values()
  }

  get size(): number {
    return this.#active.size
  }

  /** Notes a match. @returns whether an alert goes on in that lane already. */
  extend(lane: string, windowEnd: number): boolean {
    const alert = this.#active.get(lane)
    if (alert === undefined) return false
    alert.last = Math.max(alert.last, windowEnd)
    return true
  }

  start(alert: Alert): void {
    if (this.#active.size >= this.#countMax) {
      this.overflows++
      return
    }
    this.#active.set(alert.lane, alert)
    this.#earliestEnd = Math.min(this.#earliestEnd, alert.last + this.#holdMs)
  }

  /** When an alert ends, if nothing matches any more. */
  endOf(alert: Alert): number {
    return alert.last + this.#holdMs
  }

  isDue(watermark: number): boolean {
    return watermark >= this.#earliestEnd
  }

  /** Ends the alerts whose time is over, in the order of their ends. */
  takeEnded(watermark: number): Alert[] {
    if (!this.isDue(watermark)) return []
    const ended = [...this.#active.values()].filter((alert) => this.endOf(alert) <= watermark)
    for (const { lane } of ended) this.#active.delete(lane)
    this.#findEarliest()
    return ended.sort((a, b) => a.last - b.last || (a.lane < b.lane ? -1 : 1))
  }

  save(): readonly Alert[] {
    return [...this.#active.values()]
  }

  load(alerts: readonly Alert[], overflows: number): void {
    this.overflows = overflows
    this.#active = new Map(alerts.map((alert) => [alert.lane, { ...alert }]))
    this.#findEarliest()
  }

  #findEarliest(): void {
    this.#earliestEnd = Infinity
    for (const alert of this.#active.values()) {
      this.#earliestEnd = Math.min(this.#earliestEnd, this.endOf(alert))
    }
  }
}
