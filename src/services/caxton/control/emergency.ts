import { access, rm } from 'node:fs/promises'
import path from 'node:path'
import { replaceFile } from 'clustor/service'
import type { WorkerPool } from '../sandbox/pool.js'

const flagName = 'emergency-stop'

/** An order to this node that holds without a leader, and over restarts: no agent runs here. */
export class Emergency {
  readonly #flag: string
  readonly #pool: WorkerPool
  #isStopped: boolean

  private constructor(flag: string, pool: WorkerPool, isStopped: boolean) {
    this.#flag = flag
    this.#pool = pool
    this.#isStopped = isStopped
  }

  static async open(directory: string, pool: WorkerPool): Promise<Emergency> {
    const flag = path.join(directory, flagName)
    const isStopped = await access(flag).then(
      () => true,
      () => false,
    )
    return new Emergency(flag, pool, isStopped)
  }

  get isStopped(): boolean {
    return this.#isStopped
  }

  /** Ends all workers, whatever they do. */
  async stop(): Promise<void> {
    this.#isStopped = true
    await Promise.all([this.#pool.endAll(), replaceFile(this.#flag, new Date().toISOString())])
  }

  async resume(): Promise<void> {
    await rm(this.#flag, { force: true })
    this.#isStopped = false
  }
}
