import type { CloudEvent } from '../core/event.js'
import { TenantKeys } from '../keys/tenant-keys.js'
import { readFailed, readProjections, readSchema } from './catalog.js'
import type { Engine } from './database.js'
import { selectValue } from './database.js'
import { toEventRow } from './event-row.js'
import type { Answers, FeedRecord, OwnerRequest, Progress } from './messages.js'
import { migrationStream } from './messages.js'
import { checkMigration, finishMigration } from './migrations.js'
import { project, storeEvents, vacuum } from './projections.js'
import { loadParser } from './statements.js'

/** Tables are vacuumed after so many events, or when the log has grown by a fifth if that is more. */
const vacuumEventsMin = 100_000

/** The tables of one tenant: they follow the log. The owner has one session, so a request must be answered before the next one is made. */
export class TenantDatabase {
  readonly #database: Engine
  readonly #keys: TenantKeys
  #position = -1
  #failed: readonly string[] = []
  #eventsUntilVacuum = vacuumEventsMin

  static async open(database: Engine, key: Buffer): Promise<TenantDatabase> {
    await loadParser()
    const opened = new TenantDatabase(database, new TenantKeys(key))
    opened.#position = await selectValue(database, 'stored FROM craton.progress')
    await project(database)
    await opened.#finishMigration()
    return opened
  }

  private constructor(database: Engine, keys: TenantKeys) {
    this.#database = database
    this.#keys = keys
  }

  get progress(): Progress {
    return { position: this.#position, failed: this.#failed, warnings: [] }
  }

  async answer(request: OwnerRequest): Promise<Answers[OwnerRequest['kind']]> {
    switch (request.kind) {
      case 'take':
        return this.#take(request.records, request.upTo)
      case 'check':
        return checkMigration(this.#database, request, this.#position + 1)
      case 'schema':
        return readSchema(this.#database)
      case 'projections':
        return readProjections(this.#database)
    }
  }

  async #take(records: readonly FeedRecord[], upTo: number): Promise<Progress> {
    const lines: string[] = []
    for (const record of records) {
      const opened = this.#keys.open(record.streamKeys, record.stored)
      // The stream was erased.
      if (opened === null) continue
      const event = JSON.parse(opened.text) as CloudEvent
      lines.push(toEventRow(record, event))
      if (event.subject !== migrationStream) continue
      await this.#store(lines.splice(0), record.position)
      await this.#finishMigration()
    }
    await this.#store(lines, upTo)
    return this.progress
  }

  async #store(lines: readonly string[], upTo: number): Promise<void> {
    await storeEvents(this.#database, lines, upTo)
    const { hasStopped } = await project(this.#database)
    if (hasStopped) this.#failed = await readFailed(this.#database)
    this.#position = upTo
    this.#eventsUntilVacuum -= lines.length
    if (this.#eventsUntilVacuum > 0) return
    await vacuum(this.#database)
    this.#eventsUntilVacuum = Math.max(vacuumEventsMin, upTo / 5)
  }

  async #finishMigration(): Promise<void> {
    await finishMigration(this.#database)
    this.#failed = await readFailed(this.#database)
  }
}
