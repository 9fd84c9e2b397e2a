import { CratonError } from '../core/errors.js'

export interface Rows<Row = object> {
  readonly rows: Row[]
  readonly affectedRows?: number
}

/** Runs statements as the owner of a tenant's database. */
export interface Runner {
  query<Row>(sql: string, params?: unknown[], options?: { rowMode: 'array' }): Promise<Rows<Row>>
  /** Runs several statements without parameters, and returns a result for each. */
  exec(sql: string): Promise<Rows[]>
}

/** The owner's session with a tenant's database, in PGlite or on a PostgreSQL server. */
export interface Engine extends Runner {
  /** Runs statements of which one is a `COPY … FROM STDIN`. */
  copy(statements: string, lines: string): Promise<unknown>
  /** Writes to the node's log. */
  warn(message: string): void
}

/** Runs in one transaction. */
export async function asOwner<Value>(
  database: Engine,
  work: (runner: Runner) => Promise<Value>,
): Promise<Value> {
  await database.exec('BEGIN')
  try {
    const value = await work(database)
    await database.exec('COMMIT')
    return value
  } catch (error) {
    await database.exec('ROLLBACK')
    throw error
  }
}

/** The same for statements without parameters, all in one message: a message costs as much as several events.
 *  @returns the value that they select, if any. */
export async function execAsOwner(database: Engine, statements: string): Promise<unknown> {
  const results = await database.exec(statements)
  return results.flatMap(({ rows }): unknown[] => Object.values(rows[0] ?? {}))[0]
}

/** Runs in one transaction, and rolls it back. */
export async function rehearse(
  database: Engine,
  work: (runner: Runner) => Promise<void>,
): Promise<void> {
  await database.exec('BEGIN')
  try {
    await work(database)
  } finally {
    await database.exec('ROLLBACK')
  }
}

/** @param selection what follows SELECT in a query for one value. */
export async function selectValue<Value>(runner: Runner, selection: string): Promise<Value> {
  const { rows } = await runner.query<[Value]>(`SELECT ${selection}`, [], { rowMode: 'array' })
  return rows[0]?.[0] as Value
}

/** An error that PostgreSQL reported, as both PGlite and `pg` throw it. */
export const isSqlError = (
  error: unknown,
): error is Error & { code: string; hint?: string; routine?: string } =>
  error instanceof Error && 'severity' in error && 'code' in error

/** SQLSTATEs that depend on the machine or on other sessions, not on the statement. */
const localFault = /^(08|40|53|55P03|57|58|XX)/

/** Whether PostgreSQL has met a damaged page or index. @param routine the function of its source that reports the error. */
export const isCorruption = (sqlstate: string | undefined, routine: string | undefined): boolean =>
  // A statement can raise any SQLSTATE.
  (sqlstate === 'XX001' || sqlstate === 'XX002') && routine !== 'exec_stmt_raise'

/** Why statements were refused; null when they were not.
 *  @throws what is the fault of this machine, since other nodes would come to another result. */
export async function errorOf(work: Promise<unknown>): Promise<string | null> {
  try {
    await work
    return null
  } catch (error) {
    if (error instanceof CratonError) return error.message
    if (isSqlError(error) && !localFault.test(error.code)) return error.message
    throw error
  }
}

/** PostgreSQL's error with its SQLSTATE. */
export function toSqlFailure(error: Error): CratonError {
  if (error instanceof CratonError) return error
  const { code = 'XX000', hint } = isSqlError(error) ? error : {}
  const fields = { sqlstate: code, ...(hint === undefined ? {} : { hint }) }
  return new CratonError('sql_failed', error.message, fields)
}
