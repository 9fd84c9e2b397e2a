/** A clock as plain data. Legacy versions have only the first three fields. */
export interface ClockState {
  readonly lead: number | null
  readonly newest: number | null
  readonly watermark: number | null
  readonly oldest?: number | null
  readonly reached?: number | null
  readonly ahead?: number | null
  readonly fallback?: { readonly reached: number | null } | null
  readonly idleMs?: number | null
}

/** What a partition reads of a bundle's clock. */
export interface BundleClock {
  /** The latest event time. */
  readonly newest: number
  /** No further events are expected before this time. */
  readonly watermark: number
  /** Where the watermark would be at a time of the leader if the feed kept its delay. */
  watermarkAt(leaderMs: number): number
  save(): ClockState
}

/** What an ordered pipeline needs of its clock. */
export interface PipelineClock
  extends
    BundleClock,
    Readonly<Pick<EventClock, 'oldest' | 'reached' | 'ahead' | 'present' | 'confirmed'>>,
    Pick<EventClock, 'tick' | 'force' | 'catchUp' | 'load'> {
  /** The duration of an outage for whose backlogs the watermark waits. */
  readonly outageMs?: number
  /** Whether the watermark has stopped waiting for a sender that stays too far behind. */
  isCutOff?(sender: string): boolean
  /** Notes an event. @returns false when it is behind the watermark. */
  observe(timeMs: number, leaderMs: number, sender: string): boolean
}

/** A lone event that is far ahead is followed after so much silence, if timers are pending that a wrong jump would trigger. */
const patienceMs = 60_000

/** The event time of one bundle. Events move it, and so does the monotonic time that passes while none arrive. No wall clock does.
 *
 *  An event that is far ahead moves it only when the next event is ahead too, or when silence follows. In the second case the
 *  clock rests on one event, and goes back if the feed resumes where it was. */
export class EventClock implements BundleClock {
  readonly #latenessMs: number
  newest = -Infinity
  /** The earliest time of an event that was not late. */
  oldest = Infinity
  /** The present, in event time. The watermark trails it by `lateness`. */
  reached = -Infinity
  watermark = -Infinity
  /** The time of the last event, if it was too far ahead to move the clock. */
  ahead: number | null = null
  /** What `reached` would be without the lone event that it rests on. */
  #fallback: number | null = null
  /** The silence since the first tick after the last event; null before that tick. */
  #idleMs: number | null = null
  /** Event time minus leader time when an event last moved the clock. It is only reported. */
  #lead = -Infinity

  constructor(latenessMs: number) {
    this.#latenessMs = latenessMs
  }

  /** A watermark that the clock will not go back behind by itself, so that older samples can be freed. */
  get confirmed(): number {
    return this.#fallback === null ? this.watermark : this.#fallback - this.#latenessMs
  }

  /** As `reached`, also while the clock has seen only one event. */
  get present(): number {
    return this.reached === -Infinity ? (this.ahead ?? -Infinity) : this.reached
  }

  /** Notes an event. @returns false when it is behind the watermark. */
  observe(timeMs: number, leaderMs: number): boolean {
    const idleMs = this.#idleMs ?? 0
    this.#idleMs = null
    if (this.#fallback !== null) this.#confirmOrRewind(timeMs, this.#fallback)
    if (timeMs < this.watermark) return false
    if (timeMs > this.newest) this.newest = timeMs
    if (timeMs < this.oldest) this.oldest = timeMs
    const stepMs = Math.max(this.#latenessMs, 1_000)
    if (this.ahead !== null) this.#reach(Math.min(this.ahead + idleMs, timeMs))
    this.ahead = timeMs > this.reached + stepMs ? timeMs : null
    if (timeMs >= this.reached) this.#lead = timeMs - leaderMs
    if (this.ahead === null) this.#reach(timeMs)
    return true
  }

  /** As `observe`, for an event that does not interrupt the silence. */
  observeQuietly(timeMs: number, leaderMs: number): boolean {
    const idleMs = this.#idleMs
    const isTimely = this.observe(timeMs, leaderMs)
    this.#idleMs = idleMs
    return isTimely
  }

  /** Applies a tick. Its time counts only if no event came since the tick before. */
  tick(elapsedMs: number, { hasTimers }: { hasTimers: boolean }): void {
    if (this.#idleMs === null) {
      this.#idleMs = 0
      return
    }
    this.#idleMs += elapsedMs
    if (this.#fallback !== null) this.#fallback += elapsedMs
    this.#reach(this.reached + elapsedMs)
    const { ahead } = this
    if (ahead === null || elapsedMs === 0) return
    if (ahead + this.#idleMs > this.reached) {
      if (hasTimers && this.#idleMs < patienceMs) return
      this.#fallback = this.reached
      this.#reach(ahead + this.#idleMs)
    }
    this.ahead = null
  }

  /** Moves the watermark without waiting for `lateness`. */
  force(watermark: number): void {
    this.watermark = Math.max(this.watermark, watermark)
  }

  /** Joins the watermark of the version that this one replaces, if silence explains the difference. */
  catchUp(watermark: number): void {
    const isUnset = this.newest === -Infinity
    if (isUnset || watermark - this.watermark <= (this.#idleMs ?? 0)) {
      this.#reach(watermark + this.#latenessMs)
    }
  }

  watermarkAt(leaderMs: number): number {
    return Math.max(this.watermark, leaderMs + this.#lead - this.#latenessMs)
  }

  save(): ClockState {
    return {
      lead: finite(this.#lead),
      newest: finite(this.newest),
      watermark: finite(this.watermark),
      oldest: finite(this.oldest),
      reached: finite(this.reached),
      ahead: this.ahead,
      fallback: this.#fallback === null ? null : { reached: finite(this.#fallback) },
      idleMs: this.#idleMs,
    }
  }

  load({ lead, newest, watermark, oldest, reached, ahead, fallback, idleMs }: ClockState): void {
    this.#lead = lead ?? -Infinity
    this.newest = newest ?? -Infinity
    this.watermark = watermark ?? -Infinity
    this.oldest = oldest ?? Infinity
    this.reached = reached ?? -Infinity
    this.ahead = ahead ?? null
    this.#fallback = fallback ? (fallback.reached ?? -Infinity) : null
    this.#idleMs = idleMs ?? null
  }

  #reach(timeMs: number): void {
    if (timeMs <= this.reached) return
    this.reached = timeMs
    this.force(timeMs - this.#latenessMs)
  }

  #confirmOrRewind(timeMs: number, fallback: number): void {
    if (timeMs >= this.watermark) this.#fallback = null
    else if (fallback === -Infinity || timeMs - fallback < this.watermark - timeMs) {
      this.#fallback = null
      this.reached = fallback
      this.newest = fallback
      this.watermark = fallback - this.#latenessMs
    }
  }
}

/** A clock that has seen no event. */
export const unsetClock: ClockState = { lead: null, newest: null, watermark: null }

/** JSON has no infinity. */
export const finite = (value: number): number | null => (Number.isFinite(value) ? value : null)
