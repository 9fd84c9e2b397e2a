import { deadlineTicks } from '../settings.js'
import type { ReplicaSettings } from '../settings.js'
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

/** A silent replica takes every hundredth tick: once a second. */
const silentTicks = 100

/** The clock of a replica: which ticks count, and which a silent one leaves out. */
export class LoopClock {
  readonly #ticks: TickDriver
  readonly #guard: StallGuard
  readonly #skipped: SkippedTicks
  /** Ticks since the last look at the deadlines. */
  #count = 0
  #isResting = false
  #running: { readonly onTick: () => void; readonly stop: () => void } | null = null

  constructor(
    ticks: TickDriver,
    { tickMs, electionTimeoutMsMin }: Pick<ReplicaSettings, 'tickMs' | 'electionTimeoutMsMin'>,
  ) {
    this.#ticks = ticks
    this.#guard = new StallGuard({ tickMs, electionTimeoutMsMin }, ticks.nowMs())
    this.#skipped = new SkippedTicks(tickMs, ticks.nowMs())
  }

  get stallCount(): number {
    return this.#guard.count
  }

  /** Whether ticks come rarely, and do not count. */
  get isResting(): boolean {
    return this.#isResting
  }

  start(onTick: () => void): void {
    this.stop()
    this.#running = { onTick, stop: this.#ticks.start(onTick, this.#isResting ? silentTicks : 1) }
  }

  stop(): void {
    this.#running?.stop()
    this.#running = null
  }

  /** Rests while the replica is silent: thousands of partitions in which nothing happens would cost a processor else. */
  follow({ isSilent }: { readonly isSilent: boolean }): void {
    if (isSilent === this.#isResting || this.#running === null) return
    this.#isResting = isSilent
    this.#guard.rest(this.#ticks.nowMs())
    this.start(this.#running.onTick)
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
}
