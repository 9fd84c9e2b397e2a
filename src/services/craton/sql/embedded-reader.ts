import type { PGlite } from '@electric-sql/pglite'
import { CratonError } from '../core/errors.js'
import { asOwner, selectValue } from './database.js'
import { engineOf } from './embedded.js'
import { frame, splitFrames, text, typeOf } from './frames.js'
import { eraOf, showEra } from './history.js'
import type { Answers, Query, RequestOf } from './messages.js'
import type { Statement } from './statements.js'
import { readStatement, readStatements, refuseQualified } from './statements.js'

/** Answers the statements of clients in PGlite's one session, as a role that can only read. */
export class EmbeddedReader {
  readonly #database: PGlite
  #era: number | null = null

  constructor(database: PGlite) {
    this.#database = database
  }

  answer(request: RequestOf<Query['kind']>): Promise<Answers[Query['kind']]> {
    if (request.kind === 'query') return this.#query(request)
    return request.kind === 'simple' ? this.#simple(request) : this.#extended(request)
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
    if (position !== null) await this.#showPast(position, statement)
    await this.#database.exec('SET default_transaction_read_only = on; SET ROLE reader')
    try {
      return await work()
    } finally {
      await this.#database.exec('RESET ALL; RESET ROLE')
    }
  }

  async #showPast(position: number, statement: Statement): Promise<void> {
    const engine = engineOf(this.#database)
    const stored = await selectValue<number>(engine, 'stored FROM craton.progress')
    if (position > stored) {
      const message = `position ${position} is ahead of the tables, which are at ${stored}`
      const fields = { sqlstate: '22023', position: String(stored) }
      throw new CratonError('position_ahead', message, fields)
    }
    refuseQualified(statement)
    const era = await eraOf(engine, position)
    if (
      era !== this.#era ||
      (await selectValue<boolean>(engine, `to_regnamespace('as_of') IS NULL`))
    )
      await asOwner(engine, (runner) => showEra(runner, era))
    this.#era = era
    await this.#database.exec(`SET search_path = as_of, public; SET craton.position = ${position}`)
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
