import type { PGlite } from '@electric-sql/pglite'
import { CratonError } from '../core/errors.js'
import type { CloudEvent } from '../core/event.js'
import { TenantKeys } from '../keys/tenant-keys.js'
import { readFailed, readProjections, readSchema } from './catalog.js'
import { asOwner, closeDatabase, openDatabase, selectValue } from './database.js'
import { toEventRow } from './event-row.js'
import { frame, splitFrames, text, typeOf } from './frames.js'
import { eraOf, showEra } from './history.js'
import type { Answers, FeedRecord, Progress, Request, RequestOf } from './messages.js'
import { migrationStream } from './messages.js'
import { checkMigration, finishMigration } from './migrations.js'
import { project, storeEvents, vacuum } from './projections.js'
import type { Statement } from './statements.js'
import { loadParser, readStatement, readStatements, refuseQualified } from './statements.js'

/** Tables are vacuumed after so many events, or when the log has grown by a fifth if that is more. */
const vacuumEventsMin = 100_000

/** The tables of one tenant: they follow the log, and answer SELECT. PostgreSQL has one session here, so a request must be answered before
 *  the next one is made. */
export class TenantDatabase {
  readonly #database: PGlite
  readonly #directory: string
  readonly #keys: TenantKeys
  #position = -1
  #failed: readonly string[] = []
  /** What the schema `as_of` shows; null when it must be made anew. */
  #era: number | null = null
  #eventsUntilVacuum = vacuumEventsMin

  static async open(directory: string, key: Buffer): Promise<TenantDatabase> {
    await loadParser()
    const database = await openDatabase(directory, key)
    const opened = new TenantDatabase(database, directory, new TenantKeys(key))
    opened.#position = await selectValue(database, 'stored FROM craton.progress')
    await project(database)
    await opened.#finishMigration()
    return opened
  }

  private constructor(database: PGlite, directory: string, keys: TenantKeys) {
    this.#database = database
    this.#directory = directory
    this.#keys = keys
  }

  get progress(): Progress {
    return { position: this.#position, failed: this.#failed }
  }

  async answer(request: Exclude<Request, { kind: 'open' }>): Promise<Answers[Request['kind']]> {
    switch (request.kind) {
      case 'take':
        return this.#take(request.records, request.upTo)
      case 'query':
        return this.#query(request)
      case 'simple':
        return this.#simple(request)
      case 'extended':
        return this.#extended(request)
      case 'check':
        return checkMigration(this.#database, request, this.#position + 1)
      case 'schema':
        return readSchema(this.#database)
      case 'projections':
        return readProjections(this.#database)
      case 'close':
        await closeDatabase(this.#database, this.#directory)
        return null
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
    this.#era = null
    this.#failed = await readFailed(this.#database)
  }

  async #query({ sql, params, asOf }: RequestOf<'query'>): Promise<Answers['query']> {
    const statement = readStatement(sql)
    if (statement?.kind !== 'read') return { columns: [], names: [], rows: [] }
    const { fields, rows } = await this.#at(asOf, statement, () =>
      this.#database.query<unknown[]>(statement.sql, [...params], { rowMode: 'array' }),
    )
    const oids = fields.map(({ dataTypeID }) => dataTypeID).join()
    const columns = await selectValue<string[]>(
      this.#database,
      `array(SELECT typname::text FROM unnest('{${oids}}'::oid[]) WITH ORDINALITY u(o, n) JOIN pg_type t ON t.oid = o ORDER BY n)`,
    )
    return {
      columns,
      names: fields.map(({ name }) => name),
      rows: rows.map((row) => row.map(toJsonValue)),
    }
  }

  /** Statements up to the first that fails. `AS OF` belongs to the last one, which it stands behind. */
  async #simple({ sql, asOf }: RequestOf<'simple'>): Promise<Buffer> {
    const statements = readStatements(sql)
    const answers: Buffer[] = []
    for (const statement of statements) {
      const position = statement === statements.at(-1) ? asOf : null
      const answer = await this.#speak(statement, position, frame('Q', text(statement.sql)))
      answers.push(answer)
      if (splitFrames(answer).some((message) => typeOf(message) === 'E')) break
    }
    return statements.length === 0 ? frame('I') : Buffer.concat(answers)
  }

  /** Describes or runs a statement as the unnamed one, so nothing of a client stays in the session. */
  async #extended({ sql, asOf, types, values }: RequestOf<'extended'>): Promise<Buffer> {
    const statement = readStatement(sql)
    if (statement === undefined) return frame('I')
    const unnamed = text('')
    const steps =
      values === null
        ? [frame('D', text('S'))]
        : [
            frame('B', unnamed, unnamed, values),
            frame('D', text('P')),
            frame('E', unnamed, Buffer.alloc(4)),
          ]
    const parse = frame('P', unnamed, text(statement.sql), types)
    return this.#speak(statement, asOf, Buffer.concat([parse, ...steps, frame('S')]))
  }

  async #speak(statement: Statement, asOf: number | null, messages: Buffer): Promise<Buffer> {
    if (statement.kind === 'session') return frame('C', text(statement.tag))
    return this.#at(asOf, statement, async () =>
      Buffer.from(await this.#database.execProtocolRaw(messages)),
    )
  }

  /** As of a position, names lead to the views of the schema `as_of`. */
  async #at<Value>(
    position: number | null,
    statement: Statement,
    work: () => Promise<Value>,
  ): Promise<Value> {
    if (position === null) return work()
    if (position > this.#position) {
      const message = `position ${position} is ahead of the tables, which are at ${this.#position}`
      const fields = { sqlstate: '22023', position: String(this.#position) }
      throw new CratonError('position_ahead', message, fields)
    }
    refuseQualified(statement)
    const era = await eraOf(this.#database, position)
    if (era !== this.#era) await asOwner(this.#database, (runner) => showEra(runner, era))
    this.#era = era
    await this.#database.exec(`SET search_path = as_of, public; SET craton.position = ${position}`)
    try {
      return await work()
    } finally {
      await this.#database.exec('RESET search_path; RESET craton.position')
    }
  }
}

/** What JSON has no exact value for becomes the text that PostgreSQL prints. */
function toJsonValue(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(toJsonValue)
  if (value instanceof Uint8Array) return `\\x${Buffer.from(value).toString('hex')}`
  const isInexact =
    typeof value === 'bigint' || (typeof value === 'number' && !Number.isFinite(value))
  return isInexact ? String(value) : value
}
