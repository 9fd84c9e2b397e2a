// Rules are evaluated in the order of event time. An event is counted when it arrives and then waits in a buffer. When the watermark
// passes it, it is settled: rules see the windows as they would be in a sorted stream. Timers run between the events, in the same
// order. So the result does not depend on the order of arrival, as long as no event arrives behind the watermark.
import type { Bundle } from '../language/bundle.js'
import type { SavedArrival } from './arrivals.js'
import { Arrival, flag } from './arrivals.js'
import type { ClockState } from './clock.js'
import { EventClock, unsetClock } from './clock.js'
import type { Tick } from './entries.js'
import type { Event } from './event.js'
import { fieldsOf } from './event.js'
import { LabelSets } from './label-sets.js'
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
import { Judgement } from './scope.js'
import type { SourcePlan } from './sources.js'
import { Sources } from './sources.js'
import { domainMessage, lateMessage, notNumberMessage, Uncounted } from './uncounted.js'
import type { Windows } from './windows.js'

interface PipelinePorts {
  /** Its name is part of the ids of derived events. */
  readonly partition: string
  readonly budget: Budget
  readonly emit: (firing: Firing) => void
}

/** Within an entry, events are settled in steps of this much event time: series keep one folded window, and each step moves it. */
const settleStepMs = 250

/** A version of a bundle that has the flag `ordered`. */
export class OrderedPipeline implements Pipeline {
  readonly bundle: Bundle
  readonly clock: EventClock
  readonly queries: readonly QueryReader[]
  readonly correctionMs: number
  readonly memory: Account
  readonly uncounted: Uncounted
  readonly late = new LateSamples()
  readonly counts: PipelineCounts = { errors: 0 }
  readonly recentPanes = new RecentPanes()
  readonly #windows: readonly Windows[]
  readonly #judgement: Judgement
  readonly #sources: Sources<Windows>
  readonly #noSamples: readonly number[]
  readonly #rules: readonly RuleRunner[]
  /** The rules that must see every event when it is settled, also one that matched nothing in order. */
  #following: readonly RuleRunner[] = []
  readonly #reservations: Reservations
  readonly #labelSets = new LabelSets()
  readonly #buffer = new ReorderBuffer()
  readonly #outages = new Outages()
  readonly #timers = new TimerQueue()
  readonly #progress: Progress = { index: 0, offset: 0, leaderMs: 0, sawDisorder: false }
  /** The number of events taken. */
  #sequence = 0
  /** Waiting events with a lower sequence number were evaluated without an earlier event. */
  #staleBelow = 0
  /** Whether the clock was reset, and lanes have yet to be moved to the time that events give it. */
  #isReset = false
  #settledTo = -Infinity

  constructor(bundle: Bundle, { partition, budget, emit }: PipelinePorts) {
    const { counts } = this
    const clock = new EventClock(bundle.time.latenessMs)
    const memory = new Account(budget)
    const uncounted = new Uncounted(bundle.name)
    const queries = readersOf(bundle, memory, clock)
    const windows = [...new Set(queries.map(({ lanes }) => lanes))]
    const judgement = new Judgement(bundle.labels, bundle.version, queries)
    const targetsOf = (metric: string): Windows[] =>
      windows.filter(({ named }) => named.query.range.metric === metric)
    this.bundle = bundle
    this.clock = clock
    this.memory = memory
    this.uncounted = uncounted
    this.queries = queries
    this.#windows = windows
    this.#judgement = judgement
    this.#sources = new Sources(bundle, { judgement, counts, targetsOf, bounded: true })
    this.#noSamples = new Array<number>(this.#sources.samples.length).fill(Number.NaN)
    const shared = { judgement, queries, clock, memory, counts, uncounted, emit }
    const [timers, progress, outages] = [this.#timers, this.#progress, this.#outages]
    this.#rules = runnersOf({ partition, bundle, timers, progress, outages, ...shared })
    this.#reservations = new Reservations(this.#rules, memory)
    this.correctionMs = Math.max(
      0,
      ...windows.map(({ correctionMs, window }) => correctionMs + window.paneMs),
      ...bundle.rules.map((rule) => (rule.unless ?? rule.sequence)?.withinMs ?? rule.absentMs ?? 0),
    )
  }

  get waiting(): boolean {
    return this.#buffer.first !== undefined || this.#timers.first !== undefined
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
    this.#outages.resume(time.stampMs, this.clock.present)
    // A line is a slice that keeps the text of its whole request alive, which is not charged.
    let takenCount = 0
    for (const each of events) {
      const event = restamped(each, time)
      before?.(event)
      if (this.#apply(event, { isSparse: 2 * takenCount < event.offset })) takenCount++
    }
    this.#settle(this.clock.watermark)
  }

  tick({ stampMs }: EntryTime, tick: Tick): void {
    this.memory.refresh()
    this.#progress.leaderMs = stampMs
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
    this.#isReset = true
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
    this.#takeOver(former)
  }

  #adopt(former: OrderedPipeline, from: number): void {
    // With another `lateness`, what lies between the two watermarks would be evaluated twice or not at all.
    this.#advanceTo(former)
    former.#advanceTo(this)
    this.#outages.state = { ...former.#outages.state }
    const positions = this.bundle.labels.map((label) => former.bundle.labels.indexOf(label))
    const valuesOf = (values: readonly string[]): string[] =>
      positions.map((at) => values[at] ?? '')
    const identityOf = ({ evaluator: { rule } }: RuleRunner): string => [rule.name, rule.by].join()
    if (this.#sequence === 0) Object.assign(this.#progress, former.#progress)
    if (former.#progress.sawDisorder && !this.#progress.sawDisorder) this.#noteDisorder()
    for (const rule of this.#rules) {
      const same = former.#rules.find((each) => identityOf(each) === identityOf(rule))
      if (same === undefined) continue
      rule.adopt?.(same, { from, valuesOf })
      if (!rule.evaluator.rule.resolves) this.#adoptAnnouncements(rule, same, former)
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
    }
  }

  /** Fills a pipeline that has taken no event. */
  load(state: OrderedState): void {
    this.clock.load(state.clock)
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
  #advanceTo({ clock, bundle }: OrderedPipeline): void {
    this.memory.refresh()
    this.clock.force(Math.min(clock.watermark, this.clock.reached - bundle.time.latenessMs))
    this.#settle(this.clock.watermark)
  }

  /** Keeps what the former version fired for events that still wait here. A legacy version evaluated every event at its arrival. */
  #takeOver(former: Pipeline): void {
    const firing = new Set(former.ongoing().map(({ rule, lane }) => `${rule.name}\0${lane}`))
    const waiting = this.#buffer.all
    for (const runner of this.#rules) {
      const { evaluator } = runner
      const { name, resolves } = evaluator.rule
      const { dialect, rules } = former.bundle
      const isDone = !resolves && dialect.legacy && rules.some((rule) => rule.name === name)
      for (const arrival of waiting) {
        const key = `${name}\0${evaluator.laneOf(arrival.values)}`
        if (isDone || (resolves && firing.has(key))) runner.takeOver?.(arrival)
      }
    }
  }

  /** A staged version emits nothing, so a waiting event has had its alert only if the former version announced it. */
  #adoptAnnouncements(rule: RuleRunner, same: RuleRunner, former: OrderedPipeline): void {
    const keyOf = ({ index, offset }: Arrival): string => `${index} ${offset}`
    const known = new Map(former.#buffer.all.map((arrival) => [keyOf(arrival), arrival]))
    for (const arrival of this.#buffer.all) {
      const isAnnounced = known.get(keyOf(arrival))?.has(same.evaluator.position, flag.announced)
      if (isAnnounced === true) arrival.mark(rule.evaluator.position, flag.announced)
      else arrival.unmark(rule.evaluator.position, flag.announced)
    }
  }

  /** @returns whether a source takes the event. */
  #apply(event: Event, { isSparse }: { isSparse: boolean }): boolean {
    const { clock } = this
    const { time } = event
    const { leaderMs } = this.#progress
    const { watermark } = clock
    this.#judgement.moment = { event, values: noValues, at: time, watermark, leaderMs, view: 'all' }
    const taken = this.#sources.matching()
    if (taken.length === 0) return false
    const arrival = this.#read(event, taken)
    if (isSparse) arrival.line = structuredClone(arrival.line)
    this.#outages.observe(time, clock.present)
    const isTimely = clock.observe(time, leaderMs)
    if (!isTimely || Math.abs(clock.watermark - this.#settledTo) >= settleStepMs) {
      this.#settle(clock.watermark)
    }
    arrival.sequence = this.#sequence++
    arrival.isInOrder = isTimely && time >= clock.newest
    this.#progress.index = event.index
    this.#progress.offset = event.offset
    if (!arrival.isInOrder && !this.#progress.sawDisorder) this.#noteDisorder()
    this.#count(arrival, event)
    if (this.memory.isFull) this.#refuseNewLanes(arrival)
    if (isTimely) this.#arrive(arrival)
    else this.#correct(arrival, event)
    return true
  }

  #read(event: Event, taken: readonly SourcePlan<Windows>[]): Arrival {
    const { leaderMs } = this.#progress
    this.recentPanes.add(event.time)
    this.uncounted.taken(leaderMs)
    const labels = this.#labelSets.of(this.#sources.labelsOf(taken))
    const samples = this.#noSamples.slice()
    for (const source of taken) {
      for (const sample of source.samples) {
        const value = this.#sources.sampleOf(sample)
        if (value === null || sample.targets.length === 0) continue
        samples[sample.slot] = value
        if (!Number.isNaN(value)) continue
        this.uncounted.note(event, 'not_a_number', notNumberMessage(sample.metric))
      }
    }
    const arrival = new Arrival(event, labels, samples, leaderMs)
    arrival.parsed = event
    return arrival
  }

  #count(arrival: Arrival, event: Event): void {
    const { labels, values, time, samples } = arrival
    const { watermark } = this.clock
    for (const { slot, targets } of this.#sources.samples) {
      const value = samples[slot] as number
      if (Number.isNaN(value)) continue
      for (const windows of targets) {
        const outcome = windows.accepts(time, watermark) ? windows.add(labels, time, value) : 'late'
        if (outcome === 'counted' || outcome === 'ignored' || !windows.selects(values)) continue
        const subject = `query ${windows.named.name}`
        if (outcome === 'late') {
          this.late.note(windows.named, event, watermark)
          this.uncounted.note(event, 'late', lateMessage(subject, time, watermark))
        } else {
          const detail = outcome === 'budget' ? this.memory.refusal : domainMessage(windows.bound)
          this.uncounted.refuse(event, { subject, cause: outcome }, detail)
        }
        this.#drop(arrival, windows)
      }
    }
  }

  /** A condition is not evaluated for an event that its windows lack. */
  #drop(arrival: Arrival, windows: Windows): void {
    arrival.dropped = [...(arrival.dropped ?? []), windows.position]
    for (const { evaluator } of this.#rules) {
      if (evaluator.windows.includes(windows)) arrival.mark(evaluator.position, flag.denied)
    }
  }

  /** Refuses at arrival, so that the answer to the request can say so. */
  #refuseNewLanes(arrival: Arrival): void {
    for (const rule of this.#rules) {
      const { evaluator } = rule
      if (arrival.has(evaluator.position, flag.denied) || !rule.needsRoom(arrival)) continue
      if (this.#reservations.has(rule, arrival)) continue
      arrival.mark(evaluator.position, flag.denied)
      evaluator.refuse(arrival)
    }
  }

  #arrive(arrival: Arrival): void {
    this.#reservations.claim(arrival)
    this.#charge(arrival)
    for (const rule of this.#rules) rule.arrive?.(arrival)
    arrival.parsed = null
    this.#buffer.add(arrival, this.#progress.sawDisorder ? 'object' : 'packed')
    // A full buffer shortens `lateness`. Events that then arrive behind the watermark still count, within `correction`.
    while (this.#buffer.bytes > this.memory.bufferBytesMax) {
      this.clock.force((this.#buffer.first as Arrival).time)
      this.#settle(this.clock.watermark)
    }
  }

  #charge(arrival: Arrival): void {
    this.memory.bytes += arrival.bytes
    this.#reservations.charge(arrival)
    if (this.#progress.sawDisorder) this.#toWindows(arrival, 'wait')
  }

  /** Only an event that is out of order asks for the latest event of a lane, so lanes do not track it before the first. */
  #noteDisorder(): void {
    this.#progress.sawDisorder = true
    for (const arrival of this.#buffer.all) this.#toWindows(arrival, 'wait')
  }

  #correct(arrival: Arrival, event: Event): void {
    const { watermark } = this.clock
    this.#staleBelow = arrival.sequence
    this.#toWindows(arrival, 'settleLate')
    for (const rule of this.#rules) {
      const { evaluator } = rule
      const isOver = evaluator.windows.some((each) => !each.accepts(arrival.time, watermark))
      if (isOver && arrival.has(evaluator.position, flag.denied)) continue
      if (!isOver && rule.correct(arrival)) continue
      const { name } = evaluator.rule
      this.late.noteRule(name, event, watermark)
      this.uncounted.note(event, 'late', lateMessage(`rule ${name}`, event.time, watermark))
    }
  }

  #toWindows(arrival: Arrival, step: 'wait' | 'settle' | 'settleLate'): void {
    const { samples, dropped } = arrival
    for (const { slot, targets } of this.#sources.samples) {
      const value = samples[slot] as number
      if (Number.isNaN(value)) continue
      for (const windows of targets) {
        if (dropped?.includes(windows.position) === true) continue
        if (step === 'wait') windows.noteWaiting(arrival)
        else windows.settle(arrival, value, step)
      }
    }
  }

  /** Settles the events up to a watermark, and runs the timers before it. Of the same millisecond, events come first. */
  #settle(watermark: number): void {
    if (this.#isReset && watermark > -Infinity) {
      for (const rule of this.#rules) rule.rewind(this.clock.reached)
      this.#isReset = false
    }
    this.#following = this.#rules.filter((rule) => rule.isIdle !== true)
    for (;;) {
      const arrival = this.#buffer.first
      const timer = this.#timers.first
      const time = arrival?.time ?? Infinity
      if (timer !== undefined && timer.due < Math.min(time, watermark)) timer.table.expire(timer)
      else if (arrival !== undefined && time <= watermark) this.#settleEvent(arrival)
      else break
    }
    this.#settledTo = watermark
    for (const windows of this.#windows) windows.sweep(this.clock.confirmed)
  }

  /** Settles all events without running a timer: the time of these events is in doubt. */
  #settleWaiting(): void {
    this.#following = this.#rules
    for (let first = this.#buffer.first; first !== undefined; first = this.#buffer.first) {
      this.#settleEvent(first)
    }
  }

  #settleEvent(arrival: Arrival): void {
    this.#buffer.shift(arrival)
    this.memory.bytes -= arrival.bytes
    this.#reservations.release(arrival)
    this.#toWindows(arrival, 'settle')
    const isStale = arrival.sequence < this.#staleBelow
    if (!arrival.isInOrder) this.#staleBelow = Math.max(this.#staleBelow, arrival.sequence)
    const isDecided = arrival.isPlain && !isStale
    for (const rule of isDecided ? this.#following : this.#rules) rule.settle(arrival, isStale)
  }
}

const noValues: readonly string[] = []

/** An event without a time is dated by the largest leader time in the log, which a clock that was once ahead keeps in the future.
 *  Here it gets the time of its own entry. */
export function restamped(event: Event, { leaderMs, stampMs }: EntryTime): Event {
  if (stampMs === leaderMs || event.time !== leaderMs) return event
  const hasTime = (fieldsOf(event.headers as object)['time'] ?? null) !== null
  return hasTime ? event : { ...event, time: stampMs }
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
}
