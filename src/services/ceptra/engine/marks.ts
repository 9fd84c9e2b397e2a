import type { BundleClock, ClockState } from './clock.js'

/** Where the log has the first event of a minute, and a bundle's clock before it. */
export interface Mark {
  readonly index: number
  readonly clock: ClockState
}

const minuteMs = 60_000
/** Two weeks of minutes. */
const marksMax = 20_160

/** For each minute of event time, where to begin to read when somebody asks why: every event of that minute stands there or
 *  later. */
export class Marks {
  #marks = new Map<number, Mark>()

  /** Notes an event, before the clock has seen it. */
  note(eventMs: number, index: number, clock: BundleClock): void {
    const minute = Math.floor(eventMs / minuteMs)
    if (this.#marks.has(minute)) return
    this.#marks.set(minute, { index, clock: clock.save() })
    if (this.#marks.size > marksMax) {
      const [oldest] = this.#marks.keys()
      if (oldest !== undefined) this.#marks.delete(oldest)
    }
  }

  /** Where to begin so that no event between two moments is missed; null when there is none. */
  before(fromMs: number, toMs: number): Mark | null {
    let first: Mark | null = null
    for (const [minute, mark] of this.#marks) {
      const isWanted =
        minute >= Math.floor(fromMs / minuteMs) && minute <= Math.floor(toMs / minuteMs)
      if (isWanted && mark.index < (first?.index ?? Infinity)) first = mark
    }
    return first
  }

  save(): readonly (readonly [number, Mark])[] {
    return [...this.#marks]
  }

  load(marks: readonly (readonly [number, Mark])[]): void {
    this.#marks = new Map(marks)
  }
}
