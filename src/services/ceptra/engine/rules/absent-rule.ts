import type { Arrival, KeptEvent } from '../arrivals.js'
import { lanesToAdopt } from '../handover.js'
import type { LabelValues } from '../lanes.js'
import type { Match } from '../pipeline.js'
import type { Evaluator, Handover, RuleRunner } from './evaluator.js'
import { matchBytes } from './evaluator.js'
import type { Slot } from './lane-table.js'
import { LaneTable, slotBytes } from './lane-table.js'
import { laneBytes } from './watcher.js'

interface Lane {
  readonly values: LabelValues
  /** Its last matching event. */
  last: KeptEvent
  alert: Match | null
  /** With the flag `runs`: the sender of its last event that was more than `lag` behind, and the bundle's time at that event.
   *  Once that sender is cut off, the lane's silence counts from there, so a wrong clock does not look like a dead host. */
  behind?: { readonly sender: string; readonly heardAt: number }
  /** With the flag `fleet`: the time of its newest event, also of one that waits for the watermark. */
  heardAt?: number
  /** Two successive events of the lane between which an outage lies. */
  lost?: { readonly from: number; readonly to: number; readonly outageMs: number }
}

/** A lane without events for this share of an outage has lost them. */
const lostShare = 0.75

/** A rule with `absent`: a lane fires when it has had no matching event for that long, and resolves at its next one. */
export class AbsentRule implements RuleRunner {
  readonly evaluator: Evaluator
  readonly tables: RuleRunner['tables']
  readonly pendingCount = 0
  readonly #lanes: LaneTable<Lane>
  readonly #absentMs: number

  constructor(evaluator: Evaluator, absentMs: number) {
    this.evaluator = evaluator
    this.#absentMs = absentMs
    this.#lanes = new LaneTable(evaluator.context, (slot, at) => {
      this.#onTimer(slot, at)
    })
    this.tables = [this.#lanes]
  }

  get alertCount(): number {
    return this.#lanes.count(({ alert }) => alert !== null)
  }

  needsRoom(arrival: Arrival): boolean {
    return this.#slotOf(arrival) === undefined && this.evaluator.atEvent(arrival, 'all').holds()
  }

  newLaneBytes(arrival: Arrival): number {
    return slotBytes + laneBytes({ values: arrival.values, last: this.evaluator.keep(arrival) })
  }

  /** Other lanes may deliver a backlog for an outage in which this one has lost its events. */
  arrive(arrival: Arrival): void {
    const lane = this.evaluator.isFleet ? this.#slotOf(arrival)?.state : undefined
    if (lane === undefined) return
    if (this.#isFarBehind(arrival) && this.evaluator.atEvent(arrival, 'all').holds())
      this.#noteBehind(arrival)
    const { outageMs = 0 } = this.evaluator.context.clock
    const { time } = arrival
    const { heardAt: from = lane.last.time, lost } = lane
    lane.heardAt = Math.max(from, time)
    if (outageMs === 0) return
    if (time - from >= lostShare * outageMs) lane.lost = { from, to: time, outageMs }
    else if (lost !== undefined && time > lost.from && time < lost.to) {
      if (lost.to - time >= lostShare * outageMs) lane.lost = { ...lost, from: time }
      else if (time - lost.from >= lostShare * outageMs) lane.lost = { ...lost, to: time }
      else delete lane.lost
    }
  }

  settle(arrival: Arrival): void {
    const { evaluator } = this
    if (evaluator.atEvent(arrival, 'settled').test() !== true) return
    const last = evaluator.isFleet ? this.#slotOf(arrival)?.state.last : undefined
    if (arrival.time >= (last?.time ?? -Infinity)) this.#see(arrival)
  }

  correct(arrival: Arrival): boolean {
    const { evaluator } = this
    if (evaluator.atEvent(arrival, 'all').test() !== true) return true
    const { outages, clock } = evaluator.context
    const isCutOff = this.#isFarBehind(arrival) && clock.isCutOff?.(arrival.sender) === true
    if (!isCutOff && outages.after(arrival.time, this.#absentMs) < clock.watermark) return false
    if (arrival.time >= (this.#slotOf(arrival)?.state.last.time ?? -Infinity)) this.#see(arrival)
    if (isCutOff) this.#noteBehind(arrival)
    return true
  }

  rewind(nowMs: number): void {
    for (const slot of this.#lanes.slots) {
      slot.state.last = { ...slot.state.last, time: Math.min(slot.state.last.time, nowMs) }
      delete slot.state.heardAt
      delete slot.state.lost
      delete slot.state.behind
      this.#schedule(slot)
    }
  }

  adopt(former: RuleRunner, handover: Handover): void {
    if (!(former instanceof AbsentRule)) return
    const { from, valuesOf } = handover
    const lanes = lanesToAdopt(
      { runner: this, table: this.#lanes },
      { runner: former, table: former.#lanes },
      handover,
    )
    for (const { key, state } of lanes) {
      if (state.last.index >= from || this.#lanes.get(key) !== undefined) continue
      this.#schedule(this.#add(key, valuesOf(state.values), state.last))
    }
  }

  ongoing(): Match[] {
    return [...this.#lanes.slots].flatMap(({ state }) => state.alert ?? [])
  }

  #slotOf({ values }: Arrival): Slot<Lane> | undefined {
    return this.#lanes.get(this.evaluator.laneOf(values))
  }

  #isFarBehind({ time }: Arrival): boolean {
    const { bundle, clock } = this.evaluator.context
    return bundle.dialect.runs === true && time < clock.newest - bundle.time.lagMs
  }

  #noteBehind(arrival: Arrival): void {
    const lane = this.#slotOf(arrival)?.state
    const { newest, present } = this.evaluator.context.clock
    if (lane !== undefined)
      lane.behind = { sender: arrival.sender, heardAt: Math.max(newest, present) }
  }

  #see(arrival: Arrival): void {
    const { evaluator } = this
    const [slot, last] = [this.#slotOf(arrival), evaluator.keep(arrival)]
    if (slot === undefined) {
      const { values } = arrival
      if (evaluator.admits(arrival))
        this.#schedule(this.#add(evaluator.laneOf(values), values, last))
      return
    }
    const { state } = slot
    if (state.alert !== null) {
      evaluator.resolve(state.alert, Math.max(arrival.time, state.alert.time))
      this.#lanes.charge(slot, -matchBytes(state.alert))
      state.alert = null
    }
    this.#lanes.charge(slot, 2 * (last.line.length - state.last.line.length))
    state.last = last
    if (last.time >= (state.lost?.to ?? Infinity)) delete state.lost
    this.#schedule(slot)
  }

  #add(key: string, values: LabelValues, last: KeptEvent): Slot<Lane> {
    const slot = this.#lanes.add(key, { values, last, alert: null })
    this.#lanes.charge(slot, laneBytes(slot.state))
    return slot
  }

  #schedule(slot: Slot<Lane>): void {
    const { last, alert, lost, behind } = slot.state
    const { outages, clock } = this.evaluator.context
    const isCutOff = behind !== undefined && clock.isCutOff?.(behind.sender) === true
    const afterMs = alert === null ? this.#absentMs : (this.evaluator.rule.forgetMs ?? Infinity)
    const due = outages.after(isCutOff ? Math.max(last.time, behind.heardAt) : last.time, afterMs)
    const lostMs = lost !== undefined && due > lost.from ? lost.outageMs : 0
    this.#lanes.schedule(slot, Math.max(due, last.time + afterMs + lostMs))
  }

  #onTimer(slot: Slot<Lane>, at: number): void {
    const { evaluator } = this
    const { state } = slot
    // An outage since the timer was set postpones it.
    this.#schedule(slot)
    if (slot.due > at) return
    if (state.alert !== null) {
      evaluator.resolve(state.alert, at)
      this.#lanes.delete(slot)
      return
    }
    const draft = evaluator.atTimer(state, at).draft({ cut: 'time' })
    state.alert = evaluator.fire({ ...draft, since: at })
    this.#lanes.charge(slot, matchBytes(draft))
    this.#schedule(slot)
  }
}
