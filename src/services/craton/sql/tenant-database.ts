import type { CloudEvent } from '../core/event.js'
import { TenantKeys } from '../keys/tenant-keys.js'
import type { BackfillMode } from './backfill.js'
import { readProjections, readSchema } from './catalog.js'
import type { Engine } from './database.js'
import { asOwner, selectValue } from './database.js'
import { eraseEvents, scrub } from './erase-events.js'
import type { ErasurePlan } from './erasure-plan.js'
import { planErasure } from './erasure-plan.js'
import { toEventRow } from './event-row.js'
import type { Answers, Erasure, FeedRecord, OwnerRequest, Progress, RequestOf } from './messages.js'
import { migrationStream } from './messages.js'
import { applySchemaEvent, checkMigration } from './migrations.js'
import { noteErasure, readCondition } from './parking.js'
import { armRules, project, storeEvents, vacuum } from './projections.js'
import { readBuckets, readDigests } from './row-changes.js'
import { loadParser } from './statements.js'

/** Events of one step of a backfill, which queries wait for. A step also covers as many as its request brought, so that it catches up. */
const backfilledAtOnce = 500
/** Events that are stored at a time. */
const storedAtOnce = 1000
/** Tables are vacuumed after so many events, or when the log has grown by a fifth if that is more. */
const vacuumEventsMin = 100_000

/** The tables of one tenant: they follow the log. The owner has one session, so a request must be answered before the next one is made. */
export class TenantDatabase {
  readonly #database: Engine
  readonly #keys: TenantKeys
  #position = -1
  #condition: Omit<Progress, 'position'> = {
    failed: [],
    stopped: [],
    failedMigrations: [],
    warnings: [],
    backfilling: [],
  }
  #backfill: BackfillMode | null = null
  #erasure = -1
  /** Relations whose files have the rows that `erase` deleted. */
  #unscrubbed: readonly string[] = []
  #eventsUntilVacuum = vacuumEventsMin

  static async open(database: Engine, key: Buffer): Promise<TenantDatabase> {
    await loadParser()
    const opened = new TenantDatabase(database, new TenantKeys(key))
    opened.#position = await selectValue(database, 'stored FROM craton.progress')
    await project(database, 'live')
    await applySchemaEvent(database)
    await opened.#refresh()
    return opened
  }

  private constructor(database: Engine, keys: TenantKeys) {
    this.#database = database
    this.#keys = keys
  }

  get progress(): Progress {
    return { position: this.#position, ...this.#condition }
  }

  async answer(request: OwnerRequest): Promise<Answers[OwnerRequest['kind']]> {
    switch (request.kind) {
      case 'take':
        return this.#take(request)
      case 'can-erase':
        return (await this.#plan(request.records)) !== null
      case 'erase':
        return this.#erase(request.records)
      case 'scrub':
        // A replay might blame a migration for what has failed in the backfill.
        return this.#condition.warnings.length === 0 && scrub(this.#database, this.#unscrubbed)
      case 'digests':
        return readDigests(this.#database)
      case 'buckets':
        return readBuckets(this.#database, request)
      case 'check':
        await this.#continueBackfill(Infinity)
        return checkMigration(this.#database, request, this.#position + 1)
      case 'schema':
        return readSchema(this.#database)
      case 'projections':
        return readProjections(this.#database)
    }
  }

  /** Takes fewer records than it is given while a backfill must end first. */
  async #take({ records, upTo, erasure }: RequestOf<'take'>): Promise<Progress> {
    if (erasure !== null && erasure.position !== this.#erasure) await this.#noteErasure(erasure)
    const before = this.#position
    if (this.#backfill === null || this.#backfill === 'beside')
      await this.#takeRecords(records, upTo)
    const step = backfilledAtOnce + this.#position - before
    await this.#continueBackfill(this.#backfill === 'at-once' ? Infinity : step)
    return this.progress
  }

  async #takeRecords(records: readonly FeedRecord[], upTo: number): Promise<void> {
    const lines: string[] = []
    // A server stores one part while the next is decrypted.
    let storing = Promise.resolve()
    for (const record of records) {
      if (lines.length === storedAtOnce) {
        await storing
        storing = this.#store(lines.splice(0), record.position - 1)
        storing.catch(() => undefined)
      }
      const event = this.#open(record)
      // The stream was erased.
      if (event === null) continue
      const isSchema = event.subject === migrationStream
      if (isSchema) await storing
      if (isSchema && this.#backfill !== null) return this.#store(lines, record.position - 1)
      lines.push(toEventRow(record, event))
      if (!isSchema) continue
      await this.#store(lines.splice(0), record.position)
      await applySchemaEvent(this.#database)
      if ((await this.#refresh()) !== null) return
    }
    await storing
    await this.#store(lines, upTo)
  }

  #plan(records: readonly FeedRecord[]): Promise<ErasurePlan | null> {
    const retained = records.filter((record) => this.#open(record) !== null)
    return planErasure(this.#database, {
      all: positionsOf(records),
      retained: positionsOf(retained),
    })
  }

  async #erase(all: readonly FeedRecord[]): Promise<Progress | null> {
    const records = all.filter(({ position }) => position <= this.#position)
    const plan = await this.#plan(records)
    if (plan === null) return null
    const retained = records.flatMap((record) => {
      const event = this.#open(record)
      return event === null ? [] : [toEventRow(record, event)]
    })
    this.#unscrubbed = await eraseEvents(this.#database, plan, {
      positions: positionsOf(records),
      retained,
    })
    await this.#refresh()
    return this.progress
  }

  #open({ streamKeys, stored }: FeedRecord): CloudEvent | null {
    const text = this.#keys.read(streamKeys, stored)
    return text === null ? null : (JSON.parse(text) as CloudEvent)
  }

  async #noteErasure(erasure: FeedRecord | Erasure): Promise<void> {
    const data = ('stored' in erasure ? this.#open(erasure)?.data : erasure) as Partial<Erasure>
    await noteErasure(this.#database, { stopped: [], ...data, position: erasure.position })
    this.#erasure = erasure.position
  }

  async #store(lines: readonly string[], upTo: number): Promise<void> {
    if (upTo <= this.#position) return
    const { hasFailures } = await storeEvents(this.#database, lines, upTo)
    if (hasFailures) await this.#refresh()
    this.#position = upTo
    this.#eventsUntilVacuum -= lines.length
    if (this.#eventsUntilVacuum > 0) return
    await vacuum(this.#database)
    this.#eventsUntilVacuum = Math.max(vacuumEventsMin, upTo / 5)
  }

  async #continueBackfill(eventsMax: number): Promise<void> {
    if (this.#backfill === null) return
    const { isDone, hasFailures } = await project(this.#database, 'backfill', eventsMax)
    if (isDone) {
      await asOwner(this.#database, async (runner) => {
        await runner.exec('UPDATE craton.progress SET backfilled = NULL, backfill_mode = NULL')
        await armRules(runner)
      })
    }
    if (isDone || hasFailures) await this.#refresh()
  }

  async #refresh(): Promise<BackfillMode | null> {
    this.#condition = await readCondition(this.#database)
    this.#backfill = await selectValue(this.#database, 'backfill_mode FROM craton.progress')
    return this.#backfill
  }
}

const positionsOf = (records: readonly FeedRecord[]): number[] =>
  records.map(({ position }) => position)
