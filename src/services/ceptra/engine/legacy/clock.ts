import type { TimePolicy } from '../../language/time-policy.js'
import { defaultTimePolicy } from '../../language/time-policy.js'
import type { ClockState } from '../clock.js'
import { finite } from '../clock.js'

/** Events that are so much older than the leader's clock are history: then only events move the time. */
export const historyMs = 30 * 60_000

/** Event time as one bundle sees it: a pure function of the entries, the same on every replica.
 *  `watermark` says that windows up to there are complete, but for late events; it never falls. */
export class Clock {
  readonly #policy: TimePolicy
  /** The largest difference between an event's time and the leader's so far. */
  #lead = -Infinity
  #newest = -Infinity
  #watermark = -Infinity

  constructor(policy = defaultTimePolicy) {
    this.#policy = policy
  }

  get newest(): number {
    return this.#newest
  }

  get watermark(): number {
    return this.#watermark
  }

  /** Takes note of an event, and of the time that the leader wrote into its entry. */
  observe(eventMs: number, leaderMs: number): void {
    this.#newest = Math.max(this.#newest, eventMs)
    this.#lead = Math.max(this.#lead, eventMs - leaderMs)
    this.advance(leaderMs)
  }

  /** Lets time go on without an event. */
  advance(leaderMs: number): void {
    this.#watermark = this.watermarkAt(leaderMs)
  }

  /** Where the watermark is at least when an event comes at that time. */
  watermarkAt(leaderMs: number): number {
    const { latenessMs, guardMs } = this.#policy
    const reached =
      this.#lead < -historyMs
        ? this.#newest - latenessMs
        : Math.min(leaderMs + this.#lead - latenessMs, leaderMs - guardMs)
    return Math.max(this.#watermark, reached)
  }

  save(): ClockState {
    return {
      lead: finite(this.#lead),
      newest: finite(this.#newest),
      watermark: finite(this.#watermark),
    }
  }

  load({ lead, newest, watermark }: ClockState): void {
    this.#lead = lead ?? -Infinity
    this.#newest = newest ?? -Infinity
    this.#watermark = watermark ?? -Infinity
  }
}
