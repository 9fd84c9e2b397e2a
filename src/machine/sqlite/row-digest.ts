import { setImmediate as nextTurn } from 'node:timers/promises'

import type { SqliteConnection } from './database-types.js'

/** So much text is read between two turns of the event loop. */
const sliceLength = 64 * 1024

/** The user's schema and rows as text. Equal databases may differ in their pages, and in the shadow tables of a virtual table.
 *  @param reader is in a read transaction. */
export async function* rowChunks(
  reader: SqliteConnection,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array, void> {
  let slice = ''
  const lines = linesOf(reader)
  // A connection cannot be closed in the middle of a statement.
  signal.addEventListener('abort', () => lines.return())
  for (const line of lines) {
    slice += `${line}\n`
    if (slice.length < sliceLength) continue
    yield Buffer.from(slice)
    slice = ''
    await nextTurn()
    signal.throwIfAborted()
  }
  yield Buffer.from(slice)
}

function* linesOf(reader: SqliteConnection): Generator<string, void> {
  const column = (sql: string, ...parameters: unknown[]): string[] =>
    reader
      .prepare(sql)
      .all(...parameters)
      .map((row) => (row as { value: string }).value)
  const tables = column(`
    SELECT name AS value FROM pragma_table_list
    WHERE schema = 'main' AND type = 'table' AND name NOT GLOB '_clustor*'
      AND (name NOT GLOB 'sqlite_*' OR name = 'sqlite_sequence')
    ORDER BY name`)
  for (const table of tables) {
    const names = column('SELECT name AS value FROM pragma_table_info(?) ORDER BY cid', table)
    const values = names.map((name) => `quote(${quoted(name)})`).join(', ')
    yield `${table} ${names.join()}`
    // Without an index, rows come in the order of their primary key.
    const sql = `SELECT concat_ws(',', ${values}) AS value FROM ${quoted(table)} NOT INDEXED`
    for (const row of reader.prepare(sql).iterate()) yield (row as { value: string }).value
  }
}

const quoted = (name: string): string => `"${name.replaceAll('"', '""')}"`
