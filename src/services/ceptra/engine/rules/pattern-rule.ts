import type { Expression } from '../../language/cel.js'
import type { Pattern, Sequence, Step } from '../../language/sequence.js'
import type { Arrival, KeptEvent } from '../arrivals.js'
import { LazyEvent } from '../arrivals.js'
import type { Match } from '../pipeline.js'
import type { Draft, Evaluator, RuleRunner } from './evaluator.js'
import { matchBytes } from './evaluator.js'
import { HeldAlerts } from './held-alerts.js'
import type { Slot } from './lane-table.js'
import { LaneTable, slotBytes } from './lane-table.js'

/** The events that have matched the first steps. Only those of named steps keep their line. */
type Run = readonly KeptEvent[]

interface Lane {
  /** Oldest first. */
  runs: Run[]
  /** Runs that have matched all steps and wait whether a forbidden event follows, each with its alert. */
  complete: { readonly run: Run; readonly draft: Draft }[]
  /** The time of the lane's last event. */
  lastAt: number
}

/** Each event of a lane is tested against every run, so a busy lane could stall the partition. */
const runsMax = 100
const stepBytes = 256

/** A rule with a `sequence` whose steps have names, `next` or `not`. A step that reads an earlier one can hold for one run and not
 *  for another, so a lane keeps all its runs. Only versions without the flag `scaled` run here, and their logs must replay to the
 *  same results. */
export class PatternRule implements RuleRunner {
  readonly evaluator: Evaluator
  readonly tables: RuleRunner['tables']
  readonly #pattern: Pattern
  readonly #first: Expression
  readonly #withinMs: number
  readonly #hasNames: boolean
  readonly #lanes: LaneTable<Lane>
  readonly #alerts: HeldAlerts
  readonly #parsed = new WeakMap<KeptEvent, object>()

  constructor(evaluator: Evaluator, { withinMs }: Sequence, pattern: Pattern) {
    this.evaluator = evaluator
    this.#pattern = pattern
    this.#first = (pattern.steps[0] as Step).when
    this.#withinMs = withinMs
    this.#hasNames = pattern.steps.some(({ name }) => name !== null)
    this.#lanes = new LaneTable(evaluator.context, (slot, at) => {
      this.#onTimer(slot, at)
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
    return this.evaluator.atEvent(arrival, 'all').holds(this.#first)
  }

  newLaneBytes({ line }: Arrival): number {
    return slotBytes + stepBytes + 2 * line.length
  }

  settle(arrival: Arrival): void {
    this.evaluator.atEvent(arrival, 'settled')
    if (!this.#advance(arrival, 'event')) this.evaluator.noteOvertaken(arrival)
  }

  correct(arrival: Arrival): boolean {
    const evaluator = this.evaluator.atEvent(arrival, 'all')
    const isOver = arrival.time + this.#withinMs < evaluator.context.clock.watermark
    return isOver ? !evaluator.holds(this.#first) : this.#advance(arrival, 'pane')
  }

  rewind(nowMs: number): void {
    this.#alerts.rewind(nowMs)
    for (const slot of this.#lanes.slots) if (slot.state.lastAt > nowMs) this.#lanes.delete(slot)
  }

  fireOlderThan(withinMs: number): void {
    const { watermark } = this.evaluator.context.clock
    for (const { state } of this.#lanes.slots) {
      for (const { run, draft } of state.complete) {
        if (this.#firesAt(run, withinMs) < watermark) this.#alerts.fireAt(draft, watermark)
      }
    }
  }

  ongoing(): Match[] {
    return this.#alerts.ongoing()
  }

  #slotOf({ values }: Arrival): Slot<Lane> | undefined {
    return this.#lanes.get(this.evaluator.laneOf(values))
  }

  /** @returns false if the lane has seen a later event, whose evaluation cannot be repeated. */
  #advance(arrival: Arrival, cut: 'event' | 'pane'): boolean {
    const { evaluator } = this
    const { steps, forbiddenAfter } = this.#pattern
    const slot = this.#slotOf(arrival)
    if (arrival.time < (slot?.state.lastAt ?? -Infinity)) return false
    const lane = slot?.state ?? { runs: [], complete: [], lastAt: arrival.time }
    lane.lastAt = arrival.time
    lane.complete = lane.complete.filter(({ run }) => !this.#matchesAny(forbiddenAfter, run))
    lane.runs = lane.runs.flatMap((run) => this.#successorsOf(run, arrival))
    if (evaluator.test(this.#first) === true && evaluator.admits(arrival)) {
      lane.runs.push([this.#keep(arrival, 0)])
    }
    const run = lane.runs.findLast(({ length }) => length === steps.length)
    if (run !== undefined) {
      lane.runs = lane.runs.filter((each) => each !== run && this.#outlasts(each, run, arrival))
      this.#complete(lane, run, cut)
    }
    this.#prune(lane, arrival)
    if (slot !== undefined) this.#store(slot)
    else if (lane.runs.length + lane.complete.length > 0) {
      this.#store(this.#lanes.add(evaluator.laneOf(arrival.values), lane))
    }
    return true
  }

  /** What becomes of a run at an event: it may stay as it is, grow by a step, both, or end. */
  #successorsOf(run: Run, arrival: Arrival): Run[] {
    if (arrival.time > this.#endOf(run)) return []
    const { when, isNext, forbiddenBefore } = this.#pattern.steps[run.length] as Step
    const stays = !isNext && !this.#matchesAny(forbiddenBefore, run)
    const successors = stays ? [run] : []
    if (this.#matchesAny([when], run)) successors.push([...run, this.#keep(arrival, run.length)])
    return successors
  }

  /** Whether a run goes on after another has become a match. The match's last event may begin the next one. */
  #outlasts(run: Run, match: Run, last: Arrival): boolean {
    if (isSame(run[0], last)) return true
    if (!this.#pattern.keepsOverlaps) return false
    return !run.some((event) => match.some((used) => isSame(event, used)))
  }

  #matchesAny(conditions: readonly Expression[], run: Run): boolean {
    if (conditions.length > 0) this.#bind(run)
    return conditions.some((condition) => this.evaluator.test(condition) === true)
  }

  #complete(lane: Lane, run: Run, cut: 'event' | 'pane'): void {
    this.#bind(run)
    const steps = run.map(({ index, offset }) => ({ index, offset }))
    const draft = this.evaluator.draft({ cut, steps })
    if (this.#pattern.forbiddenAfter.length > 0) lane.complete.push({ run, draft })
    else if (!this.#alerts.extend(draft.lane, draft.windowEnd)) this.#alerts.begin(draft)
  }

  /** Without names, whatever completes a run also completes a later one of the same length. */
  #prune(lane: Lane, arrival: Arrival): void {
    if (!this.#hasNames) {
      lane.runs = [...new Map(lane.runs.map((run) => [run.length, run])).values()]
      lane.runs.sort((a, b) => this.#endOf(a) - this.#endOf(b))
    }
    if (Math.max(lane.runs.length, lane.complete.length) <= runsMax) return
    lane.runs = lane.runs.slice(-runsMax)
    lane.complete = lane.complete.slice(0, runsMax)
    const { context, rule } = this.evaluator
    const message = `rule ${rule.name}: a lane has more than ${runsMax} unfinished matches, so one was dropped; shorten within, or narrow the first step`
    context.uncounted.note(arrival, 'no_room', message)
  }

  #store(slot: Slot<Lane>): void {
    const { runs, complete } = slot.state
    const due = Math.min(
      ...runs.map((run) => this.#endOf(run)),
      ...complete.map(({ run }) => this.#firesAt(run)),
    )
    if (due === Infinity) {
      this.#lanes.delete(slot)
      return
    }
    let bytes = slotBytes + 2 * slot.key.length
    for (const { draft } of complete) bytes += matchBytes(draft)
    for (const run of [...runs, ...complete.map((each) => each.run)]) {
      for (const { line } of run) bytes += stepBytes + 2 * line.length
    }
    this.#lanes.charge(slot, bytes - slot.bytes)
    this.#lanes.schedule(slot, due)
  }

  #onTimer(slot: Slot<Lane>, at: number): void {
    const lane = slot.state
    const due = lane.complete.filter(({ run }) => this.#firesAt(run) <= at)
    lane.complete = lane.complete.filter((each) => !due.includes(each))
    lane.runs = lane.runs.filter((run) => this.#endOf(run) > at)
    this.#store(slot)
    for (const { draft } of due) this.#alerts.fireAt(draft, at)
  }

  #endOf([first]: Run): number {
    return (first as KeptEvent).time + this.#withinMs
  }

  /** A forbidden event may have been lost in an outage, so the outage does not count. */
  #firesAt([first]: Run, withinMs = this.#withinMs): number {
    return this.evaluator.context.outages.after((first as KeptEvent).time, withinMs)
  }

  #keep({ time, index, offset, line }: Arrival, step: number): KeptEvent {
    const isNamed = this.#pattern.steps[step]?.name !== null
    return { time, index, offset, line: isNamed ? structuredClone(line) : '' }
  }

  /** Makes the events of a run the value of the variable `steps`. */
  #bind(run: Run): void {
    if (!this.#hasNames) return
    const steps: Record<string, object> = {}
    for (const [position, kept] of run.entries()) {
      const name = this.#pattern.steps[position]?.name ?? null
      if (name !== null) steps[name] = this.#parsed.get(kept) ?? this.#parse(kept)
    }
    this.evaluator.bindSteps(steps)
  }

  #parse(kept: KeptEvent): object {
    const { payload = null, headers } = new LazyEvent(kept)
    const step = { payload, headers, time: new Date(kept.time) }
    this.#parsed.set(kept, step)
    return step
  }
}

const isSame = (
  kept: KeptEvent | undefined,
  { index, offset }: Pick<KeptEvent, 'index' | 'offset'>,
): boolean => kept?.index === index && kept.offset === offset
