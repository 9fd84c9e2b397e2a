import type { Tick } from './entries.js'

/** A stretch of event time. */
interface Gap {
  readonly start: number
  readonly end: number
}

/** `Outages` as plain data. */
export interface OutagesState {
  /** The leader's time at the last entry, while ticks are due; null while none are. */
  stampMs: number | null
  /** The event time that the latest outage would cover, until events show whether they fill it. */
  open: Gap | null
  gaps: readonly Gap[]
}

/** Ticks are a second apart, and an election with the default timeout takes less than this. */
const outageMsMin = 5_000
/** Beyond so many, the oldest gap counts as silence. */
const gapsMax = 32

/** The outages of a partition for which a bundle got no events, not even later. Senders could not be heard in them, so they do not
 *  count as silence. An outage shows as missing ticks. It counts like any other time if senders deliver a backlog for it, and so
 *  does a step of the leader's clock that the times of events do not follow. */
export class Outages {
  state: OutagesState = { stampMs: null, open: null, gaps: [] }

  readonly #onOutage: (durationMs: number) => void

  /** @param onOutage is called when the partition is at work again. */
  constructor(onOutage: (durationMs: number) => void) {
    this.#onOutage = onOutage
  }

  /** Notes a tick. @param nowMs the event time that the bundle had reached before it. */
  tick(stampMs: number, { elapsedMs, isLast }: Tick, nowMs: number): void {
    // A tick without elapsed time is of a new leader, or of a partition that takes no events.
    if (elapsedMs > 0 || this.state.stampMs === null) {
      this.resume(stampMs, nowMs)
      this.state.stampMs = stampMs
    }
    if (isLast) this.state.stampMs = null
  }

  /** Notes that the partition was at work. */
  resume(stampMs: number, nowMs: number): void {
    const { state } = this
    if (state.stampMs === null) return
    const durationMs = stampMs - state.stampMs
    state.stampMs = stampMs
    if (durationMs < outageMsMin || nowMs === -Infinity) return
    const fromMs = this.#pastGaps(nowMs)
    const { start, end } = state.open ?? { start: fromMs, end: fromMs }
    state.open = { start, end: end + durationMs }
    this.#onOutage(durationMs)
  }

  /** Notes an event before the clock sees it. */
  observe(timeMs: number, nowMs: number): void {
    const { state } = this
    if (state.open === null) return
    const { start, end } = state.open
    const marginMs = (end - start) / 4
    // Requests that were under way when the outage began say nothing about it.
    if (timeMs < start + Math.min(marginMs, 2 * outageMsMin)) return
    state.open = null
    // The clock went on after the outage, so the event time that it lacks begins where it is now.
    const fromMs = this.#pastGaps(nowMs)
    const gap = { start: fromMs, end: Math.min(timeMs, fromMs + end - start) }
    if (gap.end - gap.start >= end - start - marginMs) {
      state.gaps = [...state.gaps.slice(1 - gapsMax), gap]
    }
  }

  /** Notes an event that came while the watermark waits for backlogs. One that is dated within the last gap shows that it is none. */
  observeBacklog(timeMs: number): void {
    const { state } = this
    const gap = state.gaps.at(-1)
    if (gap === undefined) return
    const marginMs = Math.min((gap.end - gap.start) / 4, 2 * outageMsMin)
    if (timeMs > gap.start + marginMs && timeMs < gap.end - marginMs) {
      state.gaps = state.gaps.slice(0, -1)
    }
  }

  /** The event time at which a duration has passed outside the gaps. */
  after(timeMs: number, durationMs: number): number {
    let due = timeMs + durationMs
    for (const { start, end } of this.state.gaps) {
      if (start < due && end > timeMs) due += end - Math.max(start, timeMs)
    }
    return due
  }

  reset(): void {
    this.state = { stampMs: this.state.stampMs, open: null, gaps: [] }
  }

  /** One event ends a gap, but the clock crosses it only at the second. The next outage may come between the two. */
  #pastGaps(nowMs: number): number {
    return Math.max(nowMs, this.state.gaps.at(-1)?.end ?? nowMs)
  }
}
