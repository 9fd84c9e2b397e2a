/** A SQLite file on the machine that runs the command. */
import { createRequire } from 'node:module'
import path from 'node:path'

import { ClustorError, messageOf } from '../../base/errors.js'
import { CompiledStatement } from '../../sqlite/driver/compiled-statement.js'
import type { DriverStatement } from '../../sqlite/driver/compiled-statement.js'
import type { SqliteConnection } from '../../sqlite/driver/connection.js'
import { quoteName } from '../../sqlite/driver/sql-statements.js'

export type Driver = new (path: string, options?: object) => SqliteConnection

/** The project's better-sqlite3, or else `node:sqlite`. @throws ERR_INVALID_ARGUMENT */
export function loadDriver(): { readonly Database: Driver; readonly readOnly: object } {
  for (const origin of [path.resolve('package.json'), import.meta.url]) {
    try {
      const Database = createRequire(origin)('better-sqlite3') as Driver
      // It loads its addon with its first database.
      new Database(':memory:').close()
      return { Database, readOnly: { readonly: true } }
    } catch {
      // The next one may be there.
    }
  }
  const builtIn = process.getBuiltinModule('node:sqlite') as { DatabaseSync: Driver } | undefined
  if (builtIn !== undefined) return { Database: builtIn.DatabaseSync, readOnly: { readOnly: true } }
  const message =
    'this command needs a SQLite driver; run it with Node.js 26, or in a project that has better-sqlite3'
  throw new ClustorError('ERR_INVALID_ARGUMENT', message)
}

/** Its rows are arrays, and its integers BigInts. */
export const prepareExact = (connection: SqliteConnection, sql: string): DriverStatement =>
  new CompiledStatement(connection, sql, { parsed: [], control: null }).unshared({
    shape: 'raw',
    bigInts: true,
  })

/** The first column of each row. */
export const columnOf = (
  connection: SqliteConnection,
  sql: string,
  ...parameters: unknown[]
): unknown[] =>
  (prepareExact(connection, sql).all(...parameters) as unknown[][]).map(([value]) => value)

export const hasTable = (connection: SqliteConnection, name: string): boolean =>
  columnOf(connection, "SELECT 1 FROM sqlite_schema WHERE type = 'table' AND name = ?", name)
    .length > 0

export const rowCountOf = (connection: SqliteConnection, table: string): number =>
  Number(columnOf(connection, `SELECT count(*) FROM ${quoteName(table)}`)[0])

/** False for a virtual table that needs an extension. */
export const isReadable = (connection: SqliteConnection, table: string): boolean =>
  runsWithoutUserCode(() => connection.prepare(`SELECT * FROM ${quoteName(table)}`))

/** This process lacks the functions that the user's `connect` registers. SQLite copies an index or a generated column without
 *  calling them, but their names must exist. Declaring a name that is no function's does no harm.
 *  @param target gets the functions that the schema of `connection` names. */
export function declareUnknownFunctions(connection: SqliteConnection, target = connection): void {
  declareFunctionsOf(columnOf(connection, 'SELECT sql FROM sqlite_schema'), target)
}

/** The same for the texts of a schema. */
export function declareFunctionsOf(
  definitions: readonly unknown[],
  target: SqliteConnection,
): void {
  const known = new Set(columnOf(target, 'SELECT lower(name) FROM pragma_function_list'))
  const schema = definitions.join().replace(/[A-Z]+/g, (letters) => letters.toLowerCase())
  const calls = schema.matchAll(/[\w$\u0080-\uffff]{1,80}(?=["`\]]?\s*\()|\bregexp\b/g)
  for (const name of new Set(Array.from(calls, ([called]) => called))) {
    if (known.has(name)) continue
    target.function(name, { deterministic: true, varargs: true }, () => {
      throw new Error(`no such function: ${name}`)
    })
  }
}

/** A table that needs the user's functions or extensions is checked as far as that is possible without them.
 *  @throws an Error with the first damage that SQLite finds. */
export function assertIntact(connection: SqliteConnection): void {
  const check = (pragma: string): boolean =>
    runsWithoutUserCode(() => {
      const finding = firstFinding(connection, pragma)
      if (finding !== 'ok') throw new Error(`it is damaged (${finding.replace(/\s+/g, ' ')})`)
    })
  if (check('integrity_check(1)')) return
  for (const name of columnOf(connection, "SELECT name FROM sqlite_schema WHERE type = 'table'")) {
    const table = quoteName(String(name))
    if (!check(`integrity_check(${table})`)) check(`quick_check(${table})`)
  }
}

/** Plain SQLite cannot evaluate a CHECK constraint that reads the clock. */
function firstFinding(connection: SqliteConnection, pragma: string): string {
  const run = (): string => (prepareExact(connection, `PRAGMA ${pragma}`).get() as [string])[0]
  try {
    return run()
  } catch (error) {
    if (!/^non-deterministic use of .* in a CHECK/.test(messageOf(error))) throw error
    connection.exec('PRAGMA ignore_check_constraints = ON')
    return run()
  }
}

function runsWithoutUserCode(run: () => unknown): boolean {
  try {
    run()
    return true
  } catch (error) {
    if (
      /no such (function|module|tokenizer|collation)|unknown (function|tokenizer)/.test(
        messageOf(error),
      )
    )
      return false
    throw error
  }
}
