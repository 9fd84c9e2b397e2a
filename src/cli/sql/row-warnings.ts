/** Finds the rows of a file that are imported as they are, but may surprise its application afterwards. */
import { messageOf } from '../../base/errors.js'
import type { SqliteConnection } from '../../sqlite/driver/connection.js'
import { quoteName } from '../../sqlite/driver/sql-statements.js'
import { columnOf, hasTable } from './sqlite-file.js'

const orphanCounts = 'SELECT parent, count(*) AS count FROM pragma_foreign_key_check(?) GROUP BY 1'
const dateColumns = "SELECT name FROM pragma_table_info(?) WHERE type = 'DATETIME'"

export function rowWarningsOf(connection: SqliteConnection, tables: readonly string[]): string[] {
  const warnings = tables.flatMap((table) => foreignKeyWarningsOf(connection, table))
  const dated = hasTable(connection, '_prisma_migrations')
    ? tables.find((table) => table !== '_prisma_migrations' && hasIntegerDates(connection, table))
    : undefined
  if (dated !== undefined) {
    warnings.push(
      `the table ${dated} has dates as integers; give Prisma's adapter timestampFormat: 'unixepoch-ms', or it compares them wrongly`,
    )
  }
  return warnings
}

function foreignKeyWarningsOf(connection: SqliteConnection, table: string): string[] {
  try {
    const rows = connection.prepare(orphanCounts).all(table) as { parent: string; count: number }[]
    return rows.map(
      ({ parent, count }) =>
        `rows of ${table} that refer to a missing row of ${parent}: ${count}. They are imported, but foreign keys are on by default, so a write or a migration that checks them fails; PRAGMA foreign_key_check lists them`,
    )
  } catch (error) {
    return [
      `the foreign keys of ${table} could not be checked (${messageOf(error)}); if writes fail in the same way, correct the key, or send PRAGMA foreign_keys=OFF`,
    ]
  }
}

function hasIntegerDates(connection: SqliteConnection, table: string): boolean {
  return columnOf(connection, dateColumns, table).some((column) => {
    const sql = `SELECT 1 FROM ${quoteName(table)} WHERE typeof(${quoteName(String(column))}) = 'integer' LIMIT 1`
    return columnOf(connection, sql).length > 0
  })
}
