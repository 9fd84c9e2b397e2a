/** Exponential backoff: a delay that doubles with each failure, up to a limit. */
import type { Random } from './random.js'
import { integerBetween } from './random.js'

export interface BackoffLimits {
  /** The first delay. */
  readonly msMin: number
  readonly msMax: number
}

/** The delay after a failure that follows `earlierCount` others: `msMin` for 0, twice that for 1, and at most `msMax`. */
export const backoffMs = ({ msMin, msMax }: BackoffLimits, earlierCount: number): number =>
  Math.min(msMin * 2 ** earlierCount, msMax)

/** Counts the failures for `backoffMs`. An `msMax` below `msMin` is raised to it. */
export class Backoff {
  readonly #limits: BackoffLimits
  readonly #random: Random | undefined
  #earlierCount = 0

  /** @param random adds jitter: each delay is drawn between half and all of its length, so that callers which failed together do not
   *  retry together. */
  constructor({ msMin, msMax }: BackoffLimits, random?: Random) {
    this.#limits = { msMin, msMax: Math.max(msMin, msMax) }
    this.#random = random
  }

  /** Counts a failure, and returns the delay before the next attempt. */
  next(): number {
    const ms = backoffMs(this.#limits, this.#earlierCount++)
    return this.#random === undefined ? ms : integerBetween(this.#random, Math.ceil(ms / 2), ms)
  }

  /** Skips to the longest delay, for a failure that time alone does not heal. */
  longest(): number {
    this.#earlierCount = Infinity
    return this.next()
  }

  /** Starts again with the shortest delay. */
  reset(): void {
    this.#earlierCount = 0
  }
}
