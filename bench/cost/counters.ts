import { GCProfiler, getHeapStatistics } from 'node:v8'

/** What a process has used since it began to count. */
export interface Counters {
  readonly cpuUs: number
  /** Allocated on the JavaScript heap. */
  readonly heapBytes: number
  readonly fullCollections: number
}

/** Counts allocation as the growth of the heap between collections. */
export class ProcessCounters {
  #profiler = new GCProfiler()
  #usedBytes = 0
  #collectedBytes = 0
  #fullCollections = 0

  constructor() {
    this.#profiler.start()
  }

  read(): Counters {
    const { user, system } = process.cpuUsage()
    for (const { gcType, beforeGC, afterGC } of this.#profiler.stop().statistics) {
      this.#collectedBytes += beforeGC.heapStatistics.usedHeapSize - this.#usedBytes
      this.#usedBytes = afterGC.heapStatistics.usedHeapSize
      if (gcType === 'MarkSweepCompact') this.#fullCollections += 1
    }
    this.#profiler = new GCProfiler()
    this.#profiler.start()
    const heapBytes = this.#collectedBytes + getHeapStatistics().used_heap_size - this.#usedBytes
    return { cpuUs: user + system, heapBytes, fullCollections: this.#fullCollections }
  }
}
