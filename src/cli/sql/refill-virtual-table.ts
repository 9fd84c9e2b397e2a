/** Fills a virtual table through its own interface, for a partition whose rules do not let an import write shadow tables. */
import { ClustorError } from '../../base/errors.js'
import type { SqliteConnection } from '../../sqlite/driver/connection.js'
import { quoteName, unquoteName } from '../../sqlite/driver/sql-statements.js'
import { hasExternalContent, hasOwnRows } from './file-schema.js'
import type { SchemaObject } from './file-schema.js'
import { hasTable, isReadable, prepareExact, rowCountOf } from './sqlite-file.js'
import { rowsOf } from './table-rows.js'
import type { SourceStatement } from './table-rows.js'

/** @throws ERR_GATE_CLOSED if the result would differ from the file. */
export function* refillVirtualTable(
  connection: SqliteConnection,
  table: SchemaObject,
): Generator<SourceStatement, void> {
  const name = quoteName(table.name)
  if (!isReadable(connection, table.name)) throw gateClosedError(table, 'needs an extension')
  if (/\bUSING\s+fts5\b/i.test(table.sql)) {
    const settings = `SELECT k, v FROM ${quoteName(`${table.name}_config`)} WHERE k <> 'version'`
    for (const parameters of prepareExact(connection, settings).all() as unknown[][])
      yield { sql: `INSERT INTO ${name} (${name}, rank) VALUES (?, ?)`, parameters }
  }
  if (hasExternalContent(table)) {
    if (!coversContent(connection, table))
      throw gateClosedError(table, 'is a full-text index that cannot be rebuilt from a table')
    yield { sql: `INSERT INTO ${name} (${name}) VALUES ('rebuild')`, parameters: [] }
  } else if (hasOwnRows(table)) {
    yield* rowsOf(connection, table)
  }
}

function coversContent(connection: SqliteConnection, { name, sql }: SchemaObject): boolean {
  const content = unquoteName(/\bcontent\s*=\s*([^,)]*)/i.exec(sql)?.[1]?.trim() ?? '')
  const sizes = `${name}_docsize`
  if (content === '') return false
  return (
    !hasTable(connection, sizes) || rowCountOf(connection, sizes) === rowCountOf(connection, name)
  )
}

const gateClosedError = ({ name }: SchemaObject, reason: string): ClustorError =>
  new ClustorError(
    'ERR_GATE_CLOSED',
    `${name} ${reason}, so importing it needs the gate exact-replays; upgrade every node, and run clustor upgrade finalize`,
  )
