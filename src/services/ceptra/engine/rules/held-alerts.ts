import type { Match } from '../pipeline.js'
import type { Draft, Evaluator } from './evaluator.js'
import { matchBytes } from './evaluator.js'
import { LaneTable } from './lane-table.js'

interface Held {
  readonly match: Match
  /** The window end of the last match; null while the watermark has passed no match of an announced alert. */
  last: number | null
}

/** Turns matches into alerts. With `hold`, a lane has one alert until it has not matched for that long. Without it, every match is
 *  an alert. */
export class HeldAlerts {
  readonly table: LaneTable<Held>
  readonly #evaluator: Evaluator
  readonly #holdMs: number | null

  constructor(evaluator: Evaluator) {
    this.#evaluator = evaluator
    this.#holdMs = evaluator.rule.holdMs
    this.table = new LaneTable(evaluator.context, (slot, at) => {
      this.table.delete(slot)
      evaluator.resolve(slot.state.match, at)
    })
  }

  has(lane: string): boolean {
    return this.table.get(lane) !== undefined
  }

  /** Whether the alert of a lane may have resolved by a time, as far as the watermark has shown. */
  mayEndBefore(lane: string, timeMs: number): boolean {
    const held = this.table.get(lane)?.state
    return held !== undefined && (held.last ?? held.match.windowEnd) + (this.#holdMs ?? 0) < timeMs
  }

  /** Emits a match before the watermark has passed it. The first match that the watermark passes starts the `hold`. */
  announce(draft: Draft): void {
    this.#keep(this.#evaluator.fire(draft), null)
  }

  /** Resolves an announced alert that a delayed event has undone, unless another match has confirmed it. */
  withdraw(lane: string): void {
    const slot = this.table.get(lane)
    if (slot?.state.last !== null) return
    this.table.delete(slot)
    this.#evaluator.resolve(slot.state.match, slot.state.match.time)
  }

  /** Notes a match. @returns whether the lane has an alert already, which it extends. */
  extend(lane: string, windowEnd: number): boolean {
    const slot = this.table.get(lane)
    if (slot === undefined) return false
    slot.state.last = Math.max(slot.state.last ?? windowEnd, windowEnd)
    this.table.schedule(slot, slot.state.last + (this.#holdMs ?? 0))
    return true
  }

  begin(draft: Draft, kind?: string): void {
    this.#keep(this.#evaluator.fire(draft, kind), draft.windowEnd)
  }

  /** Begins or extends the alert of a match that has waited until a deadline. */
  fireAt(draft: Draft, at: number): void {
    if (!this.extend(draft.lane, at)) this.begin({ ...draft, windowEnd: at, since: at, time: at })
  }

  rewind(nowMs: number): void {
    for (const slot of this.table.slots) {
      if ((slot.state.last ?? nowMs) <= nowMs) continue
      slot.state.last = null
      this.extend(slot.key, nowMs)
    }
  }

  ongoing(): Match[] {
    return Array.from(this.table.slots, ({ state }) => state.match)
  }

  /** Without room the alert is not held: it never resolves, and the next match fires again. */
  #keep(match: Match, last: number | null): void {
    if (this.#holdMs === null) return
    if (this.#evaluator.context.memory.isExhausted) {
      this.#evaluator.refuse(match)
      return
    }
    const slot = this.table.add(match.lane, { match, last })
    this.table.charge(slot, matchBytes(match))
    if (last !== null) this.table.schedule(slot, last + this.#holdMs)
  }
}
