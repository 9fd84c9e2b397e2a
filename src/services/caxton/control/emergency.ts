import { readFile, rm } from 'node:fs/promises'
import path from 'node:path'
import { replaceFile } from 'clustor/service'

/** An `emergency stop` or `emergency resume`. Of two orders, the later one holds. */
export interface EmergencyOrder {
  readonly stopped: boolean
  readonly at: number
}

export const noOrder: EmergencyOrder = { stopped: false, at: 0 }

/** A stop wins a tie, so that all nodes choose the same order. */
export const overrides = (order: EmergencyOrder, other: EmergencyOrder): boolean =>
  order.at > other.at || (order.at === other.at && order.stopped && !other.stopped)

interface Workers {
  endAll(): Promise<void>
}

/** The latest order that this node knows. It is kept in a file, so it holds without a leader and across restarts. */
export class Emergency {
  readonly #directory: string
  readonly #workers: Workers
  #order: EmergencyOrder
  #saved = Promise.resolve()

  private constructor(directory: string, workers: Workers, order: EmergencyOrder) {
    this.#directory = directory
    this.#workers = workers
    this.#order = order
  }

  static async open(directory: string, workers: Workers): Promise<Emergency> {
    const stop = await readOrder(directory, { stopped: true })
    const resume = await readOrder(directory, { stopped: false })
    return new Emergency(directory, workers, overrides(stop, resume) ? stop : resume)
  }

  get order(): EmergencyOrder {
    return this.#order
  }

  get isStopped(): boolean {
    return this.#order.stopped
  }

  /** A time for a new order that overrides the present one, even if the clock was set back. */
  nextTime(): number {
    return Math.max(Date.now(), this.#order.at + 1)
  }

  /** Ignores an outdated order. A stop takes effect before this returns, and ends all workers.
   *  Resolves when the order in force is on disk. */
  async obey(order: EmergencyOrder): Promise<void> {
    if (!overrides(order, this.#order)) return this.#saved
    this.#order = { stopped: order.stopped, at: order.at }
    const save = (): Promise<void> => writeOrder(this.#directory, order)
    this.#saved = this.#saved.then(save, save)
    await Promise.all([this.#saved, order.stopped ? this.#workers.endAll() : undefined])
  }
}

/** Earlier releases run no agents while `emergency-stop` exists, so a resume needs a file of its own. */
const fileOf = (directory: string, { stopped }: { readonly stopped: boolean }): string =>
  path.join(directory, stopped ? 'emergency-stop' : 'emergency-resume')

async function readOrder(
  directory: string,
  { stopped }: { readonly stopped: boolean },
): Promise<EmergencyOrder> {
  try {
    const at = Date.parse((await readFile(fileOf(directory, { stopped }), 'utf8')).trim())
    // A file without a time was made by hand, and counts as new.
    return { stopped, at: Number.isNaN(at) ? Date.now() : at }
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return noOrder
    throw error
  }
}

async function writeOrder(directory: string, { stopped, at }: EmergencyOrder): Promise<void> {
  await replaceFile(fileOf(directory, { stopped }), new Date(at).toISOString())
  await rm(fileOf(directory, { stopped: !stopped }), { force: true })
}
