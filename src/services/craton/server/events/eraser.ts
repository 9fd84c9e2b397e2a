import type { EventLog } from '../../store/event-log.js'
import { lastErasureKey } from '../../core/state.js'
import type { Databases } from '../tables/databases.js'

/** Removes what an erasure leaves on this node: the wrapped key in the files of the state, rows in tables, and the entry of the replicated log
 *  that brought the key. */
export class Eraser {
  readonly #log: EventLog
  readonly #databases: Databases
  readonly #forgetEntries: () => Promise<void>
  #done = -1

  /** @param forgetEntries removes all entries of the replicated log that are applied. */
  constructor(log: EventLog, databases: Databases, forgetEntries: () => Promise<void>) {
    this.#log = log
    this.#databases = databases
    this.#forgetEntries = forgetEntries
  }

  /** Erasures up to this position have left nothing here. */
  get position(): number {
    return this.#done
  }

  /** Runs as long as the log is open. */
  async run(): Promise<void> {
    while (!this.#log.isClosed) {
      const last = Number(this.#log.state.get(lastErasureKey) ?? -1)
      try {
        if (last > this.#done) await this.#erase()
        this.#done = last
      } catch (error) {
        // With space on the disk the log changes, which begins this again.
        if (this.#log.fault === null) throw error
      }
      await this.#log.changed.next()
    }
  }

  async #erase(): Promise<void> {
    await this.#log.flush()
    await this.#log.state.compact('key/', 'key0')
    await this.#databases.dropErased()
    await this.#forgetEntries()
  }
}
