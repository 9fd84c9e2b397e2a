/** One SQL text on one connection, with what differs between the drivers. */
import { isBytes } from '../../base/values.js'
import { Fingerprint } from '../codec/fingerprint.js'
import type { SqlColumn, SqliteConnection } from './database-types.js'
import type { TransactionControl } from './savepoints.js'
import { wordsOf } from './sql-statements.js'
import type { Statement } from './sql-statements.js'

export type DriverStatement = ReturnType<SqliteConnection['prepare']>

/** How a statement returns its rows. */
export interface RowMode {
  readonly shape: 'object' | 'raw' | 'pluck' | 'expand'
  /** Undefined for the default of the connection. */
  readonly bigInts: boolean | undefined
}

export const defaultMode: RowMode = { shape: 'object', bigInts: undefined }

export class CompiledStatement {
  readonly sql: string
  readonly parsed: readonly Statement[]
  readonly control: TransactionControl | null
  /** An INSERT, UPDATE or DELETE. */
  readonly countsRows: boolean
  readonly isWrite: boolean
  /** What counts as a write without the rule `hashesSqlText`. */
  readonly isPlainWrite: boolean
  readonly changesSchema: boolean
  readonly #connection: SqliteConnection
  readonly #plain: DriverStatement
  #variants: Map<string, DriverStatement> | undefined
  #textHash: number | undefined

  /** @throws what the driver throws. */
  constructor(
    connection: SqliteConnection,
    sql: string,
    { parsed, control }: Pick<CompiledStatement, 'parsed' | 'control'>,
  ) {
    this.sql = sql
    this.parsed = parsed
    this.control = control
    this.#connection = connection
    this.#plain = connection.prepare(sql)
    this.countsRows = parsed.some(changesRows)
    this.isWrite = this.countsRows || !parsed.every(beginsLikeRead)
    this.isPlainWrite = /^\s*(INSERT|UPDATE|DELETE|REPLACE)\b/i.test(sql)
    this.changesSchema = parsed.some(isSchemaChange)
  }

  get textHash(): number {
    return (this.#textHash ??= hashOfText(this.sql))
  }

  /** Empty for a statement that returns no rows. */
  columns(): SqlColumn[] {
    if ((this.#plain as { reader?: boolean }).reader === false) return []
    return callDriver(this.#plain, ['columns']) as SqlColumn[]
  }

  shared(mode: RowMode): DriverStatement {
    if (mode === defaultMode) return this.#plain
    const key = mode.bigInts === undefined ? mode.shape : `${mode.shape} ${mode.bigInts}`
    const variant = this.#variants?.get(key) ?? this.unshared(mode)
    this.#variants = (this.#variants ?? new Map<string, DriverStatement>()).set(key, variant)
    return variant
  }

  /** Prepares a separate statement. An iterator needs one, because the shared statement may run meanwhile. */
  unshared({ shape, bigInts }: RowMode): DriverStatement {
    const statement = this.#connection.prepare(this.sql)
    if (shape === 'expand') callDriver(statement, ['expand'], true)
    else if (shape !== 'object') callDriver(statement, ['raw', 'setReturnArrays'], true)
    if (bigInts !== undefined) callDriver(statement, ['safeIntegers', 'setReadBigInts'], bigInts)
    return statement
  }
}

/** Hashes SQL text, ignoring indentation and line ends. */
export function hashOfText(sql: string): number {
  const fingerprint = new Fingerprint()
  fingerprint.addWrite(sql.replace(/\s+/g, ' ').trim(), null)
  return fingerprint.value
}

export const isSchemaChange = ({ tokens }: Statement): boolean =>
  /^\ufeff?(CREATE|ALTER|DROP)$/.test(tokens[0]?.word ?? '')

/** These keywords are reserved, so in a statement that begins with WITH they can be nothing else. */
function changesRows(statement: Statement): boolean {
  const first = statement.tokens[0]?.word ?? ''
  if (first !== 'WITH') return ['INSERT', 'UPDATE', 'DELETE', 'REPLACE'].includes(first)
  return / (INSERT|UPDATE|DELETE|INTO) /.test(wordsOf(statement))
}

const beginsLikeRead = ({ tokens }: Statement): boolean =>
  ['SELECT', 'VALUES', 'WITH', 'EXPLAIN', undefined].includes(tokens[0]?.word)

/** @param names of the method in better-sqlite3 and in `node:sqlite`. */
function callDriver(statement: object, names: readonly string[], ...given: unknown[]): unknown {
  for (const name of names) {
    const method: unknown = Reflect.get(statement, name)
    if (typeof method === 'function') return Reflect.apply(method, statement, given)
  }
  throw new TypeError(
    `this SQLite driver has no ${names.join(' or ')}(); use better-sqlite3, or a newer Node.js`,
  )
}

/** `node:sqlite` gives rows without a prototype, and blobs as Uint8Array. */
export function plainRow(row: unknown, { shape }: RowMode): unknown {
  if (row === undefined) return row
  if (Array.isArray(row) && shape !== 'object')
    return shape === 'pluck' ? plainValue(row[0]) : row.map(plainValue)
  if (Object.getPrototypeOf(row) !== null) return row
  const plain: Record<string, unknown> = { ...row }
  for (const name in plain) if (isBytes(plain[name])) plain[name] = plainValue(plain[name])
  return plain
}

const plainValue = (value: unknown): unknown =>
  isBytes(value) ? Buffer.from(value.buffer, value.byteOffset, value.length) : value
