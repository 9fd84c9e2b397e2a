import type { SqliteConnection } from './connection.js'
import { prepareOwn } from './own-statement.js'

/** The lowest default of any SQLite version. A limit below it is the user's. */
export const defaultPageCountMax = 1_073_741_823

export const numericPragma = (connection: SqliteConnection, name: string): number =>
  Number((prepareOwn(connection, `PRAGMA ${name}`).get() as Record<string, unknown>)[name])

/** The engine enforces `max_page_count` itself, because that must stop neither a replay nor a migration.
 *  @returns the user's limit in bytes. */
export function liftSizeLimit(connection: SqliteConnection): number {
  const pageCountMax = numericPragma(connection, 'max_page_count')
  if (pageCountMax >= defaultPageCountMax) return Infinity
  connection.exec(`PRAGMA max_page_count = ${defaultPageCountMax}`)
  return pageCountMax * numericPragma(connection, 'page_size')
}
