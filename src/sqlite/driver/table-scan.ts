import type { SqliteConnection } from './connection.js'
import { prepareOwn } from './own-statement.js'
import { quoteName } from './sql-statements.js'

/** How to read a table's own rows, in the order of their keys. */
export interface TableScan {
  /** The text after FROM. */
  readonly source: string
  /** The expressions that identify a row. Empty if ordinary columns hide all names of the row id. */
  readonly keys: readonly string[]
}

export function scanOf(reader: SqliteConnection, table: string): TableScan {
  const names = (source: string): string[] => namesIn(reader, source, table)
  if (names("pragma_table_list(?) WHERE wr AND schema = 'main'").length > 0) {
    // SQLite ignores NOT INDEXED on a table WITHOUT ROWID.
    const [index = ''] = names("pragma_index_list(?) WHERE origin = 'pk'")
    const keys = names('pragma_table_info(?) WHERE pk').map(quoteName)
    return { source: `${quoteName(table)} INDEXED BY ${quoteName(index)}`, keys }
  }
  const columns = names('pragma_table_xinfo(?)').map((name) => name.toLowerCase())
  const keys = ['rowid', '_rowid_', 'oid'].filter((name) => !columns.includes(name)).slice(0, 1)
  return { source: `${quoteName(table)} NOT INDEXED`, keys }
}

/** Reads the column `name` of a schema table or a pragma. */
export function namesIn(
  reader: SqliteConnection,
  source: string,
  ...parameters: string[]
): string[] {
  const rows = prepareOwn(reader, `SELECT name FROM ${source}`).all(...parameters)
  return rows.map((row) => (row as { name: string }).name)
}
