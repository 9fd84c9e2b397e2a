import { lastTick } from '../engine/entries.js'
import type { PartitionView } from './queries.js'
import { Stopwatch } from './stopwatch.js'

/** Decides, once a second, which tick a leader proposes. */
export class Ticker {
  readonly #stopwatch = new Stopwatch()
  #wasWaiting = false

  /** @param nowMs a monotonic time. */
  async step(partition: TickedPartition, nowMs: number): Promise<void> {
    const elapsedMs = this.#stopwatch.lap(partition, nowMs)
    const { waiting } = partition.view
    if (partition.leads && (waiting || this.#wasWaiting)) {
      await partition.propose('tick', waiting ? String(elapsedMs) : lastTick)
    }
    this.#wasWaiting = waiting
  }
}

interface TickedPartition {
  readonly leads: boolean
  readonly view: PartitionView
  propose(kind: 'tick', body: string): Promise<unknown>
}
