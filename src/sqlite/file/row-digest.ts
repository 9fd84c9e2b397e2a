import { setImmediate as nextTurn } from 'node:timers/promises'

import type { Rules } from '../../machine/storage/rules.js'
import type { SqliteConnection } from '../driver/connection.js'
import { prepareOwn } from '../driver/own-statement.js'
import { quoteName } from '../driver/sql-statements.js'
import { namesIn, scanOf } from '../driver/table-scan.js'

/** So much text is read between two turns of the event loop. */
const sliceLength = 64 * 1024

/** SQLite's limit for a table, and for a result. */
const columnsMax = 2000

const comparedTables = `pragma_table_list
  WHERE schema = 'main' AND type = 'table' AND name NOT GLOB '_clustor*'
    AND (name NOT GLOB 'sqlite_*' OR name = 'sqlite_sequence')
  ORDER BY name`

/** The user's schema and rows as text. Equal databases may differ in their pages, and in the shadow tables of a virtual table.
 *  @param reader is in a read transaction. */
export async function* rowChunks(
  reader: SqliteConnection,
  signal: AbortSignal,
  rules: Rules,
): AsyncGenerator<Uint8Array, void> {
  // The reader may have been closed while its caller waited.
  signal.throwIfAborted()
  let slice = ''
  const lines = linesOf(reader, rules)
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

function* linesOf(reader: SqliteConnection, rules: Rules): Generator<string, void> {
  const select = rules.digestsExactValues ? exactRow : quotedRow
  for (const table of namesIn(reader, comparedTables)) {
    const names = namesIn(reader, 'pragma_table_info(?) ORDER BY cid', table)
    yield `${table} ${names.join()}`
    // A vacuum renumbers the rows of sqlite_sequence, and a replica without free space skips it.
    const hasRowIds =
      rules.digestsRowIds && table !== 'sqlite_sequence' && names.length < columnsMax
    const { source, keys } = hasRowIds
      ? scanOf(reader, table)
      : { source: `${quoteName(table)} NOT INDEXED`, keys: [] }
    const columns = [...new Set([...keys, ...names.map(quoteName)])]
    const statement = prepareOwn(reader, `SELECT ${select(columns)} FROM ${source}`)
    for (const row of statement.iterate()) yield Object.values(row as object).join()
  }
}

/** The first format. SQLite's text for a REAL differs between its versions. */
const quotedRow = (columns: string[]): string =>
  `concat_ws(',', ${columns.map((column) => `quote(${column})`).join(', ')}) AS value`

/** A REAL is left to JavaScript, whose text for it is exact. Any other value is the first letter of its type, and its bytes. */
const exactRow = (columns: string[]): string =>
  columns
    .map(
      (column, at) =>
        `iif(typeof(${column}) = 'real', ${column}, substr(typeof(${column}), 1, 1) || hex(${column})) AS c${at}`,
    )
    .join(', ')
