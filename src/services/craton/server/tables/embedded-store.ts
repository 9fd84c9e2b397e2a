import { mkdir, readFile, rename, rm, writeFile } from 'node:fs/promises'
import path from 'node:path'
import type { Preview } from '../../sql/messages.js'
import type { DatabaseParts } from './database.js'
import { Database } from './database.js'
import type { Slot, TableStore } from './table-store.js'

const markFile = 'last-erasure'

interface StoreParts extends DatabaseParts {
  readonly key: () => Promise<Buffer>
}

/** A tenant's databases as directories that PGlite opens. */
export class EmbeddedStore implements TableStore {
  readonly #live: string
  readonly #parts: StoreParts

  constructor(projections: string, parts: StoreParts) {
    this.#live = path.join(projections, `tenant_${String(parts.tenant).padStart(3, '0')}`)
    this.#parts = parts
  }

  async open(slot: Slot, mark: string, preview?: Preview): Promise<Database> {
    const directory = this.#directoryOf(slot)
    if ((await this.readMark(slot)) === null) {
      await this.drop(slot)
      await mkdir(directory, { recursive: true })
      await writeFile(path.join(directory, markFile), mark)
    }
    return new Database(directory, await this.#parts.key(), { ...this.#parts, preview })
  }

  readMark(slot: Slot): Promise<string | null> {
    return readFile(path.join(this.#directoryOf(slot), markFile), 'utf8').catch(() => null)
  }

  async swap(): Promise<void> {
    await this.drop('live')
    await rename(this.#directoryOf('next'), this.#live)
  }

  /** The mark goes first, so that what a crash leaves of the rest is not opened. */
  async drop(slot: Slot): Promise<void> {
    await rm(path.join(this.#directoryOf(slot), markFile), { force: true })
    await rm(this.#directoryOf(slot), { recursive: true, force: true })
  }

  #directoryOf(slot: Slot): string {
    if (slot === 'live') return this.#live
    return `${this.#live}.${slot.replace('next', 'rebuilding')}`
  }
}
