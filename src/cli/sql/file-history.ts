/** The histories of migrations that a SQLite file holds. */
import { isBytes } from '../../base/values.js'
import type { ImportHistories } from '../../database/tasks/sql-operation.js'
import { conventions, drizzleTable } from '../../database/migrations/conventions.js'
import type { HistoryRow } from '../../database/migrations/conventions.js'
import { exportedHistoryTable } from '../../database/migrations/import-history.js'
import type { SqliteConnection } from '../../sqlite/driver/connection.js'
import { columnOf, hasTable, prepareExact } from './sqlite-file.js'

const engineTables = ['header', 'records', 'keys', 'events', 'timers'].map(
  (name) => `_clustor_${name}`,
)
/** The tables of an export or of a replica's `state.db` that are not the user's. */
export const reservedTables = [...engineTables, exportedHistoryTable]

const engineHistory = `
  SELECT CAST(key AS TEXT) AS name, CAST(value AS TEXT) AS checksum FROM _clustor_records WHERE kind = 'migrations' ORDER BY id`
/** Longer values are logs or SQL, which identify nothing. */
const valueLengthMax = 300

/** Replaces the engine's tables with the history of migrations, if there is one. */
export function keepOnlyHistory(connection: SqliteConnection): void {
  if (connection.prepare(engineHistory).get() !== undefined)
    connection.exec(`CREATE TABLE ${exportedHistoryTable} AS ${engineHistory}`)
  for (const table of engineTables) connection.exec(`DROP TABLE IF EXISTS ${table}`)
}

export function readHistories(connection: SqliteConnection): ImportHistories {
  const histories = [
    exportedHistoryTable,
    ...conventions.flatMap(({ history }) => history?.table ?? []),
  ]
    .filter((table) => hasTable(connection, table))
    .map((table) => ({ table, rows: readRows(connection, table) }))
  if (hasTable(connection, '_clustor_records')) {
    const rows = connection
      .prepare(engineHistory)
      .all()
      .map((row) => ({ ...(row as HistoryRow) }))
    histories.push({ table: exportedHistoryTable, rows })
  }
  if (histories.some(({ table }) => table === exportedHistoryTable)) return histories
  return histories.flatMap((each): ImportHistories =>
    each.table === drizzleTable ? each.rows.map(({ hash }) => String(hash)) : [each],
  )
}

function readRows(connection: SqliteConnection, table: string): HistoryRow[] {
  const names = columnOf(connection, 'SELECT name FROM pragma_table_info(?)', table) as string[]
  const rows = prepareExact(connection, `SELECT * FROM ${table}`).all() as unknown[][]
  return rows.map((row) => Object.fromEntries(names.map((name, at) => [name, textOf(row[at])])))
}

function textOf(value: unknown): string | null {
  const text = isBytes(value) ? Buffer.from(value).toString('hex') : String(value)
  return value === null ? null : text.slice(0, valueLengthMax)
}
