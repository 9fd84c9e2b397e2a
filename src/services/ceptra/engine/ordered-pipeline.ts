// Rules are evaluated in the order of event time. An event is counted when it arrives and then waits in a buffer. When the watermark
// passes it, it is settled: rules see the windows as they would be in a sorted stream. Timers run between the events, in the same
// order. So the result does not depend on the order of arrival, as long as no event arrives behind the watermark.
import type { Bundle } from '../language/bundle.js'
import type { SavedArrival } from './arrivals.js'
import { Arrival } from './arrivals.js'
import { BundleHealth } from './bundle-health.js'
import type { ClockState, PipelineClock } from './clock.js'
import { EventClock, finite, unsetClock } from './clock.js'
import type { Tick } from './entries.js'
import type { Event } from './event.js'
import { restamped } from './event.js'
import type { ExportHistoryState } from './export-history.js'
import type { FieldTypesState } from './field-types.js'
import type { FleetState, SenderStatus } from './fleet-clock.js'
import { FleetClock } from './fleet-clock.js'
import {
  adoptAnnouncements,
  fireOverdueMatches,
  predecessorOf,
  takeOverAlerts,
} from './handover.js'
import type { HealthState } from './health.js'
import { correctRule } from './late-events.js'
import { LateSamples } from './late-samples.js'
import type { Budget } from './memory.js'
import { Account } from './memory.js'
import type { OutagesState } from './outages.js'
import { Outages } from './outages.js'
import type { EntryTime, Firing, Pipeline, PipelineCounts } from './pipeline.js'
import type { QueryReader } from './query-reader.js'
import { readersOf } from './query-reader.js'
import { RecentPanes } from './recent-panes.js'
import { ReorderBuffer } from './reorder-buffer.js'
import { Reservations } from './reservations.js'
import type { Progress, RuleRunner } from './rules/evaluator.js'
import { TimerQueue } from './rules/lane-table.js'
import { runnersOf } from './rules/runners.js'
import { RuleSelector } from './rules/selector.js'
import { denyForgotten, expireLanes } from './rules/stragglers.js'
import { Sampler } from './sampler.js'
import { Judgement } from './scope.js'
import { SenderFaults } from './sender-faults.js'
import { Uncounted } from './uncounted.js'
import type { Windows } from './windows.js'

interface PipelinePorts {
  /** Its name is part of the ids of derived events. */
  readonly partition: string
  readonly budget: Budget
  readonly emit: (firing: Firing) => void
  /** Whether the cluster has several partitions. */
  readonly isPartitioned?: boolean
}

/** Within an entry, events are settled in steps of this much event time: series keep one folded window, and each step moves it. */
const settleStepMs = 250

const isFollowing = (rule: RuleRunner): boolean => rule.isIdle !== true

/** A version of a bundle that has the flag `ordered`. */
export class OrderedPipeline implements Pipeline {
  readonly bundle: Bundle
  readonly clock: PipelineClock
  readonly queries: readonly QueryReader[]
  readonly correctionMs: number
  readonly memory: Account
  readonly uncounted: Uncounted
  readonly late = new LateSamples()
  readonly counts: PipelineCounts = { errors: 0 }
  readonly recentPanes = new RecentPanes()
  readonly faults = new SenderFaults()
  readonly health: BundleHealth
  /** The clock, if the version has the flag `fleet`. */
  readonly #fleet: FleetClock | null
  readonly #windows: readonly Windows[]
  readonly #sampler: Sampler
  readonly #rules: readonly RuleRunner[]
  /** The rules that must see every event when it is settled, also one that matched nothing in order. */
  #following: readonly RuleRunner[] = []
  readonly #selector: RuleSelector
  readonly #reservations: Reservations
  /** The latest events of the current entry, which have the same time. They have yet to enter the buffer. */
  readonly #arriving: Arrival[] = []
  /** The rules that may have seen them. */
  #arrivingRules: readonly RuleRunner[] = []
  /** The rules that have seen a late event of the current entry. */
  readonly #corrected = new Set<RuleRunner>()
  readonly #buffer = new ReorderBuffer()
  readonly #outages = new Outages((durationMs) => this.#fleet?.awaitBacklogs(durationMs))
  readonly #timers = new TimerQueue()
  readonly #progress: Progress = { index: 0, offset: 0, leaderMs: 0, sawDisorder: false }
  /** The number of events taken. */
  #sequence = 0
  /** Waiting events with a lower sequence number were evaluated without an earlier event. */
  #staleBelow = 0
  /** Whether the clock was reset, and lanes have yet to be moved to the time that events give it. */
  #isReset = false
  #settledTo = -Infinity
  /** With the flag `fleet`, the highest watermark so far. */
  #passed = -Infinity

  constructor(bundle: Bundle, { partition, budget, emit, isPartitioned = false }: PipelinePorts) {
    const { counts, late } = this
    const memory = new Account(budget, { hasMinimumShare: bundle.dialect.runs === true })
    this.#fleet = bundle.dialect.fleet === true ? new FleetClock(bundle, memory) : null
    const clock = this.#fleet ?? new EventClock(bundle.time.latenessMs)
    const uncounted = new Uncounted(bundle.name)
    const queries = readersOf(bundle, memory, clock)
    const windows = [...new Set(queries.map(({ lanes }) => lanes))]
    const judgement = new Judgement(bundle.labels, bundle.version, queries)
    const health = new BundleHealth(bundle, judgement, (message) => {
      if (this.#fleet !== null) uncounted.note(judgement.moment.event, 'rule_failed', message)
    })
    this.bundle = bundle
    this.clock = clock
    this.memory = memory
    this.uncounted = uncounted
    this.queries = queries
    this.#windows = windows
    this.health = health
    const shared = { judgement, queries, clock, memory, counts, uncounted, health, emit }
    const [timers, progress, outages] = [this.#timers, this.#progress, this.#outages]
    const context = { partition, bundle, timers, progress, outages, ...shared }
    this.#rules = runnersOf(context)
    this.#sampler = new Sampler({ context, windows, rules: this.#rules, late, isPartitioned })
    this.#selector = new RuleSelector(this.#rules, (arrival) => this.#sampler.windowsFedBy(arrival))
    this.#reservations = new Reservations(this.#rules, memory)
    this.correctionMs = Math.max(
      0,
      ...windows.map((each) => Math.max(each.correctionMs, each.backlogMs) + each.window.paneMs),
      ...bundle.rules.map((rule) => (rule.unless ?? rule.sequence)?.withinMs ?? rule.absentMs ?? 0),
    )
  }

  get waiting(): boolean {
    return (
      (this.#buffer.first ?? this.#timers.first) !== undefined ||
      this.#fleet?.needsTicks === true ||
      this.health.hasDrops
    )
  }

  get senders(): SenderStatus | undefined {
    return this.#fleet?.status
  }

  get overflows(): number {
    return this.uncounted.counts.no_room
  }

  get alertCount(): number {
    return this.#rules.reduce((total, { alertCount }) => total + alertCount, 0)
  }

  get pendingCount(): number {
    return this.#rules.reduce((total, { pendingCount }) => total + pendingCount, 0)
  }

  get laneCount(): number {
    return this.#windows.reduce((total, { size }) => total + size, 0)
  }

  applyAll(events: readonly Event[], time: EntryTime, before?: (event: Event) => void): void {
    this.memory.refresh()
    this.#progress.leaderMs = time.stampMs
    this.health.expireDrops(time.stampMs)
    this.#outages.resume(time.stampMs, this.clock.present)
    this.#applyEach(events, time, before)
    this.#endArrivals()
    for (const rule of this.#corrected) rule.endEntry?.()
    if (this.#corrected.size > 0) this.#corrected.clear()
    // Without lateness, the end of a request is the end of its last instant.
    const endsInstant = this.#fleet === null || this.bundle.time.latenessMs === 0
    this.#settle(this.clock.watermark, { endsInstant })
  }

  tick({ stampMs }: EntryTime, tick: Tick): void {
    this.memory.refresh()
    this.#progress.leaderMs = stampMs
    this.health.expireDrops(stampMs)
    this.#outages.tick(stampMs, tick, this.clock.present)
    this.clock.tick(tick.elapsedMs, { hasTimers: this.#timers.first !== undefined })
    this.#settle(this.clock.watermark)
  }

  /** Ends a backtest: no delayed event can come any more. Timers run up to the last event. */
  finish(): void {
    const { reached, ahead } = this.clock
    this.clock.force(Math.max(reached, ahead ?? reached) + 1)
    this.#settle(this.clock.watermark)
    this.#settleWaiting()
  }

  resetClock(): void {
    this.memory.refresh()
    this.#settleWaiting()
    this.clock.load({ ...unsetClock, oldest: this.clock.save().oldest ?? null })
    this.uncounted.clearRecent()
    this.#outages.reset()
    this.faults.clear()
    for (const windows of this.#windows) windows.rewind()
    this.#isReset = true
    this.#passed = -Infinity
    this.#settledTo = -Infinity
  }

  /** Continues where the version that this one replaces has to leave off.
   *  @param from the first entry that this version has read. */
  succeed(former: Pipeline, from: number): void {
    this.memory.refresh()
    this.clock.catchUp(former.clock.watermark)
    this.#settle(this.clock.watermark)
    if (former instanceof OrderedPipeline && this.clock.watermark > -Infinity) {
      this.#adopt(former, from)
    }
    takeOverAlerts(this.#rules, this.#buffer.all, former)
  }

  #adopt(former: OrderedPipeline, from: number): void {
    // With another `lateness`, what lies between the two watermarks would be evaluated twice or not at all.
    this.#advanceTo(former)
    former.#advanceTo(this)
    this.#outages.state = { ...former.#outages.state }
    const positions = this.bundle.labels.map((label) => former.bundle.labels.indexOf(label))
    const valuesOf = (values: readonly string[]): string[] =>
      positions.map((at) => values[at] ?? '')
    if (this.#sequence === 0) Object.assign(this.#progress, former.#progress)
    if (former.#progress.sawDisorder && !this.#progress.sawDisorder) this.#noteDisorder()
    for (const rule of this.#rules) {
      const same = predecessorOf(rule, former.#rules)
      if (same === undefined) continue
      if (this.bundle.dialect.edits === true) fireOverdueMatches(rule, same)
      rule.adopt?.(same, { from, valuesOf })
      if (rule.evaluator.rule.resolves) continue
      const announced = { runner: same, arrivals: former.#buffer.all }
      adoptAnnouncements({ runner: rule, arrivals: this.#buffer.all }, announced)
    }
    this.#settle(this.clock.watermark)
  }

  ongoing(): Firing[] {
    return this.#rules.flatMap((runner) => {
      const { rule } = runner.evaluator
      return runner.ongoing().map((match) => ({ ...match, rule, status: 'firing' as const }))
    })
  }

  save(): OrderedState {
    return {
      clock: this.clock.save(),
      counts: this.counts,
      late: this.late,
      uncounted: { counts: this.uncounted.counts, runs: this.uncounted.runs },
      progress: this.#progress,
      outages: this.#outages.state,
      order: { sequence: this.#sequence, staleBelow: this.#staleBelow, isReset: this.#isReset },
      windows: this.#windows.map((windows) => windows.save()),
      rules: this.#rules.map(({ tables }) => tables.map((table) => table.save())),
      waiting: this.#buffer.all.map((arrival) => arrival.save()),
      ...(this.#fleet && {
        fleet: {
          ...this.#fleet.saveFleet(),
          passed: finite(this.#passed),
          health: this.health.save(),
        },
      }),
      ...(this.bundle.dialect.isolated === true && {
        isolated: { lastTrueAt: this.#selector.save(), fields: this.health.fields.save() },
      }),
      ...(this.#sampler.exports && { exports: this.#sampler.exports.save() }),
    }
  }

  /** Fills a pipeline that has taken no event. */
  load(state: OrderedState): void {
    if (this.#fleet === null) this.clock.load(state.clock)
    else this.#fleet.load(state.clock, state.fleet)
    this.#passed = state.fleet?.passed ?? -Infinity
    this.health.load(state.fleet?.health ?? [])
    this.#selector.load(state.isolated?.lastTrueAt ?? [])
    if (state.isolated !== undefined) this.health.fields.load(state.isolated.fields)
    this.#sampler.exports?.load(state.exports ?? [])
    this.#settledTo = this.clock.watermark
    Object.assign(this.counts, state.counts)
    Object.assign(this.late, state.late)
    Object.assign(this.uncounted, state.uncounted)
    Object.assign(this.#progress, state.progress)
    this.#outages.state = { ...state.outages }
    this.#sequence = state.order.sequence
    this.#staleBelow = state.order.staleBelow
    this.#isReset = state.order.isReset
    for (const windows of this.#windows) windows.load(state.windows[windows.position] as never)
    for (const [position, { tables }] of this.#rules.entries()) {
      for (const [at, table] of tables.entries()) table.load(state.rules[position]?.[at] as never)
    }
    for (const arrival of state.waiting.map((saved) => Arrival.load(saved))) {
      this.#charge(arrival)
      this.#buffer.add(arrival, 'object')
    }
  }

  /** Moves the watermark to that of another version, as far as the difference in `lateness` explains it. */
  #advanceTo(other: OrderedPipeline): void {
    const { clock, bundle } = other
    this.memory.refresh()
    this.clock.force(Math.min(clock.watermark, this.clock.reached - bundle.time.latenessMs))
    this.#settle(this.clock.watermark, { endsInstant: (this.#fleet && other.#fleet) === null })
  }

  #applyEach(events: readonly Event[], time: EntryTime, before?: (event: Event) => void): void {
    // A line is a slice that keeps the text of its whole request alive, which is not charged.
    let takenCount = 0
    for (const each of events) {
      const event = restamped(each, time)
      before?.(event)
      if (this.#apply(event, { isSparse: 2 * takenCount < event.offset })) takenCount++
    }
  }

  /** @returns whether a source takes the event. */
  #apply(event: Event, { isSparse }: { isSparse: boolean }): boolean {
    const { clock } = this
    const { time } = event
    const arrival = this.#sampler.read(event)
    if (arrival === null) return false
    if (this.#arriving[0]?.time !== time) this.#endArrivals()
    this.recentPanes.add(time)
    if (isSparse) arrival.line = structuredClone(arrival.line)
    this.#outages.observe(time, clock.present)
    if ((clock.outageMs ?? 0) > 0) this.#outages.observeBacklog(time)
    const isTimely = clock.observe(time, this.#progress.leaderMs, arrival.sender)
    arrival.isDetached = !isTimely && this.#fleet?.isDetached(arrival.sender, time) === true
    if (!isTimely || Math.abs(clock.watermark - this.#settledTo) >= settleStepMs) {
      this.#settle(clock.watermark)
    }
    arrival.sequence = this.#sequence++
    arrival.isInOrder = isTimely && time >= clock.newest
    this.#progress.index = event.index
    this.#progress.offset = event.offset
    if (!arrival.isInOrder && !this.#progress.sawDisorder) this.#noteDisorder()
    this.#sampler.count(arrival, event)
    const rules = this.#selector.select(arrival, this.#passed)
    if (this.memory.isFull) this.#reservations.refuse(arrival, rules)
    if (isTimely) this.#arrive(arrival, rules)
    else this.#correct(arrival, event, rules)
    this.#noteFaults(arrival, event)
    return true
  }

  #noteFaults({ sender, leaderMs, time }: Arrival, { source, aheadMs }: Event): void {
    if (this.uncounted.wasLastLate) {
      this.faults.note(
        'late',
        sender,
        leaderMs,
        Math.max(this.#passed, this.clock.watermark) - time,
      )
    }
    // The partition reports the source.
    if (aheadMs !== undefined && sender !== source)
      this.faults.note('ahead', sender, leaderMs, aheadMs)
  }

  #arrive(arrival: Arrival, rules: readonly RuleRunner[]): void {
    if (arrival.time < this.#passed) denyForgotten(rules, arrival, this.#passed)
    this.#reservations.claim(arrival, rules)
    this.#charge(arrival)
    for (const rule of rules) rule.arrive?.(arrival)
    this.#arrivingRules = this.#arriving.length === 0 ? rules : this.#rules
    this.#arriving.push(arrival)
    if (this.#fleet === null) this.#endArrivals()
  }

  #endArrivals(): void {
    if (this.#arriving.length === 0) return
    for (const rule of this.#arrivingRules) rule.endArrivals?.()
    for (const arrival of this.#arriving) {
      arrival.parsed = null
      this.#buffer.add(arrival, this.#progress.sawDisorder ? 'object' : 'packed')
    }
    this.#arriving.length = 0
    while (this.#buffer.bytes > this.memory.bufferBytesMax) this.#makeRoom()
  }

  /** A full buffer shortens `lateness`: events that then arrive behind the watermark still count, within `correction`. It does
   *  not end the wait for a sender, whose lanes would look silent. */
  #makeRoom(): void {
    const first = this.#buffer.first as Arrival
    if (this.#fleet?.isHeld === true) {
      this.#following = this.#rules.filter(isFollowing)
      this.#settleInstant(first, { isEarly: true })
      return
    }
    this.clock.force(first.time)
    this.#settle(this.clock.watermark, { endsInstant: true })
  }

  #charge(arrival: Arrival): void {
    this.memory.bytes += arrival.bytes
    this.#reservations.charge(arrival)
    if (this.#progress.sawDisorder) this.#sampler.forward(arrival, 'wait')
  }

  /** Only an event that is out of order asks for the latest event of a lane, so lanes do not track it before the first. */
  #noteDisorder(): void {
    this.#progress.sawDisorder = true
    for (const arrival of this.#buffer.all) this.#sampler.forward(arrival, 'wait')
  }

  #correct(arrival: Arrival, event: Event, rules: readonly RuleRunner[]): void {
    this.#staleBelow = arrival.sequence
    this.#sampler.forward(arrival, 'settleLate')
    for (const rule of rules) {
      correctRule(rule, arrival, event, this.late)
      this.#corrected.add(rule)
    }
  }

  /** Settles the events up to a watermark, and runs the timers before it. Of the same millisecond, events come first.
   *  @param endsInstant whether no further event with the time of the watermark is waited for. */
  #settle(watermark: number, { endsInstant = this.#fleet === null } = {}): void {
    if (this.#isReset && watermark > -Infinity) {
      for (const rule of this.#rules) rule.rewind(this.clock.reached)
      this.#isReset = false
    }
    this.#following = this.#rules.filter(isFollowing)
    for (;;) {
      const arrival = this.#buffer.first
      const timer = this.#timers.first
      const time = arrival?.time ?? Infinity
      const isDue = time < watermark || (endsInstant && time === watermark)
      if (timer !== undefined && timer.due < Math.min(time, watermark)) timer.table.expire(timer)
      else if (arrival !== undefined && isDue) this.#settleInstant(arrival)
      else break
    }
    this.#settledTo = watermark
    if (this.#fleet !== null) this.#passed = Math.max(this.#passed, watermark)
    for (const windows of this.#windows) windows.sweep(this.clock.confirmed)
  }

  /** Settles all events without running a timer: the time of these events is in doubt. */
  #settleWaiting(): void {
    this.#following = this.#rules
    for (let first = this.#buffer.first; first !== undefined; first = this.#buffer.first) {
      this.#settleInstant(first)
    }
  }

  /** Settles the first waiting event, and with the flag `fleet` all that have its time.
   *  @param isEarly whether the watermark has yet to reach them, so that only the timers of their own lanes may run. */
  #settleInstant(first: Arrival, { isEarly = false } = {}): void {
    let arrival: Arrival | undefined = first
    do {
      const isTimerDue = isEarly && (this.#timers.first?.due ?? Infinity) < arrival.time
      if (isTimerDue) expireLanes(this.#rules, arrival)
      this.#settleEvent(arrival)
      if (this.#fleet === null) return
      arrival = this.#buffer.first
    } while (arrival?.time === first.time)
    for (const rule of this.#following) rule.endInstant?.()
  }

  #settleEvent(arrival: Arrival): void {
    this.#buffer.shift(arrival)
    this.memory.bytes -= arrival.bytes
    this.#reservations.release(arrival)
    this.#sampler.forward(arrival, 'settle')
    const isStale = arrival.sequence < this.#staleBelow
    if (!arrival.isInOrder) this.#staleBelow = Math.max(this.#staleBelow, arrival.sequence)
    const isDecided = arrival.isPlain && !isStale
    if (isDecided && this.#following.length === 0 && !this.#progress.sawDisorder) return
    for (const rule of this.#selector.select(arrival, this.#passed)) {
      const isRepetition = this.#progress.sawDisorder && this.#selector.isRepetition(rule)
      if (!isDecided || isRepetition || isFollowing(rule))
        rule.settle(arrival, isStale || isRepetition)
    }
  }
}

interface OrderedState {
  readonly clock: ClockState
  readonly counts: PipelineCounts
  readonly late: object
  readonly uncounted: Pick<Uncounted, 'counts' | 'runs'>
  readonly progress: Progress
  readonly outages: OutagesState
  readonly order: { sequence: number; staleBelow: number; isReset: boolean }
  readonly windows: readonly unknown[]
  readonly rules: readonly (readonly unknown[])[]
  readonly waiting: readonly SavedArrival[]
  readonly fleet?: FleetState & { passed: number | null; health: readonly HealthState[] }
  readonly isolated?: { lastTrueAt: readonly (number | null)[]; fields: FieldTypesState }
  readonly exports?: ExportHistoryState
}
