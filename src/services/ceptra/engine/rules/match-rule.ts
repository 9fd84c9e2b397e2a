import type { Arrival } from '../arrivals.js'
import { flag, isBefore } from '../arrivals.js'
import type { LabelValues } from '../lanes.js'
import { laneKey } from '../lanes.js'
import type { Basis, Match } from '../pipeline.js'
import { windowEndOf } from '../scope.js'
import type { Evaluator, RuleRunner } from './evaluator.js'
import { HeldAlerts } from './held-alerts.js'
import type { Slot } from './lane-table.js'
import { LaneTable } from './lane-table.js'
import type { Watch } from './watcher.js'
import { laneBytes, Watcher } from './watcher.js'

interface WatchedLane extends Watch {
  /** The value of the condition when it was last evaluated. */
  holds: boolean
}

/** The events of one lane in one millisecond. */
interface Instant {
  last: Arrival
  isAnnounced: boolean
}

/** A rule with `when`, and perhaps `hold`. It matches at each event for which the condition holds. A condition that reads only
 *  queries and labels also matches when it becomes true because samples leave its windows. If a further sample can make such a
 *  condition false, it is evaluated once after all events of a millisecond: half of a scrape has no meaning.
 *
 *  What counts is the evaluation in the order of time. A match is announced when its event arrives if no delayed event can undo it. */
export class MatchRule implements RuleRunner {
  readonly evaluator: Evaluator
  readonly tables: RuleRunner['tables']
  readonly pendingCount = 0
  readonly #alerts: HeldAlerts
  readonly #watcher: Watcher
  readonly #watched: LaneTable<WatchedLane>
  /** Lanes with a waiting match that may begin their next alert, which a later match must not overtake. Only an `isolated`
   *  version has them. */
  readonly #deferred: LaneTable<null> | null = null
  readonly #watchPositions: readonly number[]
  readonly #readsQueries: boolean
  readonly #readsOnlyQueries: boolean
  /** Whether it combines windows or reads the current value of series, so that one event may be a part of a measurement. */
  readonly #readsScrapes: boolean
  /** By lane, the last event of the instant that is arriving, and the instant that is being settled. */
  readonly #arriving = new Map<string, Arrival>()
  readonly #settling = new Map<string, Instant>()
  /** By lane, the late events of the current entry that matched nothing: the last one, and the earliest time. */
  readonly #unmatched = new Map<string, { readonly last: Arrival; readonly fromMs: number }>()

  constructor(evaluator: Evaluator) {
    const { rule, context } = evaluator
    const { queries, labels, readsEvent, readsTime } = rule.condition
    this.evaluator = evaluator
    this.#watcher = new Watcher(evaluator)
    this.#watched = new LaneTable(context, (slot, at) => {
      this.#onChange(slot, at)
    })
    this.#alerts = new HeldAlerts(evaluator)
    this.tables = [this.#watched, this.#alerts.table]
    if (context.bundle.dialect.isolated === true) {
      this.#deferred = new LaneTable(context, (slot) => this.#deferred?.delete(slot))
      this.tables = [...this.tables, this.#deferred]
    }
    this.#watchPositions = context.bundle.labels.flatMap((label, position) =>
      labels.includes(label) || rule.by.includes(label) ? position : [],
    )
    this.#readsQueries = queries.length > 0
    this.#readsOnlyQueries = this.#readsQueries && !readsEvent && !readsTime
    this.#readsScrapes =
      evaluator.windows.length > 1 ||
      evaluator.windows.some(({ named }) => /^(rate|increase|last_)/.test(named.query.range.fn))
  }

  get alertCount(): number {
    return this.#alerts.table.size
  }

  get isIdle(): boolean {
    return !this.#isWatching
  }

  needsRoom(arrival: Arrival): boolean {
    return this.#isWatching && this.#watchOf(arrival) === undefined
  }

  arrive(arrival: Arrival): void {
    const { evaluator } = this
    if (arrival.has(evaluator.position, flag.denied)) return
    const seesInstants = this.#seesInstants
    if (seesInstants && (this.#readsScrapes || !this.#mayAnnounce)) {
      if (this.#mayAnnounce) this.#arriving.set(this.#watchKeyOf(arrival), arrival)
    } else if (!arrival.isInOrder && this.#readsQueries) this.#arriveOutOfOrder(arrival)
    else {
      evaluator.atEvent(arrival, 'all')
      // A condition that sees instants is tested again when it is settled, and its health counts it there.
      if (seesInstants ? !evaluator.holds() : evaluator.test() !== true) return
      arrival.mark(evaluator.position, flag.matched)
      if (this.#mayAnnounce && !this.#isPremature(arrival, arrival.time)) this.#announce(arrival)
    }
  }

  endArrivals(): void {
    if (this.#arriving.size === 0) return
    for (const arrival of this.#arriving.values()) {
      const holds = this.evaluator.atEvent(arrival, 'all').holds()
      if (holds && !this.#isPremature(arrival, arrival.time)) this.#announce(arrival)
    }
    this.#arriving.clear()
  }

  settle(arrival: Arrival, isStale: boolean): void {
    const { evaluator } = this
    const { position } = evaluator
    if (arrival.has(position, flag.denied)) return
    if (this.#seesInstants) {
      this.#gather(arrival)
      return
    }
    const slot = this.#isWatching ? this.#follow(arrival, arrival.time) : undefined
    const isAnnounced = arrival.has(position, flag.announced)
    const isCertain = isAnnounced && (evaluator.isMonotonic || (arrival.isInOrder && !isStale))
    const holds = isCertain || this.#holdsInOrder(arrival, isStale)
    if (isAnnounced && !holds) this.#alerts.withdraw(evaluator.laneOf(arrival.values))
    if (slot !== undefined) slot.state.holds = holds
    if (!holds || (isAnnounced && evaluator.rule.holdMs === null)) return
    evaluator.atEvent(arrival, 'settled')
    // An announced alert may have been taken for an earlier one, which has resolved by now.
    this.#match('event', isAnnounced ? 'firing again' : 'firing')
  }

  endInstant(): void {
    if (this.#settling.size === 0) return
    for (const instant of this.#settling.values()) this.#evaluate(instant)
    this.#settling.clear()
  }

  /** A late event is evaluated in its own window, and in the newest, where it may tip the scales. */
  correct(arrival: Arrival): boolean {
    const { evaluator } = this
    if (arrival.has(evaluator.position, flag.denied)) return true
    const { newest, reached, watermark } = evaluator.context.clock
    const slot = this.#isWatching ? this.#follow(arrival, watermark) : undefined
    const latest = Math.max(arrival.time, Math.min(newest, reached))
    const { window } = evaluator
    const isOther =
      this.#readsQueries && windowEndOf(window, latest) !== windowEndOf(window, arrival.time)
    let hasMatched = false
    for (const at of isOther ? [arrival.time, latest] : [arrival.time]) {
      const holds =
        evaluator.atEvent(arrival, 'all', at).test() === true && !this.#isPremature(arrival, at)
      if (slot !== undefined) slot.state.holds = holds
      if (holds) this.#matchLate(arrival)
      hasMatched ||= holds
    }
    if (!hasMatched) this.#noteUnmatched(arrival)
    else if (evaluator.rule.holdMs === null) this.#unmatched.delete(this.#watchKeyOf(arrival))
    return true
  }

  /** Late events may complete a window that ends in a part of the backlog which arrived before them. */
  endEntry(): void {
    if (this.#unmatched.size === 0) return
    const { evaluator } = this
    for (const { last, fromMs } of this.#unmatched.values()) {
      const next = (timeMs: number): number =>
        Math.min(...evaluator.windows.map((each) => each.nextSampleAfter(last.values, timeMs)))
      const endMs = Math.min(
        last.time + evaluator.window.windowMs,
        evaluator.context.clock.watermark,
      )
      let at = next(fromMs)
      while (at < endMs && !evaluator.atEvent(last, 'all', at).holds()) at = next(at)
      if (at < endMs) this.#matchLate(last)
    }
    this.#unmatched.clear()
  }

  mayMatchAgain(arrival: Arrival): boolean {
    if (arrival.has(this.evaluator.position, flag.announced)) return true
    return !this.#isWatching || this.#watchOf(arrival)?.state.holds === true
  }

  takeOver(arrival: Arrival): void {
    const { evaluator } = this
    if (arrival.has(evaluator.position, flag.announced | flag.denied)) return
    // A delayed event may have completed the match since this one arrived.
    const holds = evaluator.atEvent(arrival, 'all').holds()
    if (holds || arrival.has(evaluator.position, flag.matched)) this.#fireEarly(arrival)
  }

  expectChange(values: LabelValues, atMs: number): void {
    const slot = this.#watched.get(laneKey(values, this.#watchPositions))
    if (slot !== undefined)
      this.#watched.schedule(slot, this.#watcher.expectChange(slot.state, atMs))
  }

  rewind(nowMs: number): void {
    this.#alerts.rewind(nowMs)
    for (const slot of this.#deferred?.slots ?? []) this.#deferred?.delete(slot)
    for (const slot of this.#watched.slots) {
      this.#watcher.rewind(slot.state, nowMs)
      this.#watched.schedule(slot, slot.state.change ?? nowMs)
    }
  }

  ongoing(): Match[] {
    return this.#alerts.ongoing()
  }

  /** A monotonic condition cannot become true when samples leave. */
  get #isWatching(): boolean {
    return this.#readsOnlyQueries && !this.evaluator.isMonotonic
  }

  get #seesInstants(): boolean {
    return this.evaluator.isFleet && this.#isWatching
  }

  /** A bundle that does not set `lateness` is taken to be in order until an event shows otherwise. */
  get #mayAnnounce(): boolean {
    const { bundle, progress } = this.evaluator.context
    const { wait, expectsDisorder } = bundle.time
    if (wait || this.evaluator.isMonotonic) return !wait
    const isSplit = progress.sawSplitInstant === true && this.#seesInstants && this.#readsScrapes
    return !(expectsDisorder || progress.sawDisorder || isSplit)
  }

  #gather(arrival: Arrival): void {
    const { position, context } = this.evaluator
    const key = this.#watchKeyOf(arrival)
    const isAnnounced = arrival.has(position, flag.announced)
    const instant = this.#settling.get(key)
    if (instant === undefined) {
      this.#settling.set(key, { last: arrival, isAnnounced })
      return
    }
    if (this.#readsScrapes && isOtherHalf(instant.last, arrival)) {
      context.progress.sawSplitInstant = true
    }
    instant.last = arrival
    instant.isAnnounced ||= isAnnounced
  }

  #evaluate({ last, isAnnounced }: Instant): void {
    const { evaluator } = this
    const slot = this.#follow(last, last.time)
    const holds =
      evaluator.atEvent(last, 'settled').test() === true && !this.#isPremature(last, last.time)
    if (isAnnounced && !holds) this.#alerts.withdraw(evaluator.laneOf(last.values))
    if (slot?.state.evaluatedAt === last.time) slot.state.holds = holds
    if (!holds || (isAnnounced && evaluator.rule.holdMs === null)) return
    this.#match('time', isAnnounced ? 'firing again' : 'firing')
  }

  /** The event may have completed a match of the latest event in its lanes. Only for that one are the windows as in a sorted stream. */
  #arriveOutOfOrder(arrival: Arrival): void {
    if (!this.#mayAnnounce) return
    const { evaluator } = this
    const { windows, position } = evaluator
    for (const each of windows) {
      const newest = each.newestOf(arrival.values)
      const latest = newest === null || isBefore(newest, arrival) ? arrival : newest
      if (latest.has(position, flag.announced | flag.denied)) continue
      const isLatest = windows.every(
        (other) => !isBefore(latest, other.newestOf(latest.values) ?? latest),
      )
      if (isLatest && evaluator.atEvent(latest, 'all').holds()) this.#announce(latest)
    }
  }

  #announce(arrival: Arrival): void {
    if (!this.#defer(arrival)) this.#fireEarly(arrival)
  }

  /** @returns whether the match has to wait for the watermark. */
  #defer({ values, time }: Arrival): boolean {
    const deferred = this.#deferred
    if (deferred === null) return false
    const lane = this.evaluator.laneOf(values)
    const slot = deferred.get(lane)
    if (slot !== undefined) deferred.schedule(slot, Math.max(slot.due, time))
    else if (this.#alerts.mayEndBefore(lane, time))
      deferred.schedule(deferred.add(lane, null), time)
    else return false
    return true
  }

  #fireEarly(arrival: Arrival): void {
    const { evaluator } = this
    if (this.#alerts.has(evaluator.laneOf(arrival.values))) return
    if (evaluator.rule.holdMs !== null && evaluator.context.memory.isExhausted) return
    arrival.mark(evaluator.position, flag.announced)
    this.#alerts.announce(evaluator.draft({ cut: 'pane' }))
  }

  /** The result at the event's arrival stands unless an earlier event came since. */
  #holdsInOrder(arrival: Arrival, isStale: boolean): boolean {
    const { evaluator } = this
    const isRepeated = this.#readsQueries && (isStale || !arrival.isInOrder)
    if (!isRepeated && !arrival.has(evaluator.position, flag.matched)) return false
    evaluator.atEvent(arrival, 'settled')
    if (isRepeated && !(arrival.isInOrder ? evaluator.holds() : evaluator.test() === true)) {
      return false
    }
    return !this.#isPremature(arrival, arrival.time)
  }

  #isPremature(arrival: Arrival, at: number): boolean {
    if (!this.#isWatching) return false
    return this.#watcher.isPremature(this.#watchOf(arrival)?.state.since ?? at, at)
  }

  #match(cut: Basis['cut'], kind?: string): void {
    const { evaluator } = this
    const { moment, windowEnd } = evaluator.context.judgement
    if (this.#alerts.extend(evaluator.laneOf(moment.values), windowEnd)) return
    this.#alerts.begin(evaluator.draft({ cut }), kind)
  }

  /** A `hold` that the watermark has passed already would end at once, and each event of a backlog would fire again. */
  #matchLate({ values }: Arrival): void {
    const { evaluator } = this
    const { bundle, clock, judgement } = evaluator.context
    this.#match('pane')
    const isOver = judgement.windowEnd + (evaluator.rule.holdMs ?? Infinity) < clock.watermark
    if (isOver && bundle.dialect.isolated === true)
      this.#alerts.extend(evaluator.laneOf(values), clock.watermark)
  }

  #noteUnmatched(arrival: Arrival): void {
    const { windows, isMonotonic } = this.evaluator
    if (!this.#readsOnlyQueries || !isMonotonic || windows.some(({ backlogMs }) => backlogMs === 0))
      return
    const key = this.#watchKeyOf(arrival)
    const { last = arrival, fromMs = Infinity } = this.#unmatched.get(key) ?? {}
    this.#unmatched.set(key, {
      last: isBefore(last, arrival) ? arrival : last,
      fromMs: Math.min(fromMs, arrival.time),
    })
  }

  #watchKeyOf({ values }: Arrival): string {
    return laneKey(values, this.#watchPositions)
  }

  #watchOf(arrival: Arrival): Slot<WatchedLane> | undefined {
    return this.#watched.get(this.#watchKeyOf(arrival))
  }

  #follow(arrival: Arrival, timeMs: number): Slot<WatchedLane> | undefined {
    let slot = this.#watchOf(arrival)
    const nowMs = slot === undefined ? timeMs : this.#watcher.advance(slot.state, timeMs)
    if (slot !== undefined) {
      this.#watched.charge(slot, this.#watcher.follow(slot.state, arrival, nowMs))
    } else if (this.evaluator.admits(arrival)) {
      const state = { ...this.#watcher.start(arrival, nowMs), holds: false }
      this.#watcher.advance(state, nowMs)
      slot = this.#watched.add(this.#watchKeyOf(arrival), state)
      this.#watched.charge(slot, laneBytes(state))
    } else return undefined
    this.#watched.schedule(slot, slot.state.change ?? nowMs)
    return slot
  }

  #onChange(slot: Slot<WatchedLane>, at: number): void {
    const { state } = slot
    const held = state.holds
    this.#watcher.advance(state, at)
    state.holds =
      this.evaluator.atTimer(state, at).holds() && !this.#watcher.isPremature(state.since, at)
    if (state.holds && !held) this.#match('time', 'firing by time')
    this.#watcher.plan(state, at)
    if (this.#watcher.isEmpty(state, at)) this.#watched.delete(slot)
    else this.#watched.schedule(slot, state.change ?? Infinity)
  }
}

/** Whether two events came in different requests and bring different samples, or samples of different series. */
const isOtherHalf = (a: Arrival, b: Arrival): boolean =>
  a.index !== b.index &&
  (a.samples.slots.join() !== b.samples.slots.join() ||
    a.values.some((value, position) => value !== b.values[position]))
