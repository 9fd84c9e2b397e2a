import type { FastifyReply } from 'fastify'
import { readStatement } from '../../sql/client-statement.js'
import {
  columnsOf,
  fieldOf,
  frameHeadBytes,
  only,
  throwIfFailed,
  unsupported,
  valuesOf,
} from '../../sql/frames.js'
import type { SqlType } from '../../sql/json-values.js'
import { toJson, toParameter } from '../../sql/json-values.js'
import { readTypes, writeBinding, writeTypes } from '../../sql/parameters.js'
import type { Read } from '../../sql/reading.js'
import type { Services } from '../services.js'
import type { Limits } from './database.js'
import { collect, measured, positionIn, runRead, withArguments } from './query.js'

export interface JsonResult {
  /** The names of the columns' types. */
  readonly columns: readonly string[]
  readonly names: readonly string[]
  /** Each value is a JSON text. */
  readonly rows: readonly (readonly string[])[]
  readonly warnings: readonly string[]
}

interface QueryOptions extends Pick<Limits, 'isAbandoned'> {
  /** The tables must show the log up to here. */
  readonly position: number
  /** That of the HTTP request, for its trace. */
  readonly reply?: FastifyReply
}

type Ask = (read: Omit<Read, 'settings'>) => Promise<Buffer[]>

/** Types below this number come with PostgreSQL, and are the same in every database. */
const firstUserOid = 10_000
const builtInTypes = new Map<number, SqlType>()

/** Answers one statement outside a session. */
export const queryAsJson: typeof answerQuery = (services, tenant, query, options) =>
  measured(services, options.reply, () => answerQuery(services, tenant, query, options))

async function answerQuery(
  services: Services,
  tenant: number,
  { sql, params }: { readonly sql: string; readonly params: readonly unknown[] },
  { position, ...limits }: QueryOptions,
): Promise<JsonResult> {
  const statement = readStatement(sql)
  if (statement === undefined) return { columns: [], names: [], rows: [], warnings: [] }
  if (statement.command !== 'select')
    throw unsupported(
      `${statement.command.toUpperCase()} needs a session; connect with psql or a PostgreSQL driver`,
    )
  const connection = services.databases.backend.connect()
  const reader = { tenant, connection, position: () => Promise.resolve(position) }
  const options = { ...limits, isCurrent: true, isPinned: false, timeoutMs: Infinity }
  const ask: Ask = async (read) => {
    const answer = await collect((emit) =>
      runRead(services, reader, { read: { ...read, settings: new Map() }, options }, emit),
    )
    throwIfFailed(answer)
    return answer
  }
  const run = (values: Buffer | null): Promise<Buffer[]> => {
    const bound = withArguments(statement.asOf, { types: writeTypes([]), values }, (unit, value) =>
      positionIn(services.replica.log, unit, value),
    )
    return ask({ ...bound, sql: statement.sql })
  }
  const [described] = params.some(Array.isArray) ? only('t', await run(null)) : []
  const expected = await typesOf(
    ask,
    described === undefined ? [] : readTypes(described.subarray(frameHeadBytes)),
  )
  const answer = await run(bind(params, expected))
  const columns = columnsOf(only('T', answer)[0])
  const types = await typesOf(
    ask,
    columns.map(({ type }) => type),
  )
  return {
    columns: types.map(({ name }) => name),
    names: columns.map(({ name }) => name),
    rows: only('D', answer)
      .map(valuesOf)
      .map((row) => types.map((type, at) => toJson(row[at] ?? null, type))),
    warnings: only('N', answer)
      .filter((notice) => fieldOf(notice, 'V') === 'WARNING')
      .map((notice) => fieldOf(notice, 'M') ?? ''),
  }
}

/** The body of the HTTP answer. */
export function formatResult({ columns, names, rows, warnings }: JsonResult): string {
  const head = JSON.stringify({ columns, names, ...(warnings.length === 0 ? {} : { warnings }) })
  return `${head.slice(0, -1)},"rows":[${rows.map((row) => `[${row.join()}]`).join()}]}`
}

function bind(params: readonly unknown[], types: readonly SqlType[]): Buffer {
  const parameters = params.map((value, at) => {
    const text = toParameter(value, typeof types[at]?.element === 'string')
    return { isBinary: false, bytes: text === null ? null : Buffer.from(text) }
  })
  return writeBinding({ parameters, formats: Buffer.alloc(2) })
}

async function typesOf(ask: Ask, oids: readonly number[]): Promise<SqlType[]> {
  const unknown = oids.filter((oid) => !builtInTypes.has(oid))
  const found = new Map<number, SqlType>()
  if (unknown.length > 0) {
    const sql = `SELECT t.oid, t.typname, coalesce(b.typname, e.typname) FROM pg_type t
      LEFT JOIN pg_type e ON e.typarray = t.oid AND e.typdelim = ',' LEFT JOIN pg_type b ON b.oid = e.typbasetype
      WHERE t.oid IN (${unknown.join()})`
    for (const [oid, name, element = null] of only('D', await ask({ sql, asOf: null })).map(
      valuesOf,
    ))
      (Number(oid) < firstUserOid ? builtInTypes : found).set(Number(oid), {
        name: name ?? '',
        element,
      })
  }
  return oids.map(
    (oid) => builtInTypes.get(oid) ?? found.get(oid) ?? { name: 'unknown', element: null },
  )
}
