import { tickCounts } from '../../config/tick-counts.js'
import type { Timing } from '../../config/tick-counts.js'
import { deadlineTicks } from '../settings.js'
import { SkippedTicks, StallGuard } from '../ticks.js'
import type { CountedTick, TickDriver } from '../ticks.js'

/** What a tick finds. */
export interface Tick extends CountedTick {
  readonly nowMs: number
  /** Ticks that have passed, and that the core did not get. */
  readonly skippedCount: number
  /** Whether it is time to look for what has waited too long. */
  readonly isForDeadlines: boolean
}

/** A silent replica is `alert` for a moment if it fell silent soon after its last activity, and then `resting`. */
type Pace = 'awake' | 'alert' | 'resting'

/** A resting replica takes every hundredth tick: once a second. */
const restingTicks = 100
/** For this long after the last activity, a leader that hangs is noticed without a request. */
const watchedMs = 1_000

/** The clock of a replica: which ticks count, and which a silent one leaves out. */
export class LoopClock {
  readonly #ticks: TickDriver
  readonly #guard: StallGuard
  readonly #skipped: SkippedTicks
  /** Ticks since the last look at the deadlines. */
  #count = 0
  /** Ticks between two calls. */
  readonly #intervals: Readonly<Record<Pace, number>>
  readonly #alertMs: number
  #pace: Pace = 'awake'
  readonly #restListeners: (() => void)[] = []
  #alertUntilMs = 0
  #running: { readonly onTick: () => void; readonly stop: () => void } | null = null

  constructor(ticks: TickDriver, timing: Timing) {
    const { tickMs, electionTimeoutMsMin, quiesceMs } = timing
    const alert = Math.min(2 * tickCounts(timing).heartbeatTicks, restingTicks)
    this.#intervals = { awake: 1, alert, resting: restingTicks }
    // It takes two polls and the wait for a ping to notice a hang at the end of the watched time.
    const noticeMs = 2 * alert * tickMs + electionTimeoutMsMin
    this.#alertMs = quiesceMs < watchedMs ? watchedMs - quiesceMs + noticeMs : 0
    this.#ticks = ticks
    this.#guard = new StallGuard({ tickMs, electionTimeoutMsMin }, ticks.nowMs())
    this.#skipped = new SkippedTicks(tickMs, ticks.nowMs())
  }

  get stallCount(): number {
    return this.#guard.count
  }

  /** Whether ticks come rarely, and do not count. */
  get isSilent(): boolean {
    return this.#pace !== 'awake'
  }

  /** Whether nothing has happened for at least a second either. */
  get isResting(): boolean {
    return this.#pace === 'resting'
  }

  /** Ticks between two calls while the replica is silent and does not rest yet. */
  get alertTicks(): number {
    return this.#intervals.alert
  }

  /** Calls back whenever a rest ends. */
  onRestEnd(listener: () => void): void {
    this.#restListeners.push(listener)
  }

  start(onTick: () => void): void {
    this.stop()
    this.#running = { onTick, stop: this.#ticks.start(onTick, this.#intervals[this.#pace]) }
  }

  stop(): void {
    this.#running?.stop()
    this.#running = null
  }

  /** Rests while the replica is silent: thousands of partitions in which nothing happens would cost a processor else. */
  follow({ isSilent }: { readonly isSilent: boolean }): void {
    if (isSilent === this.isSilent) return
    this.#alertUntilMs = this.#ticks.nowMs() + this.#alertMs
    this.#changePace(!isSilent ? 'awake' : this.#alertMs > 0 ? 'alert' : 'resting')
  }

  /** A tick of a silent replica. */
  tickSilently(): void {
    if (this.#pace === 'alert' && this.#ticks.nowMs() >= this.#alertUntilMs)
      this.#changePace('resting')
  }

  begin(): Tick {
    const nowMs = this.#ticks.nowMs()
    const { stalledMs, count } = this.#guard.tick(nowMs)
    const skippedCount = this.#skipped.take(nowMs, Math.min(count, 1))
    this.#count += Math.max(count, 1)
    const isForDeadlines = this.#count >= deadlineTicks
    if (isForDeadlines) this.#count = 0
    return { nowMs, stalledMs, count, skippedCount, isForDeadlines }
  }

  /** Ticks that have passed besides those that the core was given. */
  takeSkipped(): number {
    return this.#skipped.take(this.#ticks.nowMs(), 0)
  }

  #changePace(pace: Pace): void {
    if (this.#running === null) return
    if (this.isResting) for (const listener of this.#restListeners) listener()
    this.#pace = pace
    this.#guard.rest(this.#ticks.nowMs())
    this.start(this.#running.onTick)
  }
}
