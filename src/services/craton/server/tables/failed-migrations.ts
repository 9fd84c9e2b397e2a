import { existsSync, mkdirSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { isDiskError } from '../../store/disk-errors.js'
import { writeDurably } from '../../store/durable.js'
import type { Database } from './database.js'

/** The migrations of a tenant that failed in its tables on this node. Their errors may quote events, so only names are kept. */
export interface FailedMigrations {
  readonly tenant: number
  readonly names: readonly string[]
  /** The tables showed the log up to here. */
  readonly position: number
}

/** `projections/failed-migrations.json`, so that a failure is reported also while the tables are closed, and after a restart. */
export class FailedMigrationsFile {
  readonly #file: string
  readonly #byTenant: Map<number, FailedMigrations>

  constructor(projections: string) {
    this.#file = path.join(projections, 'failed-migrations.json')
    const text = existsSync(this.#file) ? readFileSync(this.#file, 'utf8') : '[]'
    const all = JSON.parse(text) as FailedMigrations[]
    this.#byTenant = new Map(all.map((failed) => [failed.tenant, failed]))
  }

  get all(): FailedMigrations[] {
    return [...this.#byTenant.values()]
  }

  /** Takes what a live database says, unless it has yet to reach the position of the last report. */
  note({
    tenant,
    position,
    failedMigrations: names,
  }: Pick<Database, 'tenant' | 'position' | 'failedMigrations'>): void {
    const known = this.#byTenant.get(tenant)
    if (position < (known?.position ?? 0)) return
    if (names.length === 0) this.#byTenant.delete(tenant)
    else this.#byTenant.set(tenant, { tenant, names, position })
    if (isDeepStrictEqual(names, known?.names ?? [])) return
    try {
      mkdirSync(path.dirname(this.#file), { recursive: true })
      writeDurably(this.#file, JSON.stringify(this.all))
    } catch (error) {
      // Queries go on with a full or failing disk, and the tables tell the same again after a restart.
      if (!isDiskError(error)) throw error
    }
  }
}
