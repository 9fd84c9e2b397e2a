import type { Sequence } from '../../language/sequence.js'
import type { Arrival } from '../arrivals.js'
import type { Match } from '../pipeline.js'
import type { Position } from '../uncounted.js'
import type { Evaluator, RuleRunner } from './evaluator.js'
import { HeldAlerts } from './held-alerts.js'
import type { Slot } from './lane-table.js'
import { LaneTable, slotBytes } from './lane-table.js'

/** Events that match the first steps. */
interface Run {
  /** The time of its first event. */
  readonly start: number
  readonly steps: readonly Position[]
}

interface Lane {
  /** For each number of steps, the run that started last: whatever completes an earlier one completes this one too. */
  runs: Run[]
  /** The time of the last event that matched a step. */
  lastAt: number
}

const stepBytes = 256

/** A rule with `sequence`: it matches when events of a lane match its steps in order, within a time. Other events may come between
 *  them. An event is used for one step of a run, and for one match. */
export class SequenceRule implements RuleRunner {
  readonly evaluator: Evaluator
  readonly tables: RuleRunner['tables']
  readonly #sequence: Sequence
  readonly #lanes: LaneTable<Lane>
  readonly #alerts: HeldAlerts

  constructor(evaluator: Evaluator, sequence: Sequence) {
    this.evaluator = evaluator
    this.#sequence = sequence
    this.#lanes = new LaneTable(evaluator.context, (slot) => {
      this.#lanes.delete(slot)
    })
    this.#alerts = new HeldAlerts(evaluator)
    this.tables = [this.#lanes, this.#alerts.table]
  }

  get pendingCount(): number {
    return this.#lanes.size
  }

  get alertCount(): number {
    return this.#alerts.table.size
  }

  needsRoom(arrival: Arrival): boolean {
    if (this.#slotOf(arrival) !== undefined) return false
    return this.evaluator.atEvent(arrival, 'all').holds(this.#sequence.steps[0])
  }

  newLaneBytes(): number {
    return slotBytes + stepBytes * this.#sequence.steps.length
  }

  settle(arrival: Arrival): void {
    const evaluator = this.evaluator.atEvent(arrival, 'settled')
    const matches = this.#sequence.steps.map((step) => evaluator.test(step) === true)
    if (!matches.includes(true)) return
    const lastAt = evaluator.isFleet ? this.#slotOf(arrival)?.state.lastAt : undefined
    if (arrival.time < (lastAt ?? -Infinity)) evaluator.noteOvertaken(arrival)
    else this.#advance(arrival, matches, 'event')
  }

  /** Steps that were evaluated without the event cannot be repeated, so it counts only if it is the latest of its lane. */
  correct(arrival: Arrival): boolean {
    const evaluator = this.evaluator.atEvent(arrival, 'all')
    const matches = this.#sequence.steps.map((step) => evaluator.test(step) === true)
    if (!matches.includes(true)) return true
    const isOver = arrival.time + this.#sequence.withinMs < evaluator.context.clock.watermark
    if (isOver || arrival.time < (this.#slotOf(arrival)?.state.lastAt ?? -Infinity)) return false
    this.#advance(arrival, matches, 'pane')
    return true
  }

  rewind(nowMs: number): void {
    this.#alerts.rewind(nowMs)
    for (const slot of this.#lanes.slots) if (slot.state.lastAt > nowMs) this.#lanes.delete(slot)
  }

  ongoing(): Match[] {
    return this.#alerts.ongoing()
  }

  #slotOf({ values }: Arrival): Slot<Lane> | undefined {
    return this.#lanes.get(this.evaluator.laneOf(values))
  }

  #advance(arrival: Arrival, matches: readonly boolean[], cut: 'event' | 'pane'): void {
    const { evaluator } = this
    const { time, index, offset } = arrival
    const { withinMs, steps } = this.#sequence
    const slot = this.#slotOf(arrival) ?? (matches[0] === true ? this.#add(arrival) : undefined)
    if (slot === undefined) return
    const { runs } = slot.state
    slot.state.lastAt = time
    // From the last step down, so that the event does not continue a run that it has just extended.
    for (let step = runs.length; step >= 0; step--) {
      const before = runs[step - 1] ?? { start: time, steps: [] }
      if (matches[step] !== true || time > before.start + withinMs || time < before.start) continue
      runs[step] = { start: before.start, steps: [...before.steps, { index, offset }] }
    }
    const complete = runs[steps.length - 1]
    if (complete === undefined) {
      this.#lanes.schedule(slot, (runs[0]?.start ?? time) + withinMs)
      return
    }
    this.#lanes.delete(slot)
    if (this.#alerts.extend(slot.key, evaluator.context.judgement.windowEnd)) return
    this.#alerts.begin(evaluator.draft({ cut, steps: complete.steps }))
  }

  #add(arrival: Arrival): Slot<Lane> | undefined {
    if (!this.evaluator.admits(arrival)) return undefined
    const lane = { runs: [], lastAt: arrival.time }
    const slot = this.#lanes.add(this.evaluator.laneOf(arrival.values), lane)
    this.#lanes.charge(slot, stepBytes * this.#sequence.steps.length)
    return slot
  }
}
