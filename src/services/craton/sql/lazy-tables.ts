import { CratonError } from '../core/errors.js'
import type { Answers, OwnerRequest, Progress, RequestOf } from './messages.js'
import type { TenantDatabase } from './tenant-database.js'

/** What is known of a database without asking it. */
export interface Known {
  readonly progress: Progress
  /** The last `take` that had nothing for this tenant, which the database has not been told. */
  readonly skipped: RequestOf<'take'> | null
}

/** A tenant's tables, whose owner's session begins only when there is something to do for it. A tenant without new events is then
 *  cheap to open and to keep open. */
export class LazyTables {
  readonly #open: () => Promise<TenantDatabase>
  #tables: TenantDatabase | null = null
  #known: Known | null

  /** @param known from the last time that the database was open. */
  constructor(open: () => Promise<TenantDatabase>, known: Known | null) {
    this.#open = open
    this.#known = known
  }

  get known(): Known | null {
    return this.#known
  }

  async progress(): Promise<Progress> {
    if (this.#known === null) return (await this.wake()).progress
    const { progress, skipped } = this.#known
    return { ...progress, position: skipped?.upTo ?? progress.position }
  }

  async answer(request: OwnerRequest): Promise<Answers[OwnerRequest['kind']]> {
    const known = this.#known
    if (
      request.kind === 'take' &&
      request.records.length === 0 &&
      known?.progress.backfilling.length === 0
    ) {
      this.#known = { ...known, skipped: request }
      return this.progress()
    }
    const tables = await this.wake()
    try {
      if (known?.skipped && request.kind !== 'take') await tables.answer(known.skipped)
      return await tables.answer(request)
    } finally {
      this.#known = { progress: tables.progress, skipped: null }
    }
  }

  /** @throws unavailable when the database is not where it was left. */
  async wake(): Promise<TenantDatabase> {
    if (this.#tables !== null) return this.#tables
    const tables = await this.#open()
    const { progress } = tables
    if (this.#known !== null && this.#known.progress.position !== progress.position)
      throw new CratonError('unavailable', 'the database has lost events, and takes them again')
    this.#known = { progress, skipped: this.#known?.skipped ?? null }
    this.#tables = tables
    return tables
  }
}
