import { erasureKey } from '../../core/state.js'
import type { EventLog } from '../../store/event-log.js'
import { Turns } from '../../store/turns.js'
import type { Database } from './database.js'
import type { Slot, TableStore } from './table-store.js'

interface TablesParts {
  readonly tenant: number
  readonly log: EventLog
  readonly store: TableStore
}

/** A tenant's live database, and its successor during a rebuild. Each is marked with the last erasure that it was made after. */
export class TenantTables {
  readonly #parts: TablesParts
  readonly #turns = new Turns()
  readonly #rebuilds = new Turns()
  #current: Database | null = null
  #next: Database | null = null
  /** The last erasure whose rows are known to be gone. */
  #erased: string | null = null

  constructor(parts: TablesParts) {
    this.#parts = parts
  }

  get current(): Database | null {
    return this.#current?.isOpen === true ? this.#current : null
  }

  /** The running database. One that shows erased events, or whose files are damaged, is made again from the log. */
  open(): Promise<Database> {
    return this.#turns.take(async () => {
      await this.#dropErased()
      if (this.#current?.isOpen === true) return this.#current
      await this.#current?.close()
      if (this.#current?.isBroken === true) await this.#parts.store.drop('live')
      this.#current = await this.#start('live')
      return this.#current
    })
  }

  /** Replays the log into a second database while the first one answers, and then lets it take the place of the first.
   *  @throws DatabaseEnded when an erasure or the end of the server comes between. */
  rebuild(): Promise<void> {
    return this.#rebuilds.take(async () => {
      const next = await this.#turns.take(async () => {
        await this.#dropErased()
        this.#next = await this.#start('next')
        return this.#next
      })
      try {
        await next.reach(this.#parts.log.size - 1, Infinity)
        // These came during the replay.
        await next.reach(this.#parts.log.size - 1, Infinity)
        await next.close()
        await this.#turns.take(() => this.#swap())
      } finally {
        await this.#turns.take(() => this.#dropNext())
      }
    })
  }

  dropErased(): Promise<void> {
    return this.#turns.take(() => this.#dropErased())
  }

  async close(): Promise<void> {
    await this.#turns.take(() => Promise.all([this.#current?.close(), this.#next?.close()]))
  }

  #start(slot: Slot): Promise<Database> {
    return this.#parts.store.open(slot, this.#erased ?? '')
  }

  async #swap(): Promise<void> {
    if (this.#next === null) return
    await this.#current?.close()
    this.#current = null
    await this.#parts.store.swap()
  }

  async #dropErased(): Promise<void> {
    const last = this.#parts.log.state.get(erasureKey(this.#parts.tenant)) ?? 'none'
    if (last === this.#erased) return
    await this.#dropNext()
    const noted = await this.#parts.store.readMark('live')
    if (noted !== last) {
      await this.#current?.close()
      await this.#parts.store.drop('live')
    }
    this.#erased = last
  }

  async #dropNext(): Promise<void> {
    await this.#next?.close()
    this.#next = null
    await this.#parts.store.drop('next')
  }
}
