import type { RecordableHistogram } from 'node:perf_hooks'
import { createHistogram } from 'node:perf_hooks'
import { median, spread, type Spread } from '../cluster/statistics.js'
import type { Percentile } from '../html/chart.js'
import type { FsyncMethod } from './loops.js'
import { inFlightOf } from './loops.js'

/** The samples from `fromUs` up to, but excluding, `toUs`. */
export interface HistogramBucket {
  readonly fromUs: number
  readonly toUs: number
  readonly count: number
}

/** The operations of a short stretch of the run. */
export interface TimelineWindow {
  /** Milliseconds since the first operation of the run. */
  readonly startMs: number
  readonly endMs: number
  readonly p50Us: number
  readonly maxUs: number
}

/** One loop over all rounds. In `p50Us` and `p99Us`, `median` is the percentile of all samples, and `min` and `max` are its range
 *  over the rounds. */
export interface FsyncFigures {
  readonly method: FsyncMethod
  readonly inFlight: number
  readonly samples: number
  readonly meanUs: number
  readonly p50Us: Spread
  readonly p99Us: Spread
  readonly p999Us: number
  readonly maxUs: number
  readonly operationsPerSecond: Spread
  /** Median over the rounds of p50 ÷ p50 of one preallocated file in the same round. */
  readonly ratio: number
  readonly latencies: readonly Percentile[]
  /** Contiguous buckets, ten per decade, from the fastest sample to the slowest. */
  readonly histogram: readonly HistogramBucket[]
  readonly timeline: readonly TimelineWindow[]
}

const bucketsPerDecade = 10
const shares = [0.1, 0.25, 0.5, 0.75, 0.9, 0.95, 0.98, 0.99, 0.995, 0.998, 0.999]
/** A run has about this many timeline windows, however long it is. */
const windowCount = 500

/** Collects the samples of one loop in bounded memory. Percentiles have three significant digits. */
export class LoopRecorder {
  readonly method: FsyncMethod
  readonly #plannedMs: number
  readonly #all = createHistogram()
  readonly #round = createHistogram()
  readonly #window = createHistogram({ figures: 2 })
  readonly #buckets = new Map<number, number>()
  readonly #rounds: { p50Us: number; p99Us: number; perSecond: number }[] = []
  readonly #timeline: TimelineWindow[] = []
  #windowStartMs = 0
  #nowMs = 0

  /** @param plannedMs the expected length of the whole run; 0 when it is unknown. */
  constructor(method: FsyncMethod, plannedMs: number) {
    this.method = method
    this.#plannedMs = plannedMs
  }

  /** Mean latency so far; null before the first sample. */
  get meanUs(): number | null {
    return this.#all.count === 0 ? null : this.#all.mean / 1e3
  }

  /** Adds consecutive operations, the first of which began `startMs` into the run. */
  add(latenciesUs: readonly number[], startMs: number): void {
    const inFlight = inFlightOf(this.method)
    const windowMs = Math.max(10, Math.max(this.#plannedMs, startMs) / windowCount)
    this.#nowMs = startMs
    for (const us of latenciesUs) {
      if (this.#window.count === 0) this.#windowStartMs = this.#nowMs
      const nanoseconds = Math.max(1, Math.round(us * 1e3))
      for (const histogram of [this.#all, this.#round, this.#window]) histogram.record(nanoseconds)
      const bucket = Math.floor(Math.log10(nanoseconds / 1e3) * bucketsPerDecade)
      this.#buckets.set(bucket, (this.#buckets.get(bucket) ?? 0) + 1)
      this.#nowMs += us / 1e3 / inFlight
      if (this.#nowMs - this.#windowStartMs >= windowMs) this.#endWindow()
    }
  }

  /** Ends this loop's turn in a round. */
  endRound(): void {
    if (this.#window.count > 0) this.#endWindow()
    this.#rounds.push({
      p50Us: percentileUs(this.#round, 0.5),
      p99Us: percentileUs(this.#round, 0.99),
      perSecond: (inFlightOf(this.method) * 1e9) / this.#round.mean,
    })
    this.#round.reset()
  }

  /** @param base the loop that `ratio` compares with. */
  figures(base: LoopRecorder): FsyncFigures {
    const rounds = this.#rounds
    const overall = (figure: 'p50Us' | 'p99Us', share: number): Spread => ({
      ...spread(rounds.map((round) => round[figure])),
      median: percentileUs(this.#all, share),
    })
    return {
      method: this.method,
      inFlight: inFlightOf(this.method),
      samples: this.#all.count,
      meanUs: this.meanUs ?? 0,
      p50Us: overall('p50Us', 0.5),
      p99Us: overall('p99Us', 0.99),
      p999Us: percentileUs(this.#all, 0.999),
      maxUs: this.#all.max / 1e3,
      operationsPerSecond: spread(rounds.map(({ perSecond }) => perSecond)),
      ratio: median(rounds.map(({ p50Us }, at) => p50Us / (base.#rounds[at]?.p50Us ?? p50Us))),
      latencies: shares.map((share) => ({ share, us: percentileUs(this.#all, share) })),
      histogram: this.#histogram(),
      timeline: this.#timeline,
    }
  }

  #endWindow(): void {
    this.#timeline.push({
      startMs: Number(this.#windowStartMs.toFixed(1)),
      endMs: Number(this.#nowMs.toFixed(1)),
      p50Us: percentileUs(this.#window, 0.5),
      maxUs: this.#window.max / 1e3,
    })
    this.#window.reset()
  }

  #histogram(): HistogramBucket[] {
    const first = Math.min(...this.#buckets.keys())
    const last = Math.max(...this.#buckets.keys())
    const boundUs = (bucket: number): number =>
      Number((10 ** (bucket / bucketsPerDecade)).toPrecision(3))
    return Array.from({ length: last - first + 1 }, (_, step) => ({
      fromUs: boundUs(first + step),
      toUs: boundUs(first + step + 1),
      count: this.#buckets.get(first + step) ?? 0,
    }))
  }
}

const percentileUs = (nanoseconds: RecordableHistogram, share: number): number =>
  nanoseconds.percentile(share * 100) / 1e3
