import type { Dialect } from '../language/dialect.js'
import type { PaneWindow, Series } from './panes.js'
import { paneEnd, paneOf } from './panes.js'
import { firstAbove } from './search.js'

/** The samples of a counter. `rate` and `increase` depend on the order of samples and on how far apart they are, so each one is
 *  kept, in the order of time. Of two samples at the same millisecond the first counts, as in Prometheus. */
export class CounterSeries implements Series {
  readonly #window: PaneWindow
  readonly #perSecond: boolean
  readonly #isLegacy: boolean
  #times: number[] = []
  #values: number[] = []
  /** The times of the samples that are lower than the one before them, rising: a read looks at these alone. */
  #resets: number[] = []

  constructor(window: PaneWindow, fn: 'rate' | 'increase', { legacy }: Dialect) {
    this.#isLegacy = legacy
    this.#window = window
    this.#perSecond = fn === 'rate'
  }

  get newestPane(): number {
    const newest = this.#times.at(-1)
    return newest === undefined ? -Infinity : paneOf(newest, this.#window.paneMs)
  }

  get newestMs(): number {
    return this.#times.at(-1) ?? -Infinity
  }

  get sampleCount(): number {
    return this.#times.length
  }

  /** The first pane after this one that has a sample; Infinity for none. */
  paneAfter(pane: number): number {
    const { paneMs } = this.#window
    return paneOf(this.#times[this.#after(paneEnd(pane, paneMs))] ?? Infinity, paneMs)
  }

  add(_pane: number, timeMs: number, value: number): void {
    const position = this.#after(timeMs - 1)
    if (this.#times[position] === timeMs) return
    this.#times.splice(position, 0, timeMs)
    this.#values.splice(position, 0, value)
    this.#findResets(position)
  }

  /** Notes that the counter was zero at its start, unless an earlier sample of the same run is known.
   *  @param timeMs the time of the sample that names the start. */
  start(startMs: number, timeMs: number): void {
    const { paneMs, count } = this.#window
    if (startMs >= timeMs || startMs <= timeMs - count * paneMs) return
    const nextMs = this.#times[this.#after(startMs - 1)] ?? Infinity
    if (nextMs >= timeMs) this.add(paneOf(startMs, paneMs), startMs, 0)
  }

  /** Whether another value is stored for that millisecond. */
  contradicts(timeMs: number, value: number): boolean {
    const position = this.#after(timeMs - 1)
    return this.#times[position] === timeMs && this.#value(position) !== value
  }

  /** The time of the last fall between two samples that are both in a range; -Infinity for none. */
  lastFallIn(fromMs: number, beforeMs: number): number {
    const fallMs = this.#resets.findLast((timeMs) => timeMs < beforeMs)
    if (fallMs === undefined) return -Infinity
    return this.#time(this.#after(fallMs - 1) - 1) >= fromMs ? fallMs : -Infinity
  }

  /** Moves the samples from a time on into an empty series. */
  moveFrom(timeMs: number, target: CounterSeries): void {
    const position = this.#after(timeMs - 1)
    target.load([this.#times.splice(position), this.#values.splice(position)])
    this.#resets = this.#resets.filter((resetMs) => resetMs < timeMs)
  }

  value(endPane: number): number {
    return this.valueUntil(endPane, Infinity)
  }

  /** The value of a window without the samples after a time. */
  valueUntil(endPane: number, untilMs: number): number {
    const { paneMs, count } = this.#window
    const endMs = paneEnd(endPane, paneMs)
    const windowMs = count * paneMs
    const first = this.#after(endMs - windowMs)
    const afterLast = this.#after(Math.min(endMs, untilMs))
    if (afterLast - first < 2) return Number.NaN
    const growth = this.#growth(first, afterLast)
    const factor = this.#extrapolation(first, afterLast, { endMs, windowMs, growth })
    return growth * (this.#perSecond ? factor / (windowMs / 1000) : factor)
  }

  expire(pane: number): void {
    const count = this.#after(paneEnd(pane, this.#window.paneMs))
    if (count === 0) return
    this.#times.splice(0, count)
    this.#values.splice(0, count)
    this.#resets = this.#resets.filter((timeMs) => timeMs > (this.#times[0] ?? Infinity))
  }

  save(): readonly [number[], number[]] {
    return [[...this.#times], [...this.#values]]
  }

  load([times, values]: readonly [number[], number[]]): void {
    this.#times = times
    this.#values = values
    this.#findResets(0)
  }

  /** Looks for resets anew, from a position on. */
  #findResets(from: number): void {
    while ((this.#resets.at(-1) ?? -Infinity) >= this.#time(from)) this.#resets.pop()
    for (let position = Math.max(1, from); position < this.#times.length; position++) {
      if (this.#value(position) < this.#value(position - 1)) this.#resets.push(this.#time(position))
    }
  }

  /** The position of the first sample after a moment. */
  #after(timeMs: number): number {
    return firstAbove(this.#times, timeMs)
  }

  #time(position: number): number {
    return this.#times[position] as number
  }

  #value(position: number): number {
    return this.#values[position] as number
  }

  /** What was counted between the first and the last sample. A counter that falls was reset, and what it had reached is added. */
  #growth(first: number, afterLast: number): number {
    let growth = this.#value(afterLast - 1) - this.#value(first)
    for (const timeMs of this.#resets) {
      const isWithin = timeMs > this.#time(first) && timeMs <= this.#time(afterLast - 1)
      if (isWithin) growth += this.#value(this.#after(timeMs - 1) - 1)
    }
    return growth
  }

  /** How much larger the window's growth is than that between its samples: Prometheus stretches it to an edge that is near, by
   *  half a distance to one that is far, and never to before the counter was zero. */
  #extrapolation(
    first: number,
    afterLast: number,
    { endMs, windowMs, growth }: { endMs: number; windowMs: number; growth: number },
  ): number {
    const sampled = (this.#time(afterLast - 1) - this.#time(first)) / 1000
    const distance = sampled / (afterLast - first - 1)
    const toStart = (this.#time(first) - (endMs - windowMs)) / 1000
    const toEnd = (endMs - this.#time(afterLast - 1)) / 1000
    const isCounting = growth > 0 && this.#value(first) >= 0
    const toZero = isCounting ? sampled * (this.#value(first) / growth) : Infinity
    const stretch = (gap: number): number => (gap < distance * 1.1 ? gap : distance / 2)
    // Prometheus 2.42, which legacy versions follow, applied the cut at zero first.
    const before = this.#isLegacy
      ? stretch(Math.min(toStart, toZero))
      : Math.min(stretch(toStart), toZero)
    return (sampled + before + stretch(toEnd)) / sampled
  }
}
