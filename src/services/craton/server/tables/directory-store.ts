import { randomUUID } from 'node:crypto'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { mkdir, rename, rm, writeFile } from 'node:fs/promises'
import path from 'node:path'
import type { Preview } from '../../sql/messages.js'
import type { Backend } from './backend.js'
import type { DatabaseParts } from './database.js'
import { Database } from './database.js'
import type { Slot, TableStore } from './table-store.js'

const markFile = 'last-erasure'
const generationFile = 'generation'
/** In the order in which a directory passes through them, so that a search does not miss one that is renamed. */
const slots: readonly Slot[] = ['preview', 'next', 'live']

interface StoreParts extends DatabaseParts {
  readonly backend: Backend
  readonly key: () => Promise<Buffer>
}

/** The tenants that have a directory. */
export function tenantsIn(projections: string): number[] {
  const names = existsSync(projections) ? readdirSync(projections) : []
  return names.flatMap((name) => /^tenant_(\d+)/.exec(name)?.[1] ?? []).map(Number)
}

/** A tenant's databases as directories. With a PostgreSQL server, a directory holds only the mark and the generation that names its database. */
export class DirectoryStore implements TableStore {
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
    const { backend, tenant } = this.#parts
    const known = this.#read(slot, generationFile)
    const generation = known ?? randomUUID()
    if (known === null)
      await writeFile(path.join(directory, generationFile), generation, { flush: true })
    const key = await this.#parts.key()
    const host = await backend.start({ tenant, directory, liveDirectory: this.#live, generation })
    return new Database(host, key, { ...this.#parts, preview })
  }

  readMark(slot: Slot): Promise<string | null> {
    return Promise.resolve(this.#read(slot, markFile))
  }

  async copy(mark: string): Promise<void> {
    const { backend, tenant } = this.#parts
    const from = {
      tenant,
      directory: this.#live,
      generation: this.#read('live', generationFile) ?? '',
    }
    const to = { tenant, directory: this.#directoryOf('next'), generation: randomUUID() }
    await mkdir(to.directory)
    await writeFile(path.join(to.directory, generationFile), to.generation, { flush: true })
    await backend.copy(from, to, await this.#parts.key())
    await writeFile(path.join(to.directory, markFile), mark)
  }

  async swap(): Promise<void> {
    await this.drop('live')
    await rename(this.#directoryOf('next'), this.#live)
  }

  /** The mark goes first, so that what a crash leaves of the rest is not opened. */
  async drop(slot: Slot): Promise<void> {
    await rm(path.join(this.#directoryOf(slot), markFile), { force: true })
    await rm(this.#directoryOf(slot), { recursive: true, force: true })
    await this.#parts.backend.sweep(this.#parts.tenant, () =>
      Promise.resolve(slots.flatMap((other) => this.#read(other, generationFile) ?? [])),
    )
  }

  /** The files have a few bytes. Through the thread pool, reading them was a quarter of the node's work for a query to a closed tenant. */
  #read(slot: Slot, file: string): string | null {
    try {
      return readFileSync(path.join(this.#directoryOf(slot), file), 'utf8')
    } catch {
      return null
    }
  }

  #directoryOf(slot: Slot): string {
    if (slot === 'live') return this.#live
    return `${this.#live}.${slot.replace('next', 'rebuilding')}`
  }
}
