import { once } from 'node:events'
import { Worker } from 'node:worker_threads'

import type { WorldPlan } from './plan.js'
import type { WorldResult } from './run-world.js'

/** The nodes of a world share one heap, and most of their objects die before a larger young generation is full. */
const resourceLimits = { maxYoungGenerationSizeMb: 192 }

/** A worker retains tens of megabytes of each world, so it is replaced after this many. */
const worldsPerWorker = 30
/** A world with restored logs leaves gigabytes, so a worker is also replaced when the process has grown by this much during one. */
const growthBytesMax = 2 ** 30

const startWorker = (): Worker =>
  new Worker(new URL('worker.js', import.meta.url), { resourceLimits })

/** A thread for worlds. They replace its globals, so one runs at a time, and the caller's own stay as they are. */
export class WorldThread {
  #worker = startWorker()
  #worldCount = 0
  #hasGrown = false

  /** @throws (rejects) when the simulator itself fails. */
  async run(plan: WorldPlan): Promise<WorldResult> {
    if (++this.#worldCount % worldsPerWorker === 0 || this.#hasGrown) {
      await this.close()
      this.#worker = startWorker()
    }
    const bytesBefore = process.memoryUsage.rss()
    this.#worker.postMessage(plan)
    const [result] = (await once(this.#worker, 'message')) as [WorldResult]
    this.#hasGrown = process.memoryUsage.rss() - bytesBefore > growthBytesMax
    return result
  }

  async close(): Promise<void> {
    await this.#worker.terminate()
  }
}
