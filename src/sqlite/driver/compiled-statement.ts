/** One SQL text on one connection, with what differs between the drivers. */
import { isBytes } from '../../base/values.js'
import { Fingerprint } from '../../machine/codec/fingerprint.js'
import type { SqlColumn } from '../../machine/storage/sql-database.js'
import type { SqliteConnection } from './connection.js'
import { handleOf } from './extension.js'
import { prepareOwn, withObjectRows } from './own-statement.js'
import { Parameters } from './parameters.js'
import { limitedRows } from './result-limit.js'
import type { TransactionControl } from './savepoints.js'
import { isBlank, wordsOf } from './sql-statements.js'
import type { Statement } from './sql-statements.js'

export type DriverStatement = ReturnType<SqliteConnection['prepare']>

interface BareNames {
  setAllowBareNamedParameters?(isOn: boolean): void
}

/** How a statement returns its rows. */
export interface RowMode {
  readonly shape: 'object' | 'raw' | 'pluck' | 'expand'
  /** Undefined for the default of the connection. */
  readonly bigInts: boolean | undefined
  /** Overrides a connection whose rows are arrays by default. */
  readonly hasObjectRows?: boolean
  /** See `ResultLimit`. */
  readonly resultBytesMax?: number
}

export const defaultMode: RowMode = { shape: 'object', bigInts: undefined }

/** With the method `run`, the statement goes on after its first row, as in the driver's `exec`. */
export const runToEndMode: RowMode = { ...defaultMode }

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
  readonly changesStatistics: boolean
  readonly checksIntegrity: boolean
  readonly #connection: SqliteConnection
  readonly #plain: DriverStatement
  #variants: Map<string, DriverStatement> | undefined
  /** For each mode, a statement whose iterator has ended. */
  #spares: Map<string, DriverStatement> | undefined
  #parameters: Parameters | undefined
  #echo: DriverStatement | undefined
  #textHash: number | undefined
  /** Of `#plain`, which SQLite may compile again whenever it runs. */
  #columns: readonly SqlColumn[] | undefined

  /** @throws what the driver throws. */
  constructor(
    connection: SqliteConnection,
    sql: string,
    { parsed, control }: Pick<CompiledStatement, 'parsed' | 'control'>,
  ) {
    // better-sqlite3 throws this. `node:sqlite` returns a statement instead, and corrupts the heap if that is collected before `close`.
    if (isBlank(sql)) throw new RangeError('The supplied SQL string contains no statements')
    this.sql = sql
    this.parsed = parsed
    this.control = control
    this.#connection = connection
    this.countsRows = parsed.some(changesRows)
    this.isWrite = parsed.some(mayWrite)
    this.#plain = this.#prepare()
    this.isPlainWrite = /^\s*(INSERT|UPDATE|DELETE|REPLACE)\b/i.test(sql)
    this.changesSchema = parsed.some(isSchemaChange)
    this.changesStatistics = parsed.some(isStatisticsChange)
    this.checksIntegrity = namesIntegrityCheck(sql)
  }

  get textHash(): number {
    return (this.#textHash ??= hashOfText(this.sql))
  }

  get parameters(): Parameters {
    // `node:sqlite` ignores any further statements, and better-sqlite3 refuses them.
    const sql = this.parsed.length > 1 ? (this.parsed[0]?.text ?? '') : this.sql
    return (this.#parameters ??= new Parameters(sql))
  }

  /** Whether the driver refuses `get` and `all`, because the statement returns no rows. */
  get needsRun(): boolean {
    return (this.#plain as { reader?: boolean }).reader === false
  }

  /** The prepared `Parameters.echoSql`. */
  echo(): DriverStatement {
    if (this.#echo !== undefined) return this.#echo
    this.#echo = prepareOwn(this.#connection, this.parameters.echoSql)
    callDriver(this.#echo, ['safeIntegers', 'setReadBigInts'], true)
    return this.#echo
  }

  /** Empty for a statement that returns no rows. */
  columns(): readonly SqlColumn[] {
    if (this.needsRun) return []
    return (this.#columns ??= (callDriver(this.#plain, ['columns']) as SqlColumn[]).map(
      plainColumn,
    ))
  }

  shared(mode: RowMode): DriverStatement {
    if (mode === defaultMode) {
      this.#columns = undefined
      return this.#plain
    }
    const key = keyOf(mode)
    const variant = this.#variants?.get(key) ?? this.unshared(mode)
    this.#variants = (this.#variants ?? new Map<string, DriverStatement>()).set(key, variant)
    return variant
  }

  /** Prepares a separate statement. An iterator needs one, because the shared statement may run meanwhile. */
  unshared({ shape, bigInts, hasObjectRows }: RowMode): DriverStatement {
    const statement = this.#prepare()
    if (shape === 'expand') callDriver(statement, ['expand'], true)
    else if (shape !== 'object') callDriver(statement, ['raw', 'setReturnArrays'], true)
    else if (hasObjectRows === true) withObjectRows(statement)
    if (bigInts !== undefined) callDriver(statement, ['safeIntegers', 'setReadBigInts'], bigInts)
    return statement
  }

  /** Like `unshared`, but it reuses a statement from `giveBack`. */
  borrow(mode: RowMode): DriverStatement {
    const spare = this.#spares?.get(keyOf(mode))
    this.#spares?.delete(keyOf(mode))
    return spare ?? this.unshared(mode)
  }

  giveBack(mode: RowMode, statement: DriverStatement): void {
    this.#spares = (this.#spares ?? new Map<string, DriverStatement>()).set(keyOf(mode), statement)
  }

  /** Runs one of its prepared statements. The iterator throws as `limitedRows`. */
  iterate(prepared: DriverStatement, mode: RowMode, given: readonly unknown[]): Iterator<unknown> {
    const rows = prepared.iterate(...given)[Symbol.iterator]()
    const handle = handleOf(this.#connection)
    if (mode.resultBytesMax === undefined || handle === undefined) return rows
    const { sql, isWrite } = this
    return limitedRows(handle, rows, { sql, isWrite, bytesMax: mode.resultBytesMax })
  }

  #prepare(): DriverStatement {
    const statement: DriverStatement & BareNames = this.#connection.prepare(this.sql)
    // Logged values are bound by bare names, which a connection of `node:sqlite` may have turned off.
    if (this.isWrite) statement.setAllowBareNamedParameters?.(true)
    return statement
  }
}

function keyOf({ shape, bigInts, hasObjectRows }: RowMode): string {
  const form = shape === 'object' && hasObjectRows === true ? 'named' : shape
  return bigInts === undefined ? form : `${form} ${bigInts}`
}

/** Hashes SQL text, ignoring indentation and line ends. */
export function hashOfText(sql: string): number {
  const fingerprint = new Fingerprint()
  fingerprint.addWrite(sql.replace(/\s+/g, ' ').trim(), null)
  return fingerprint.value
}

export const namesIntegrityCheck = (sql: string): boolean => /(integrity|quick)_check/i.test(sql)

export const isSchemaChange = ({ tokens }: Statement): boolean =>
  /^\ufeff?(CREATE|ALTER|DROP)$/.test(tokens[0]?.word ?? '')

/** Whether it is `ANALYZE`, or a write to one of the planner's tables. */
export const isStatisticsChange = (statement: Statement): boolean =>
  statement.tokens[0]?.word === 'ANALYZE' ||
  (statement.tokens.some(({ text }) => /^\W?sqlite_stat\d\W?$/i.test(text)) &&
    changesRows(statement))

/** These keywords are reserved, so in a statement that begins with WITH they can be nothing else. */
export function changesRows(statement: Statement): boolean {
  const first = statement.tokens[0]?.word ?? ''
  if (first !== 'WITH') return ['INSERT', 'UPDATE', 'DELETE', 'REPLACE'].includes(first)
  return / (INSERT|UPDATE|DELETE|INTO) /.test(wordsOf(statement))
}

export const mayWrite = (statement: Statement): boolean =>
  changesRows(statement) ||
  !['SELECT', 'VALUES', 'WITH', 'EXPLAIN', undefined].includes(statement.tokens[0]?.word)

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

/** An object without a prototype is slow to copy. */
const plainColumn = (column: SqlColumn): SqlColumn => ({ ...column })

const plainValue = (value: unknown): unknown =>
  isBytes(value) ? Buffer.from(value.buffer, value.byteOffset, value.length) : value
