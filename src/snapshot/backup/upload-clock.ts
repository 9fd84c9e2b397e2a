/** The clock that names log objects. Pure. */
import { distrustMs, lastWallMs, noStep, stepMsMin } from './clock-steps.js'
import type { ClockStep, SteppedCatalogue } from './clock-steps.js'

export interface Clocks {
  /** Milliseconds since 1970. */
  readonly wallMs: () => number
  /** Milliseconds since any moment; never steps. */
  readonly monotonicMs: () => number
}

/** NTP changes the rate of a clock by at most this much, and on some systems not that of the monotonic one. */
const driftMax = 0.0005
/** A reading of both clocks that takes longer was interrupted, and would look like a step. */
const readingMsMax = 10

/** Gives upload times that never decrease, and the steps that a backup must record beside them.
 *  After the wall clock steps back, the times go on at their former pace for a day. */
export class UploadClock {
  readonly #clocks: Clocks
  #reading: { readonly wallMs: number; readonly monotonicMs: number }
  #aheadMs = 0
  /** The monotonic time since which `#aheadMs` is positive. */
  #aheadSinceMs = 0
  /** The sum of the steps that the backup has not recorded, and the monotonic time of the last one. */
  #unrecorded = { sumMs: 0, atMs: 0 }
  #recorded = noStep
  /** The wall clock of the backup's last uploader, which may have been another process. */
  #recordedWallMs = 0
  #lastMs = 0

  constructor(clocks: Clocks) {
    this.#clocks = clocks
    this.#reading = { wallMs: clocks.wallMs(), monotonicMs: clocks.monotonicMs() }
  }

  /** How far the next upload time was ahead of the wall clock, when that was last read. */
  get leadMs(): number {
    return Math.max(this.#aheadMs, this.#lastMs - this.#reading.wallMs)
  }

  /** Later times are not before those of these objects, and later steps follow these. */
  noteStored(line: Omit<SteppedCatalogue, 'wholeMs'>): void {
    this.read()
    this.#lastMs = line.pieces.reduce((last, { storedMs }) => Math.max(last, storedMs), 0)
    this.#recorded = line.clockSteps.at(-1) ?? noStep
    this.#recordedWallMs = lastWallMs(line)
  }

  /** Reads the clocks. Call it often, or a step looks like drift. @returns the present time on the scale of the upload times. */
  read(): number {
    const startMs = this.#clocks.monotonicMs()
    const wallMs = this.#clocks.wallMs()
    const monotonicMs = this.#clocks.monotonicMs()
    const elapsedMs = monotonicMs - this.#reading.monotonicMs
    const expectedMs = Math.round(this.#reading.wallMs + elapsedMs)
    if (monotonicMs - startMs > readingMsMax) return expectedMs + this.#aheadMs
    this.#reading = { wallMs, monotonicMs }
    if (monotonicMs - this.#aheadSinceMs >= distrustMs) this.#aheadMs = 0
    if (monotonicMs - this.#unrecorded.atMs >= distrustMs) this.#unrecorded.sumMs = 0
    const stepMs = wallMs - expectedMs
    if (Math.abs(stepMs) >= stepMsMin + elapsedMs * driftMax) this.#noteStep(stepMs, monotonicMs)
    return wallMs + this.#aheadMs
  }

  /** Stores the steps since the last call, if there are any. Call it before the entries from `firstIndex` on are uploaded.
   *  @param ageMs as for `next`. */
  async recordSteps(
    { firstIndex, ageMs }: { readonly firstIndex: number; readonly ageMs: number },
    store: (step: ClockStep) => Promise<void>,
  ): Promise<void> {
    const wallMs = this.read() - this.#aheadMs
    const { sumMs } = this.#unrecorded
    // A clock that is behind the last uploader's has stepped back by at least that much, even if no process has seen the step.
    const gainMs = wallMs - this.#recordedWallMs
    const stepMs = gainMs <= -stepMsMin ? Math.min(sumMs, gainMs) : sumMs
    if (stepMs === 0 && this.#aheadMs === this.#recorded.aheadMs) return
    const step = {
      number: this.#recorded.number + 1,
      firstIndex,
      wallMs: Math.floor(wallMs - ageMs),
      aheadMs: this.#aheadMs,
      offsetMs: this.#recorded.offsetMs + stepMs,
      isInferred: sumMs - stepMs >= stepMsMin,
    }
    await store(step)
    this.#recorded = step
    this.#recordedWallMs = wallMs
    this.#unrecorded.sumMs -= sumMs
  }

  /** The time for the next log object. @param ageMs how long ago all its entries were already applied. */
  next(ageMs = 0): number {
    const clockMs = this.read()
    const nowMs = Math.min(clockMs, Math.max(Math.ceil(clockMs - ageMs), this.#lastMs))
    // Two uploads within a millisecond must not look undated.
    this.#lastMs = nowMs === this.#lastMs ? nowMs + 1 : Math.max(nowMs, this.#lastMs)
    return this.#lastMs
  }

  /** The present time, but not before the last upload. */
  now(): number {
    return Math.max(this.read(), this.#lastMs)
  }

  /** Whether the next object would be undated. */
  isBehind(): boolean {
    return this.read() < this.#lastMs
  }

  /** How far these times are ahead of a wall clock that has stepped back. */
  aheadMs(): number {
    this.read()
    return this.#aheadMs
  }

  #noteStep(stepMs: number, monotonicMs: number): void {
    if (this.#aheadMs === 0) this.#aheadSinceMs = monotonicMs
    const aheadMs = this.#aheadMs - stepMs
    this.#aheadMs = aheadMs < stepMsMin ? 0 : aheadMs
    this.#unrecorded = { sumMs: this.#unrecorded.sumMs + stepMs, atMs: monotonicMs }
  }
}
