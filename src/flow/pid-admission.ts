/** `flowControl = "pid"`: a PID loop on top of the drain rate.
 *
 *  The drain rate predicts how long a write will wait; the loop measures how long writes did wait, and takes room away while that is
 *  more than `admissionMs`. It never adds room, so it cannot wind up while there is little to do. */
import { AdmissionControl, roomMin } from './admission-control.js'
import type { Backlog, Done } from './admission-control.js'

interface Gains {
  readonly proportional: number
  /** In 1/s. */
  readonly integral: number
  /** In s. */
  readonly derivative: number
  /** Time constant of the filter on the derivative. */
  readonly filterMs: number
}

/** By the option `profile`: where answers take longer, the loop has to act more gently. */
export const pidGains = {
  latency: { proportional: 0.6, integral: 0.2, derivative: 0.1, filterMs: 300 },
  throughput: { proportional: 0.5, integral: 0.15, derivative: 0.08, filterMs: 300 },
  wan: { proportional: 0.4, integral: 0.1, derivative: 0.05, filterMs: 450 },
} as const satisfies Record<string, Gains>

const sampleMs = 100
/** Half of the room still holds all that is under way without waiting, so the loop costs no throughput. */
const shareMin = 0.5

const atRest = { error: 0, integral: 0, slope: 0, share: 1 }

export class PidAdmission extends AdmissionControl {
  readonly #admissionMs: number
  readonly #gains: Gains
  #loop = atRest
  #sampledMs = -Infinity

  /** @param admissionMs more than 0. */
  constructor(admissionMs: number, gains: Gains) {
    super(admissionMs)
    this.#admissionMs = admissionMs
    this.#gains = gains
  }

  /** The part of the room that the loop leaves. */
  get share(): number {
    return this.#loop.share
  }

  override get room(): Backlog {
    const { entries, bytes } = super.room
    return {
      entries: Math.max(roomMin.entries, Math.floor(entries * this.share)),
      bytes: Math.max(roomMin.bytes, Math.floor(bytes * this.share)),
    }
  }

  override done(done: Done, left: Backlog, nowMs: number): void {
    super.done(done, left, nowMs)
    if (nowMs - this.#sampledMs < sampleMs) return
    const targetMs = this.#admissionMs + this.wayMs
    // One sample after a long silence must not count for all of it.
    const passedMs = Math.min(nowMs - this.#sampledMs, 10 * sampleMs)
    this.#step(Math.max(-1, 1 - done.tookMs / targetMs), passedMs / 1_000)
    this.#sampledMs = nowMs
  }

  override reset(): void {
    super.reset()
    this.#loop = atRest
  }

  #step(error: number, seconds: number): void {
    const [before, gains] = [this.#loop, this.#gains]
    const integral = clamp(before.integral + gains.integral * error * seconds, shareMin - 1, 0)
    const weight = seconds / (gains.filterMs / 1_000 + seconds)
    const slope = before.slope + weight * ((error - before.error) / seconds - before.slope)
    const output = gains.proportional * error + integral + gains.derivative * slope
    this.#loop = { error, integral, slope, share: clamp(1 + output, shareMin, 1) }
  }
}

const clamp = (value: number, min: number, max: number): number =>
  Math.min(max, Math.max(min, value))
