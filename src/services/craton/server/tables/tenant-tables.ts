import { mkdir, readFile, rename, rm, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { erasureKey } from '../../core/state.js'
import type { DatabaseParts } from './database.js'
import { Database } from './database.js'
import { Turns } from '../../store/turns.js'

/** The file in which a directory notes the last erasure that it was made after. */
const erasureMark = 'last-erasure'

interface TablesParts extends DatabaseParts {
  readonly key: () => Promise<Buffer>
}

/** The directory of a tenant's tables, and the one process at a time that has it open. */
export class TenantTables {
  readonly #directory: string
  /** Where a rebuild makes the successor. */
  readonly #nextDirectory: string
  readonly #parts: TablesParts
  readonly #turns = new Turns()
  readonly #rebuilds = new Turns()
  #current: Database | null = null
  #next: Database | null = null
  /** The last erasure whose rows are known to be gone. */
  #erased: string | null = null

  constructor(projections: string, parts: TablesParts) {
    this.#directory = path.join(projections, `tenant_${String(parts.tenant).padStart(3, '0')}`)
    this.#nextDirectory = `${this.#directory}.rebuilding`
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
      if (this.#current?.isBroken === true) await remove(this.#directory)
      this.#current = await this.#start(this.#directory)
      return this.#current
    })
  }

  /** Replays the log into a second database while the first one answers, and then lets it take the place of the first.
   *  @throws DatabaseEnded when an erasure or the end of the server comes between. */
  rebuild(): Promise<void> {
    return this.#rebuilds.take(async () => {
      const next = await this.#turns.take(async () => {
        await this.#dropErased()
        this.#next = await this.#start(this.#nextDirectory)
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

  async #start(directory: string): Promise<Database> {
    await mkdir(directory, { recursive: true })
    await writeFile(path.join(directory, erasureMark), this.#erased ?? '')
    return new Database(directory, await this.#parts.key(), this.#parts)
  }

  async #swap(): Promise<void> {
    if (this.#next === null) return
    await this.#current?.close()
    this.#current = null
    await remove(this.#directory)
    await rename(this.#nextDirectory, this.#directory)
  }

  async #dropErased(): Promise<void> {
    const last = this.#parts.log.state.get(erasureKey(this.#parts.tenant)) ?? 'none'
    if (last === this.#erased) return
    await this.#dropNext()
    const noted = await readFile(path.join(this.#directory, erasureMark), 'utf8').catch(() => null)
    if (noted !== last) {
      await this.#current?.close()
      await remove(this.#directory)
    }
    this.#erased = last
  }

  async #dropNext(): Promise<void> {
    await this.#next?.close()
    this.#next = null
    await remove(this.#nextDirectory)
  }
}

/** The mark goes first, so that what a crash leaves of the rest is not opened. */
async function remove(directory: string): Promise<void> {
  await rm(path.join(directory, erasureMark), { force: true })
  await rm(directory, { recursive: true, force: true })
}
