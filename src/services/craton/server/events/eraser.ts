import { setTimeout } from 'node:timers/promises'
import { ClustorError } from 'clustor'
import { CratonError } from '../../core/errors.js'
import { isDamage } from '../../store/damage.js'
import { isDiskError } from '../../store/disk-errors.js'
import type { EventLog } from '../../store/event-log.js'
import { keys, lastErasureKey } from '../../core/state.js'
import type { Databases } from '../tables/databases.js'
import type { EventIndex } from './event-index.js'
import type { Tenants } from './tenants.js'

interface EraserParts {
  readonly log: EventLog
  readonly databases: Databases
  readonly index: EventIndex
  readonly tenants: Tenants
  /** Removes all entries of the replicated log that are applied. */
  readonly forgetEntries: () => Promise<void>
}

const retryMs = 5000

/** Removes what an erasure leaves on this node: the wrapped key in the files of the state, rows in tables, and the entry of the replicated log
 *  that brought the key. Erasures that arrive during one round share the next. */
export class Eraser {
  readonly #log: EventLog
  readonly #parts: EraserParts
  #keysDone = -1
  #done = -1
  #problem: string | null = null

  constructor(parts: EraserParts) {
    this.#log = parts.log
    this.#parts = parts
  }

  /** Erasures up to this position have left nothing here. */
  get position(): number {
    return this.#done
  }

  /** Erasures up to this position have left no key here; tables may still have their rows. */
  get keysPosition(): number {
    return this.#keysDone
  }

  /** What keeps the next erasure from being done; null if it is only a matter of time. */
  get problem(): string | null {
    return this.#problem
  }

  /** Runs as long as the log is open. */
  async run(): Promise<void> {
    while (!this.#log.isClosed) {
      const last = this.#last
      try {
        if (last > this.#done) await this.#erase(last)
        this.#done = last
        this.#problem = null
      } catch (error) {
        // A disk gets space or works again, and a PostgreSQL server comes back.
        const isPassing =
          error instanceof CratonError
            ? error.code === 'unavailable' || error.code === 'disk_full'
            : isDiskError(error) || error instanceof ClustorError
        const awaitsRepair = isDamage(error) || this.#log.state.damage !== null
        if (!isPassing && !awaitsRepair) throw error
        this.#problem = (error as Error).message
        await setTimeout(retryMs, undefined, { ref: false })
        continue
      }
      if (this.#last === last) await this.#log.changed.next()
    }
  }

  get #last(): number {
    return this.#log.isClosed ? Infinity : Number(this.#log.state.get(lastErasureKey) ?? -1)
  }

  async #erase(last: number): Promise<void> {
    const { databases, index, tenants, forgetEntries } = this.#parts
    if (last > this.#keysDone) {
      this.#log.requireReadable()
      await this.#log.flush()
      tenants.forgetErased()
      for (const { from, to } of [keys.allStreamKeys, keys.allTenants])
        await this.#log.compactState(from, to)
      await forgetEntries()
      this.#keysDone = last
    }
    await databases.dropErased()
    await index.forgetErased(last)
  }
}
