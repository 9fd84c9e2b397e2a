import type { PartitionView } from './queries.js'

interface Observed {
  readonly leads: boolean
  readonly view: Pick<PartitionView, 'frozen' | 'futureSkew' | 'taken'>
}

/** Laps are a second apart. A longer one means that the process was paused or had no quorum, so senders could not reach it. */
const lapMsMax = 2_000

/** Measures the time for a leader's ticks: only time in which the partition would have taken events. */
export class Stopwatch {
  #startedAtMs: number | null = null
  #futureSkew = 0
  #taken = 0

  /** @param nowMs a monotonic time. @returns the milliseconds since the last call that count as the senders' silence. */
  lap({ leads, view: { frozen, futureSkew, taken } }: Observed, nowMs: number): number {
    const elapsedMs = Math.min(lapMsMax, Math.round(nowMs - (this.#startedAtMs ?? nowMs)))
    // A leader whose clock is behind refuses the events of all senders, which are not silent.
    const refusesAll = futureSkew > this.#futureSkew && taken === this.#taken
    const isTaking = leads && frozen === null && !refusesAll
    this.#taken = taken
    this.#startedAtMs = leads ? nowMs : null
    this.#futureSkew = futureSkew
    return isTaking ? elapsedMs : 0
  }
}
