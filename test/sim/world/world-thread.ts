import { once } from 'node:events'
import { Worker } from 'node:worker_threads'

import type { WorldPlan } from './plan.js'
import type { WorldResult } from './run-world.js'

/** The nodes of a world share one heap, and most of their objects die before a larger young generation is full. */
const resourceLimits = { maxYoungGenerationSizeMb: 192 }

/** A thread for worlds. They replace its globals, so one runs at a time, and the caller's own stay as they are. */
export class WorldThread {
  readonly #worker = new Worker(new URL('worker.js', import.meta.url), { resourceLimits })

  /** @throws (rejects) when the simulator itself fails. */
  async run(plan: WorldPlan): Promise<WorldResult> {
    this.#worker.postMessage(plan)
    const [result] = (await once(this.#worker, 'message')) as [WorldResult]
    return result
  }

  async close(): Promise<void> {
    await this.#worker.terminate()
  }
}
