import { CratonError } from '../core/errors.js'
import { segmentName } from './segments.js'
import { Signal } from './signal.js'

/** The folder of a data directory in which an operator puts segments from a backup. */
export const repairFolder = 'repair'
/** Further ones are found again by a read or by the scrubber. */
const placesMax = 1000

export const isDamage = (error: unknown): error is CratonError =>
  error instanceof CratonError && error.code === 'log_damaged'

/** @returns undefined if the work meets damage. */
export function unlessDamaged<Value>(work: () => Value): Value | undefined {
  try {
    return work()
  } catch (error) {
    if (isDamage(error)) return undefined
    throw error
  }
}

/** The records that were found damaged, and are not repaired yet. */
export class Damage {
  /** Notified when a position is added. */
  readonly found = new Signal()
  readonly #errors = new Map<number, CratonError>()

  /** In rising order. */
  get positions(): number[] {
    return [...this.#errors.keys()].sort((a, b) => a - b)
  }

  /** The error of the lowest position; undefined if no damage is known. */
  get first(): CratonError | undefined {
    return this.#errors.get(this.positions[0] ?? -1)
  }

  /** @returns the error for a reader. */
  add(position: number, segment: number): CratonError {
    const error = new CratonError(
      'log_damaged',
      `the record at position ${position} is damaged on this node. A node of a cluster repairs it from the others; ` +
        `on a single node, copy log/${segmentName(segment)} from a backup into the folder ${repairFolder} of the data directory`,
      { position: String(position), segment },
    )
    if (!this.#errors.has(position) && this.#errors.size < placesMax) {
      this.#errors.set(position, error)
      this.found.notify()
    }
    return error
  }

  remove(first: number, count: number): void {
    for (const position of this.#errors.keys())
      if (position >= first && position < first + count) this.#errors.delete(position)
  }
}
