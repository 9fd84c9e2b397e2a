import type { Arrival } from './arrivals.js'
import { flag } from './arrivals.js'
import type { Account } from './memory.js'
import type { RuleRunner } from './rules/evaluator.js'

/** Charges a new lane when its first event arrives, although the rule adds it only when the watermark has passed the event.
 *  Otherwise a burst would be admitted, and refused after the request was answered. The flags of the waiting events are all its state. */
export class Reservations {
  readonly #memory: Account
  /** For each rule that reserves, the reserved lanes with their charges. */
  readonly #lanes: ReadonlyMap<RuleRunner, Map<string, number>>

  constructor(rules: readonly RuleRunner[], memory: Account) {
    this.#memory = memory
    this.#lanes = new Map(
      rules.filter((rule) => rule.newLaneBytes !== undefined).map((rule) => [rule, new Map()]),
    )
  }

  /** Whether an earlier event that still waits has reserved the lane of this one. */
  has(rule: RuleRunner, { values }: Arrival): boolean {
    return this.#lanes.get(rule)?.has(rule.evaluator.laneOf(values)) === true
  }

  /** Marks the rules to which an arriving event will add a lane. */
  claim(arrival: Arrival, rules: readonly RuleRunner[]): void {
    if (this.#lanes.size === 0) return
    for (const rule of rules) {
      if (!this.#lanes.has(rule)) continue
      const { position } = rule.evaluator
      if (arrival.has(position, flag.denied) || this.has(rule, arrival)) continue
      if (rule.needsRoom(arrival)) arrival.mark(position, flag.reserved)
    }
  }

  /** Refuses the lanes that an arriving event would add to a full budget, so that the response to its request can say so. */
  refuse(arrival: Arrival, rules: readonly RuleRunner[]): void {
    for (const rule of rules) {
      const { evaluator } = rule
      if (arrival.has(evaluator.position, flag.denied) || !rule.needsRoom(arrival)) continue
      if (this.has(rule, arrival)) continue
      arrival.mark(evaluator.position, flag.denied)
      evaluator.refuse(arrival)
    }
  }

  /** Charges the lanes that a waiting event has claimed. */
  charge(arrival: Arrival): void {
    if (arrival.flags === null) return
    for (const [rule, lanes] of this.#lanes) {
      if (!arrival.has(rule.evaluator.position, flag.reserved)) continue
      const bytes = rule.newLaneBytes?.(arrival) ?? 0
      lanes.set(rule.evaluator.laneOf(arrival.values), bytes)
      this.#memory.bytes += bytes
    }
  }

  /** Frees the charges of an event that is about to be settled. */
  release(arrival: Arrival): void {
    if (arrival.flags === null) return
    for (const [{ evaluator }, lanes] of this.#lanes) {
      if (!arrival.has(evaluator.position, flag.reserved)) continue
      const lane = evaluator.laneOf(arrival.values)
      this.#memory.bytes -= lanes.get(lane) ?? 0
      lanes.delete(lane)
    }
  }
}
