import type { Absence } from '../../language/rules.js'
import type { Arrival } from '../arrivals.js'
import type { Match } from '../pipeline.js'
import type { Draft, Evaluator, RuleRunner } from './evaluator.js'
import { matchBytes } from './evaluator.js'
import { HeldAlerts } from './held-alerts.js'
import type { Slot } from './lane-table.js'
import { LaneTable } from './lane-table.js'

interface Lane {
  /** The matches that wait, by rising `time`. */
  pending: Draft[]
  /** The time of the last event of the preventing kind. A late match needs it. */
  preventedAt: number | null
  /** Whether that event found no match, which a sender that is behind may still bring. */
  isUnmatched?: boolean
}

/** A rule with `unless`: a match at t fires at t + within, unless a preventing event follows it by then. Of two events with the
 *  same time, the one that is later in the log follows. */
export class UnlessRule implements RuleRunner {
  readonly evaluator: Evaluator
  readonly tables: RuleRunner['tables']
  readonly #unless: Absence
  readonly #lanes: LaneTable<Lane>
  readonly #alerts: HeldAlerts

  constructor(evaluator: Evaluator, unless: Absence) {
    this.evaluator = evaluator
    this.#unless = unless
    this.#lanes = new LaneTable(evaluator.context, (slot, at) => {
      this.#onTimer(slot, at)
    })
    this.#alerts = new HeldAlerts(evaluator)
    this.tables = [this.#lanes, this.#alerts.table]
  }

  get pendingCount(): number {
    return this.#lanes.count(({ pending }) => pending.length > 0)
  }

  get alertCount(): number {
    return this.#alerts.table.size
  }

  /** A match that also prevents, such as a heartbeat, takes the place of the one before it. */
  needsRoom(arrival: Arrival): boolean {
    const evaluator = this.evaluator.atEvent(arrival, 'all')
    const isKnown = this.#lanes.get(evaluator.laneOf(arrival.values)) !== undefined
    return evaluator.holds() && !(isKnown && evaluator.holds(this.#unless.when))
  }

  settle(arrival: Arrival): void {
    const evaluator = this.evaluator.atEvent(arrival, 'settled')
    if (evaluator.test(this.#unless.when) === true) this.#prevent(arrival)
    if (evaluator.test() !== true) return
    const lane = evaluator.isFleet ? this.#lanes.get(evaluator.laneOf(arrival.values)) : undefined
    const preventedAt = lane?.state.preventedAt ?? -Infinity
    if (preventedAt <= arrival.time) this.#arm(arrival, 'event')
    else if (preventedAt > this.#endOf(arrival.time)) evaluator.noteOvertaken(arrival)
  }

  /** Another sender's preventing event is remembered for `lag`. */
  hasForgotten(arrival: Arrival, passed: number): boolean {
    const { rule, context } = this.evaluator
    const { sender, lagMs } = context.bundle.time
    if (rule.by.includes(sender ?? '') || this.#endOf(arrival.time) + lagMs >= passed) return false
    return this.evaluator.atEvent(arrival, 'all').holds()
  }

  correct(arrival: Arrival): boolean {
    const evaluator = this.evaluator.atEvent(arrival, 'all')
    const isOver = this.#endOf(arrival.time) < evaluator.context.clock.watermark
    const prevents = evaluator.test(this.#unless.when) === true
    const matches = evaluator.test() === true
    if (isOver) return !prevents && !matches
    if (prevents) this.#prevent(arrival)
    const preventedAt = this.#lanes.get(evaluator.laneOf(arrival.values))?.state.preventedAt
    if (matches && (preventedAt ?? -Infinity) <= arrival.time) this.#arm(arrival, 'pane')
    return true
  }

  rewind(nowMs: number): void {
    this.#alerts.rewind(nowMs)
    for (const slot of this.#lanes.slots) {
      const { state } = slot
      state.pending = state.pending.map((draft) => ({
        ...draft,
        time: Math.min(draft.time, nowMs),
      }))
      if (state.preventedAt !== null) state.preventedAt = Math.min(state.preventedAt, nowMs)
      this.#schedule(slot)
    }
  }

  fireOlderThan(withinMs: number): void {
    const { outages, clock } = this.evaluator.context
    for (const { state } of this.#lanes.slots) {
      for (const draft of state.pending) {
        if (outages.after(draft.time, withinMs) < clock.watermark)
          this.#alerts.fireAt(draft, clock.watermark)
      }
    }
  }

  ongoing(): Match[] {
    return this.#alerts.ongoing()
  }

  #prevent({ values, time }: Arrival): void {
    const key = this.evaluator.laneOf(values)
    let slot = this.#lanes.get(key)
    if (slot === undefined && this.evaluator.context.memory.isFull) return
    slot ??= this.#lanes.add(key, { pending: [], preventedAt: null })
    const { state } = slot
    const count = state.pending.findLastIndex((draft) => draft.time <= time) + 1
    for (const draft of state.pending.splice(0, count)) this.#lanes.charge(slot, -matchBytes(draft))
    if (this.evaluator.isFleet) state.isUnmatched = count === 0
    state.preventedAt = Math.max(state.preventedAt ?? time, time)
    this.#schedule(slot)
  }

  #arm(arrival: Arrival, cut: 'event' | 'pane'): void {
    if (!this.evaluator.admits(arrival)) return
    const draft = this.evaluator.draft({ cut })
    let slot = this.#lanes.get(draft.lane)
    if (slot === undefined)
      slot = this.#lanes.add(draft.lane, { pending: [draft], preventedAt: null })
    else {
      const { pending } = slot.state
      pending.splice(pending.findLastIndex(({ time }) => time <= draft.time) + 1, 0, draft)
    }
    this.#lanes.charge(slot, matchBytes(draft))
    this.#schedule(slot)
  }

  #schedule(slot: Slot<Lane>): void {
    const {
      pending: [first],
      preventedAt,
    } = slot.state
    if (first !== undefined) this.#lanes.schedule(slot, this.#endOf(first.time))
    else if (preventedAt === null) this.#lanes.delete(slot)
    else this.#lanes.schedule(slot, this.#forgetAt(slot.state))
  }

  #forgetAt({ preventedAt, isUnmatched }: Lane): number {
    const { lagMs } = this.evaluator.context.bundle.time
    return this.#endOf(preventedAt ?? Infinity) + (isUnmatched === true ? lagMs : 0)
  }

  #endOf(timeMs: number): number {
    return this.evaluator.context.outages.after(timeMs, this.#unless.withinMs)
  }

  #onTimer(slot: Slot<Lane>, at: number): void {
    const { state } = slot
    // An outage since the timer was set postpones it.
    this.#schedule(slot)
    if (slot.due > at) return
    const draft = state.pending.shift()
    if (this.#forgetAt(state) <= at) state.preventedAt = null
    if (draft !== undefined) this.#lanes.charge(slot, -matchBytes(draft))
    this.#schedule(slot)
    if (draft !== undefined) this.#alerts.fireAt(draft, at)
  }
}
