import { CounterSeries } from './counter.js'
import type { DataPoint } from './data-points.js'
import type { PaneWindow } from './panes.js'
import { paneEnd } from './panes.js'

interface Run {
  /** Its start time. */
  readonly id: number
  /** The samples of its chain from this time on are its own, or those of later runs. */
  readonly fromMs: number
}

/** Runs that follow one another, as the restarts of a process do. Prometheus would see them as one series with resets. */
interface Chain {
  readonly runs: Run[]
  readonly samples: CounterSeries
}

export type SavedChain = readonly [runs: readonly Run[], samples: readonly [number[], number[]]]

const chainBytes = 384

/** An OTLP counter that several processes may report under one identity. Each start time is a run. Runs that overlap in time are
 *  kept in separate chains, whose values add up. */
export class CounterRuns {
  readonly #window: PaneWindow
  readonly #fn: 'rate' | 'increase'
  #chains: Chain[] = []

  constructor(window: PaneWindow, fn: 'rate' | 'increase') {
    this.#window = window
    this.#fn = fn
  }

  get bytes(): number {
    let bytes = 0
    for (const { runs, samples } of this.#chains)
      bytes += chainBytes + 48 * (runs.length + samples.sampleCount)
    return bytes
  }

  /** The series into which a point goes. @param startMs its start on the time axis of the samples, if that is known. */
  seriesFor(id: DataPoint['run'], startMs: number | undefined, timeMs: number): CounterSeries {
    if (id === undefined) return (this.#chains[0] ?? this.#addChain([])).samples
    for (const chain of this.#chains) {
      const position = chain.runs.findIndex((run) => run.id === id)
      if (position < 0) continue
      const next = chain.runs[position + 1]
      // What looked like a restart was another process.
      if (next !== undefined && timeMs >= next.fromMs)
        chain.samples.moveFrom(next.fromMs, this.#addChain(chain.runs.splice(position + 1)).samples)
      return chain.samples
    }
    const chain = this.#lastEndedBy(startMs ?? -Infinity) ?? this.#addChain([])
    chain.runs.push({
      id,
      fromMs: Math.max(Math.min(startMs ?? timeMs, timeMs), chain.samples.newestMs + 1),
    })
    return chain.samples
  }

  /** When the value of a run last fell; -Infinity for never. The step from one run to the next is no fall. */
  lastFallOf(id: DataPoint['run']): number {
    if (id === undefined)
      return this.#chains[0]?.samples.lastFallIn(-Infinity, Infinity) ?? -Infinity
    for (const { runs, samples } of this.#chains) {
      const position = runs.findIndex((run) => run.id === id)
      const run = runs[position]
      if (run !== undefined)
        return samples.lastFallIn(run.fromMs, runs[position + 1]?.fromMs ?? Infinity)
    }
    return -Infinity
  }

  valueUntil(endPane: number, untilMs: number): number {
    let total = Number.NaN
    for (const { samples } of this.#chains) {
      const value = samples.valueUntil(endPane, untilMs)
      if (!Number.isNaN(value)) total = Number.isNaN(total) ? value : total + value
    }
    return total
  }

  paneAfter(pane: number): number {
    return this.#chains.reduce(
      (first, { samples }) => Math.min(first, samples.paneAfter(pane)),
      Infinity,
    )
  }

  expire(pane: number): void {
    const endMs = paneEnd(pane, this.#window.paneMs)
    for (const { runs, samples } of this.#chains) {
      samples.expire(pane)
      while ((runs[1]?.fromMs ?? Infinity) <= endMs) runs.shift()
    }
    this.#chains = this.#chains.filter(({ samples }) => samples.sampleCount > 0)
  }

  save(): SavedChain[] {
    return this.#chains.map(({ runs, samples }) => [[...runs], samples.save()])
  }

  load(chains: readonly SavedChain[]): void {
    for (const [runs, samples] of chains) this.#addChain([...runs]).samples.load(samples)
  }

  #lastEndedBy(timeMs: number): Chain | undefined {
    const ended = this.#chains.filter(({ samples }) => samples.newestMs <= timeMs)
    return ended.sort((a, b) => a.samples.newestMs - b.samples.newestMs).at(-1)
  }

  #addChain(runs: Run[]): Chain {
    const chain = { runs, samples: new CounterSeries(this.#window, this.#fn, { legacy: false }) }
    this.#chains.push(chain)
    return chain
  }
}
