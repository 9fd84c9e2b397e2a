import type { Pattern, Sequence, Step } from '../../../language/sequence.js'
import type { Arrival } from '../../arrivals.js'
import type { Match } from '../../pipeline.js'
import { firstWhere } from '../../search.js'
import type { Position } from '../../uncounted.js'
import type { Evaluator, RuleRunner } from '../evaluator.js'
import { HeldAlerts } from '../held-alerts.js'
import type { Slot } from '../lane-table.js'
import { LaneTable, slotBytes } from '../lane-table.js'
import { bestRunOf } from './best-run.js'
import type { Group, RunEvent } from './links.js'
import type { Plan, StagePlan } from './plan.js'
import { planOf } from './plan.js'
import { RunGraph } from './run-graph.js'
import type { SavedGraph } from './saved-graph.js'
import { lastEventOf } from './shared-step.js'
import type { StepValues } from './step-values.js'
import { readValues, stepOf, writeValues } from './step-values.js'
import { TestAllowance } from './test-allowance.js'
import type { SavedMatch, WaitingMatch } from './waiting-matches.js'
import { WaitingMatches } from './waiting-matches.js'

interface Lane {
  runs: RunGraph
  /** Null until a match has had to wait. */
  waiting: WaitingMatches | null
  /** The time of the lane's last event. */
  lastAt: number
}

interface SavedLane {
  readonly runs: SavedGraph
  readonly waiting: readonly SavedMatch[]
  readonly lastAt: number
}

type Cut = 'event' | 'pane'

/** The charge for a lane without runs. */
const laneBytes = 128
/** The usual charge for the first run of a lane. */
const firstRunBytes = 768

const tooLarge =
  'a lane has used up its share of the memory budget, so an unfinished match was dropped; raise state_bytes_max, shorten within, or narrow the first step'
const tooMany =
  'a lane has too many unfinished matches that every event is tested against, so some were dropped; compare a field that tells them apart with that of an earlier step by ==, add a label to by, or shorten within'

/** A rule with a `sequence` whose steps have names, `next` or `not`, in a version with the flag `scaled`. */
export class GraphRule implements RuleRunner {
  readonly evaluator: Evaluator
  readonly tables: RuleRunner['tables']
  readonly #pattern: Pattern
  readonly #plan: Plan
  /** The plan for what follows the last step. */
  readonly #lastStage: StagePlan
  readonly #withinMs: number
  readonly #hasNames: boolean
  readonly #lanes: LaneTable<Lane>
  readonly #alerts: HeldAlerts
  readonly #allowance = new TestAllowance()

  constructor(evaluator: Evaluator, { withinMs }: Sequence, pattern: Pattern) {
    this.evaluator = evaluator
    this.#pattern = pattern
    this.#plan = planOf(evaluator.rule, pattern)
    this.#lastStage = this.#plan.stages.at(-1) as StagePlan
    this.#withinMs = withinMs
    this.#hasNames = pattern.steps.some(({ name }) => name !== null)
    this.#lanes = new LaneTable(evaluator.context, (slot, at) => this.#onTimer(slot, at), {
      save: ({ runs, waiting, lastAt }): SavedLane => ({
        runs: runs.save(),
        waiting: waiting?.save() ?? [],
        lastAt,
      }),
      load: (saved) => this.#load(saved as SavedLane),
    })
    this.#alerts = new HeldAlerts(evaluator)
    this.tables = [this.#lanes, this.#alerts.table, this.#allowance]
  }

  get pendingCount(): number {
    return this.#lanes.size
  }

  get alertCount(): number {
    return this.#alerts.table.size
  }

  needsRoom(arrival: Arrival): boolean {
    if (this.#lanes.get(this.evaluator.laneOf(arrival.values)) !== undefined) return false
    return this.evaluator.atEvent(arrival, 'all').holds(this.#firstCondition)
  }

  newLaneBytes(): number {
    return slotBytes + laneBytes + firstRunBytes
  }

  settle(arrival: Arrival): void {
    this.evaluator.atEvent(arrival, 'settled')
    if (!this.#advance(arrival, 'event')) this.evaluator.noteOvertaken(arrival)
  }

  correct(arrival: Arrival): boolean {
    const evaluator = this.evaluator.atEvent(arrival, 'all')
    const isOver = arrival.time + this.#withinMs < evaluator.context.clock.watermark
    return isOver ? !evaluator.holds(this.#firstCondition) : this.#advance(arrival, 'pane')
  }

  rewind(nowMs: number): void {
    this.#alerts.rewind(nowMs)
    for (const slot of this.#lanes.slots) if (slot.state.lastAt > nowMs) this.#lanes.delete(slot)
  }

  fireOlderThan(withinMs: number): void {
    const { watermark } = this.evaluator.context.clock
    for (const { state } of this.#lanes.slots) {
      for (const match of state.waiting?.all ?? []) {
        if (this.#firesAt(match, withinMs) < watermark) this.#alerts.fireAt(match.draft, watermark)
      }
    }
  }

  ongoing(): Match[] {
    return this.#alerts.ongoing()
  }

  get #firstCondition(): Step['when'] {
    return (this.#pattern.steps[0] as Step).when
  }

  /** @returns false if the lane has seen a later event, whose evaluation cannot be repeated. */
  #advance(arrival: Arrival, cut: Cut): boolean {
    const { evaluator } = this
    const key = evaluator.laneOf(arrival.values)
    let slot = this.#lanes.get(key)
    if (arrival.time < (slot?.state.lastAt ?? -Infinity)) return false
    this.#allowance.advance(arrival.leaderMs)
    // The rule's health must not see the steps of another lane, which a replica that starts from a snapshot does not have.
    if (this.#hasNames) evaluator.bindSteps({})
    if (slot !== undefined) this.#continueRuns(slot.state, arrival, cut)
    if (evaluator.test(this.#firstCondition) === true && evaluator.admits(arrival)) {
      slot ??= this.#lanes.add(key, this.#newLane(arrival.time))
      if (this.#plan.stages.length === 1) this.#complete(slot.state, [], arrival, cut)
      else this.#extend(slot.state, arrival, 0, [])
    }
    if (slot === undefined) return true
    this.#dropExcess(slot, arrival)
    this.#store(slot)
    return true
  }

  #continueRuns(lane: Lane, arrival: Arrival, cut: Cut): void {
    const { runs } = lane
    lane.lastAt = arrival.time
    lane.waiting?.cancel(this.evaluator, (matches) => this.#limitWaiting(lane, matches, arrival))
    this.#expireRuns(lane, (end) => end < arrival.time)
    let match: readonly RunEvent[] | null = null
    const effects = runs.test(this.evaluator, (groups) => this.#limitRuns(lane, groups, arrival))
    // Longer runs come first, so a run that this event has just extended is not ended by it.
    for (const { step, extended, ended } of effects) {
      if (extended !== null && match === null) {
        if (step + 2 === this.#plan.stages.length) match = bestRunOf(extended)
        else this.#extend(lane, arrival, step + 1, extended)
      }
      for (const group of ended) runs.close(group)
    }
    if (match === null) return
    if (this.#pattern.keepsOverlaps) for (const event of match) runs.remove(event)
    else lane.runs = new RunGraph(this.#plan)
    this.#complete(lane, match, arrival, cut)
  }

  #extend({ runs }: Lane, arrival: Arrival, step: number, parents: readonly Group[]): void {
    if (this.#pattern.keepsOverlaps) runs.extend(arrival, step, parents)
    else runs.supersede(arrival, step, parents)
  }

  /** Makes a match of a run and the event that has matched the last step. */
  #complete(lane: Lane, run: readonly RunEvent[], last: Arrival, cut: Cut): void {
    const { evaluator } = this
    const steps = this.#stepsOf(run, last)
    if (this.#hasNames) evaluator.bindSteps(steps)
    const positions = [...run, last].map(({ index, offset }) => ({ index, offset }))
    const draft = evaluator.draft({ cut, steps: positions })
    const { forbidden, selection } = this.#lastStage
    if (forbidden.length > 0) {
      const start = (run[0] ?? last).time
      this.#wait(lane, { start, text: writeValues(steps, selection), draft })
    } else if (!this.#alerts.extend(draft.lane, draft.windowEnd)) this.#alerts.begin(draft)
  }

  /** The variable `steps` of a match. */
  #stepsOf(run: readonly RunEvent[], last: Arrival): StepValues {
    const members = run.flatMap(({ text }, step) => {
      const name = this.#plan.stages[step]?.name ?? null
      return name === null ? [] : `"${name}":${text}`
    })
    const { name } = this.#lastStage
    return { ...readValues(`{${members.join()}}`), ...(name !== null && { [name]: stepOf(last) }) }
  }

  #wait(lane: Lane, match: SavedMatch): void {
    lane.waiting ??= new WaitingMatches(this.#lastStage)
    lane.waiting.add(match)
  }

  /** Keeps the groups that the event may be tested against: those with the latest events. */
  #limitRuns({ runs }: Lane, groups: readonly Group[], arrival: Arrival): readonly Group[] {
    const count = this.#allowance.take(groups.length)
    if (count === groups.length) return groups
    const kept = groups.toSorted((a, b) => lastEventOf(a).order - lastEventOf(b).order)
    for (const group of kept.splice(0, kept.length - count)) {
      this.#noteDrop(lastEventOf(group), arrival, tooMany)
      runs.close(group)
    }
    return kept
  }

  /** Keeps the complete matches that the event may be tested against: those that fire first. */
  #limitWaiting(
    { waiting }: Lane,
    matches: readonly WaitingMatch[],
    arrival: Arrival,
  ): readonly WaitingMatch[] {
    const count = this.#allowance.take(matches.length)
    if (count === matches.length) return matches
    const kept = matches.toSorted((a, b) => a.start - b.start)
    for (const match of kept.splice(count)) {
      this.#noteDrop(match.draft, arrival, tooMany)
      waiting?.delete(match)
    }
    return kept
  }

  /** Drops matches until the lane is within its share of the memory, or has few left. Of the complete ones it keeps those that
   *  fire first. */
  #dropExcess(slot: Slot<Lane>, arrival: Arrival): void {
    const { runs, waiting } = slot.state
    const bytesMax = this.evaluator.context.memory.laneBytesMax(slot.bytes)
    let noted: RunEvent | undefined
    while (runs.bytes + (waiting?.bytes ?? 0) > bytesMax) {
      const oldest = runs.isSmall ? undefined : runs.oldest
      const last = waiting?.isSmall === false ? waiting.all.at(-1) : undefined
      if (oldest !== undefined && (last === undefined || runs.bytes >= (waiting?.bytes ?? 0))) {
        if (oldest !== noted) this.#noteDrop(oldest, arrival, tooLarge)
        noted = oldest
        runs.trim()
      } else if (last !== undefined) {
        this.#noteDrop(last.draft, arrival, tooLarge)
        waiting?.delete(last)
      } else return
    }
  }

  #noteDrop(dropped: Position, arrival: Arrival, message: string): void {
    const { context, rule, health } = this.evaluator
    health.noteDrop(message, arrival.leaderMs)
    context.uncounted.note(arrival, 'no_room', `rule ${rule.name}: ${message}`)
    context.uncounted.remember(dropped, { subject: `rule ${rule.name}`, cause: 'budget' })
  }

  #store(slot: Slot<Lane>): void {
    const { runs, waiting } = slot.state
    const next = waiting?.all[0]
    const due = Math.min(
      (runs.oldest?.time ?? Infinity) + this.#withinMs,
      next === undefined ? Infinity : this.#firesAt(next),
    )
    if (due === Infinity) {
      this.#lanes.delete(slot)
      return
    }
    const bytes = slotBytes + 2 * slot.key.length + laneBytes + runs.bytes + (waiting?.bytes ?? 0)
    this.#lanes.charge(slot, bytes - slot.bytes)
    this.#lanes.schedule(slot, due)
  }

  #onTimer(slot: Slot<Lane>, at: number): void {
    const { waiting } = slot.state
    const all = waiting?.all ?? []
    const due = all.slice(
      0,
      firstWhere(all, (match) => this.#firesAt(match) > at),
    )
    for (const match of due) waiting?.delete(match)
    this.#expireRuns(slot.state, (end) => end <= at)
    this.#store(slot)
    for (const { draft } of due) this.#alerts.fireAt(draft, at)
  }

  #expireRuns({ runs }: Lane, isOver: (end: number) => boolean): void {
    while (runs.oldest !== undefined && isOver(runs.oldest.time + this.#withinMs)) {
      runs.remove(runs.oldest)
    }
  }

  /** A forbidden event may have been lost in an outage, so the outage does not count. */
  #firesAt({ start }: SavedMatch, withinMs = this.#withinMs): number {
    return this.evaluator.context.outages.after(start, withinMs)
  }

  #newLane(lastAt: number): Lane {
    return { runs: new RunGraph(this.#plan), waiting: null, lastAt }
  }

  #load({ runs, waiting, lastAt }: SavedLane): Lane {
    const lane = this.#newLane(lastAt)
    lane.runs.load(runs)
    for (const match of waiting) this.#wait(lane, match)
    return lane
  }
}
