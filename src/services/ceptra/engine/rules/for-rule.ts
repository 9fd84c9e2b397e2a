import type { Arrival } from '../arrivals.js'
import { flag } from '../arrivals.js'
import { lanesToAdopt } from '../handover.js'
import type { LabelValues } from '../lanes.js'
import type { Match } from '../pipeline.js'
import type { Evaluator, Handover, RuleRunner } from './evaluator.js'
import { matchBytes } from './evaluator.js'
import type { Slot } from './lane-table.js'
import { LaneTable, slotBytes } from './lane-table.js'
import type { Watch } from './watcher.js'
import { laneBytes, Watcher } from './watcher.js'

/** A lane is inactive, pending (`activeAt` is set) or firing (`alert` is set). */
interface Lane extends Watch {
  /** Since when the condition has been true. */
  activeAt: number | null
  /** Since when the condition of a firing lane has been false; `hold` runs from there. */
  clearedAt: number | null
  alert: Match | null
}

/** A rule with `for`: the life cycle of a Prometheus alert. A lane is evaluated after its events of one millisecond, and
 *  whenever its windows change. */
export class ForRule implements RuleRunner {
  readonly evaluator: Evaluator
  readonly tables: RuleRunner['tables']
  readonly #lanes: LaneTable<Lane>
  readonly #watcher: Watcher
  readonly #forMs: number
  readonly #readsQueries: boolean
  /** The last event of each lane in the instant that is being settled. */
  readonly #touched = new Map<string, Arrival>()

  constructor(evaluator: Evaluator, forMs: number) {
    this.evaluator = evaluator
    this.#forMs = forMs
    this.#readsQueries = evaluator.windows.length > 0
    this.#watcher = new Watcher(evaluator)
    this.#lanes = new LaneTable(evaluator.context, (slot, at) => {
      this.#onTimer(slot, at)
    })
    this.tables = [this.#lanes]
  }

  get pendingCount(): number {
    return this.#lanes.count(({ activeAt, alert }) => activeAt !== null && alert === null)
  }

  get alertCount(): number {
    return this.#lanes.count(({ alert }) => alert !== null)
  }

  needsRoom(arrival: Arrival): boolean {
    const { evaluator } = this
    if (this.#lanes.get(evaluator.laneOf(arrival.values)) !== undefined) return false
    return !evaluator.isMonotonic || evaluator.atEvent(arrival, 'all').holds()
  }

  newLaneBytes(arrival: Arrival): number {
    return slotBytes + laneBytes({ values: arrival.values, last: this.evaluator.keep(arrival) })
  }

  settle(arrival: Arrival): void {
    const { evaluator } = this
    if (!evaluator.isFleet) this.#evaluate(arrival, 'event')
    else if (arrival.has(evaluator.position, flag.denied)) return
    else if (this.#readsQueries || evaluator.atEvent(arrival, 'settled').test() !== undefined) {
      this.#touched.set(evaluator.laneOf(arrival.values), arrival)
    }
  }

  endInstant(): void {
    if (this.#touched.size === 0) return
    for (const arrival of this.#touched.values()) this.#evaluate(arrival, 'time')
    this.#touched.clear()
  }

  /** The past of a lane is not rewritten: it is evaluated again at the watermark. */
  correct(arrival: Arrival): boolean {
    const { evaluator } = this
    const at = this.#notBefore(arrival, evaluator.context.clock.watermark)
    const value = evaluator.atEvent(arrival, 'settled', at).test()
    const slot = this.#follow(arrival, value, at)
    if (slot !== undefined) this.#lanes.schedule(slot, Math.min(slot.due, at))
    return true
  }

  expectChange(values: LabelValues, atMs: number): void {
    const slot = this.#lanes.get(this.evaluator.laneOf(values))
    if (slot === undefined) return
    this.#lanes.schedule(slot, Math.min(slot.due, this.#watcher.expectChange(slot.state, atMs)))
  }

  rewind(nowMs: number): void {
    for (const slot of this.#lanes.slots) {
      this.#watcher.rewind(slot.state, nowMs)
      this.#lanes.schedule(slot, Math.min(slot.due, nowMs))
    }
  }

  adopt(former: RuleRunner, handover: Handover): void {
    if (!(former instanceof ForRule)) return
    const { from, valuesOf } = handover
    const lanes = lanesToAdopt(
      { runner: this, table: this.#lanes },
      { runner: former, table: former.#lanes },
      handover,
    )
    const { watermark } = this.evaluator.context.clock
    const isSame = former.evaluator.rule.when.source === this.evaluator.rule.when.source
    for (const { key, state } of lanes) {
      let slot = this.#lanes.get(key)
      // `hold` can keep an alert whose pending phase lies before the log that this version has read.
      const isFiring = isSame && state.alert !== null && this.#forMs <= former.#forMs
      if (slot === undefined && state.last.index >= from && !isFiring) continue
      slot ??= this.#add(key, { ...state, values: valuesOf(state.values) })
      slot.state.since = Math.min(slot.state.since, state.since)
      if (state.activeAt !== null && (isSame || slot.state.last.index < from)) {
        slot.state.activeAt = Math.min(slot.state.activeAt ?? Infinity, state.activeAt)
      }
      if (isFiring && slot.state.alert === null) {
        this.evaluator.atTimer(slot.state, watermark)
        this.#fire(slot, { at: watermark, cut: 'time' })
        slot.state.clearedAt = state.clearedAt
      }
      this.#watcher.plan(slot.state, watermark)
      this.#onTimer(slot, watermark)
    }
  }

  ongoing(): Match[] {
    return [...this.#lanes.slots].flatMap(({ state }) => state.alert ?? [])
  }

  #evaluate(arrival: Arrival, cut: 'event' | 'time'): void {
    const at = this.#notBefore(arrival, arrival.time)
    const evaluator = this.evaluator.atEvent(arrival, 'settled', at)
    const isTested = evaluator.isFleet && !this.#readsQueries
    const value = isTested ? evaluator.holds() : evaluator.test()
    const slot = this.#follow(arrival, value, at)
    if (slot === undefined) return
    if (at > arrival.time) this.#onTimer(slot, at)
    else this.#step(slot, { at, value, cut })
  }

  /** A time, or the later one at which the lane of an event was last evaluated. */
  #notBefore({ values }: Arrival, timeMs: number): number {
    const lane = this.#lanes.get(this.evaluator.laneOf(values))?.state
    return Math.max(timeMs, lane?.evaluatedAt ?? timeMs)
  }

  /** The lane of an event, unless the event says nothing about it or the lane need not be watched. */
  #follow(arrival: Arrival, value: unknown, nowMs: number): Slot<Lane> | undefined {
    const { evaluator } = this
    if (value === undefined && !this.#readsQueries) return undefined
    const key = evaluator.laneOf(arrival.values)
    const slot = this.#lanes.get(key)
    if (slot !== undefined) {
      if (arrival.has(evaluator.position, flag.denied)) return undefined
      this.#lanes.charge(slot, this.#watcher.follow(slot.state, arrival, nowMs))
      return slot
    }
    if ((value !== true && evaluator.isMonotonic) || !evaluator.admits(arrival)) return undefined
    return this.#add(key, this.#watcher.start(arrival, nowMs))
  }

  #add(key: string, watch: Watch): Slot<Lane> {
    const slot = this.#lanes.add(key, { ...watch, activeAt: null, clearedAt: null, alert: null })
    this.#lanes.charge(slot, laneBytes(watch))
    return slot
  }

  #onTimer(slot: Slot<Lane>, due: number): void {
    const { evaluator } = this
    const { state } = slot
    const at = this.#watcher.advance(state, due)
    if (at >= this.#forgetAt(state)) {
      if (state.alert !== null) evaluator.resolve(state.alert, at)
      this.#lanes.delete(slot)
      return
    }
    if (at >= (state.change ?? Infinity)) this.#watcher.plan(state, at)
    this.#step(slot, { at, value: evaluator.atTimer(state, at).holds(), cut: 'time' })
  }

  #step(
    slot: Slot<Lane>,
    { at, value, cut }: { at: number; value: unknown; cut: 'event' | 'time' },
  ): void {
    const { evaluator } = this
    const { state } = slot
    const holdMs = evaluator.rule.holdMs ?? 0
    this.#watcher.advance(state, at)
    if (value === true && !this.#watcher.isPremature(state.since, at)) {
      state.clearedAt = null
      state.activeAt = Math.min(state.activeAt ?? at, at)
      if (state.alert === null && at >= state.activeAt + this.#forMs) this.#fire(slot, { at, cut })
    } else {
      state.activeAt = null
      state.clearedAt = state.alert === null ? null : Math.min(state.clearedAt ?? at, at)
      if (state.alert !== null && at >= (state.clearedAt ?? at) + holdMs) {
        evaluator.resolve(state.alert, at)
        this.#lanes.charge(slot, -matchBytes(state.alert))
        state.alert = null
        state.clearedAt = null
      }
    }
    this.#schedule(slot, at)
  }

  /** The lane must be the evaluator's subject. */
  #fire(slot: Slot<Lane>, { at, cut }: { at: number; cut: 'event' | 'time' }): void {
    const draft = this.evaluator.draft({ cut, pendingSince: slot.state.activeAt ?? at })
    slot.state.alert = this.evaluator.fire({ ...draft, time: at, since: at }, `firing at ${at}`)
    this.#lanes.charge(slot, matchBytes(draft))
  }

  #schedule(slot: Slot<Lane>, at: number): void {
    const { activeAt, clearedAt, alert, change } = slot.state
    const { holdMs } = this.evaluator.rule
    const isInactive = activeAt === null && alert === null
    if (isInactive && (this.evaluator.isMonotonic || this.#watcher.isEmpty(slot.state, at))) {
      this.#lanes.delete(slot)
      return
    }
    const due = Math.min(
      change ?? Infinity,
      alert === null ? (activeAt ?? Infinity) + this.#forMs : Infinity,
      (clearedAt ?? Infinity) + (holdMs ?? 0),
      this.#forgetAt(slot.state),
    )
    this.#lanes.schedule(slot, due)
  }

  #forgetAt({ last }: Lane): number {
    const { rule, context } = this.evaluator
    return context.outages.after(last.time, rule.forgetMs ?? Infinity)
  }
}
