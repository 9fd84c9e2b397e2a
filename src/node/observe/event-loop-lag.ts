import { monitorEventLoopDelay } from 'node:perf_hooks'
import type { ELDHistogram } from 'node:perf_hooks'

const windowMs = 60_000
const resolutionMs = 20

/** How late the event loop is, for its metric. `why` reports single stalls instead, which a percentile hides. */
export class EventLoopLag {
  #histogram: ELDHistogram | null = null
  #since = 0
  #before = 0

  /** The 99th percentile of the last minute or two, in milliseconds. */
  get lagMs(): number {
    const histogram = this.start()
    const lagMs = histogram.count === 0 ? 0 : worstMs(histogram)
    const result = Math.max(lagMs, this.#before)
    if (performance.now() - this.#since > windowMs) {
      this.#before = lagMs
      this.#since = performance.now()
      histogram.reset()
    }
    return result
  }

  close(): void {
    this.#histogram?.disable()
  }

  start(): ELDHistogram {
    if (this.#histogram !== null) return this.#histogram
    this.#since = performance.now()
    this.#histogram = monitorEventLoopDelay({ resolution: resolutionMs })
    this.#histogram.enable()
    return this.#histogram
  }
}

/** The histogram counts the pause that the timer asked for, too. */
const worstMs = (histogram: ELDHistogram): number =>
  Math.max(0, Math.round(histogram.percentile(99) / 1e5) / 10 - resolutionMs)
