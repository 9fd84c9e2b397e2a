import { noReplica } from '../base/ids.js'
import type { ReplicaId } from '../base/ids.js'

/** Where a replica's sense of time comes from: monotonic, never the wall clock (a clock that jumps changes nothing). */
export interface TickDriver {
  /** Milliseconds on a clock that only rises; its zero means nothing. */
  nowMs(): number
  /** Calls `onTick` once per tick until the returned function is called.
   *  @param everyCount one call in so many ticks is enough. */
  start(onTick: () => void, everyCount?: number): () => void
  /** Calls `run` once after less than a tick, unless the returned function is called first. Absent where time passes in ticks alone. */
  after?(delayMs: number, run: () => void): () => void
}

/** Ticks of the event loop's timer: one each `tickMs`, at most one per turn however long the loop was blocked. All replicas of a process
 *  share the timer, so what they send in a turn leaves together. It does not keep the process alive. */
export class SystemTicks implements TickDriver {
  readonly #tickMs: number
  /** By the number of ticks between two calls. */
  readonly #groups = new Map<number, TickGroup>()

  constructor(tickMs: number) {
    this.#tickMs = tickMs
  }

  nowMs(): number {
    return performance.now()
  }

  start(onTick: () => void, everyCount = 1): () => void {
    // A function of its own: who starts twice is called twice.
    const listener = (): void => {
      onTick()
    }
    const { listeners, timer } = this.#groups.get(everyCount) ?? this.#addGroup(everyCount)
    listeners.add(listener)
    return () => {
      if (!listeners.delete(listener) || listeners.size > 0) return
      clearInterval(timer)
      this.#groups.delete(everyCount)
    }
  }

  after(delayMs: number, run: () => void): () => void {
    const timer = setTimeout(run, delayMs)
    return () => clearTimeout(timer)
  }

  #addGroup(everyCount: number): TickGroup {
    const listeners = new Set<() => void>()
    const timer = setInterval(() => {
      for (const each of listeners) each()
    }, this.#tickMs * everyCount).unref()
    this.#groups.set(everyCount, { listeners, timer })
    return { listeners, timer }
  }
}

interface TickGroup {
  readonly listeners: Set<() => void>
  readonly timer: NodeJS.Timeout
}

interface StallSettings {
  readonly tickMs: number
  readonly electionTimeoutMsMin: number
}

/** A vote takes two turns there and back, and a heartbeat may be two turns apart from the next. */
const turnsPerTimeoutMin = 5

/** What one call of the timer stands for. */
export interface CountedTick {
  /** For how long the event loop was blocked before it; 0 if it is not late. */
  readonly stalledMs: number
  /** How many ticks count for the timeouts now. */
  readonly count: number
}

/** Tells a stall of this process from a silence of its peers.
 *
 *  The timer fires at most once in a turn of the event loop. A long turn counts by the clock, but only up to a share of the election
 *  timeout: so one stall causes no election, and a loop that is always slow times out after a few turns. After a stall the timer
 *  runs before the sockets are read, so that time counts only with the next tick. */
export class StallGuard {
  readonly #tickMs: number
  readonly #stallMs: number
  readonly #countMax: number
  #lastTickMs: number
  #deferredCount = 0
  #count = 0

  constructor({ tickMs, electionTimeoutMsMin }: StallSettings, nowMs: number) {
    this.#tickMs = tickMs
    this.#stallMs = Math.max(3 * tickMs, electionTimeoutMsMin / 2)
    this.#countMax = Math.max(1, Math.floor(electionTimeoutMsMin / turnsPerTimeoutMin / tickMs))
    this.#lastTickMs = nowMs
  }

  /** How many stalls there were. */
  get count(): number {
    return this.#count
  }

  /** Ticks were left out on purpose until now. */
  rest(nowMs: number): void {
    this.#lastTickMs = nowMs
  }

  tick(nowMs: number): CountedTick {
    const sinceMs = nowMs - this.#lastTickMs
    const passedCount = Math.min(Math.max(1, Math.floor(sinceMs / this.#tickMs)), this.#countMax)
    const earlierCount = this.#deferredCount
    const isLate = sinceMs >= this.#stallMs
    this.#lastTickMs = nowMs
    this.#deferredCount = isLate ? passedCount : 0
    if (!isLate)
      return { stalledMs: 0, count: Math.min(earlierCount + passedCount, this.#countMax) }
    this.#count += 1
    return { stalledMs: sinceMs, count: earlierCount }
  }
}

/** Finds the ticks that have passed by the clock and that a core did not get: a busy loop has fewer ticks than time passes. */
export class SkippedTicks {
  readonly #tickMs: number
  readonly #startMs: number
  #toldCount = 0

  constructor(tickMs: number, nowMs: number) {
    this.#tickMs = tickMs
    this.#startMs = nowMs
  }

  /** @param givenCount ticks that the core is given now.
   *  @returns whole ticks that have passed besides those given; each is returned once. */
  take(nowMs: number, givenCount: number): number {
    const passedCount = Math.floor((nowMs - this.#startMs) / this.#tickMs)
    this.#toldCount += givenCount
    const skippedCount = Math.max(0, passedCount - this.#toldCount)
    this.#toldCount += skippedCount
    return skippedCount
  }
}

/** For how long nobody has been known to lead. */
export class Leaderless {
  readonly #ticks: Pick<TickDriver, 'nowMs'>
  #sinceMs: number | null

  constructor(ticks: Pick<TickDriver, 'nowMs'>) {
    this.#ticks = ticks
    this.#sinceMs = ticks.nowMs()
  }

  /** 0 while somebody leads. */
  get forMs(): number {
    return this.#sinceMs === null ? 0 : Math.round(this.#ticks.nowMs() - this.#sinceMs)
  }

  note(leader: ReplicaId): void {
    if (leader !== noReplica) this.#sinceMs = null
    else this.#sinceMs ??= this.#ticks.nowMs()
  }
}
