/** Checks a database before it is copied or compared. `PRAGMA integrity_check` would block the event loop for the whole file, and also reports
 *  mistakes that all replicas share, such as a full-text index that was never filled. */
import { setImmediate as nextTurn } from 'node:timers/promises'

import { StorageFault } from '../../machine/storage/storage.js'
import type { SqliteConnection } from '../driver/connection.js'
import { prepareOwn } from '../driver/own-statement.js'
import { quoteName } from '../driver/sql-statements.js'
import { namesIn, scanOf } from '../driver/table-scan.js'

/** So much is read between two turns of the event loop, with each row counted as at least `rowBytesMin`. */
const sliceBytes = 1024 * 1024
const rowBytesMin = 512

/** Reads every row, and compares each complete index on stored columns with its table.
 *  @param reader is in a read transaction. @throws StorageFault; what the driver throws; the reason of the signal. */
export async function verifyDatabase(reader: SqliteConnection, signal: AbortSignal): Promise<void> {
  signal.throwIfAborted()
  const steps = verifyTables(reader)
  // A connection cannot be closed in the middle of a statement.
  signal.addEventListener('abort', () => steps.return())
  let readBytes = 0
  for (const bytes of steps) {
    readBytes += Math.max(bytes, rowBytesMin)
    if (readBytes < sliceBytes) continue
    readBytes = 0
    await nextTurn()
    signal.throwIfAborted()
  }
}

/** Yields the size of each row that it has read. */
function* verifyTables(reader: SqliteConnection): Generator<number, void> {
  const names = (source: string, ...parameters: string[]): string[] =>
    namesIn(reader, source, ...parameters)
  for (const table of names("sqlite_schema WHERE type = 'table' AND rootpage > 0")) {
    const columns = names('pragma_table_info(?)', table)
    const { source: rows, keys: rowKeys } = scanOf(reader, table)
    // The cast makes SQLite read a value's overflow pages.
    const lengths = columns.map((column) => `length(CAST(${quoteName(column)} AS BLOB))`)
    for (const row of select(reader, lengths, rows))
      yield row.reduce<number>((sum, bytes) => sum + Number(bytes), 0)
    for (const index of names('pragma_index_list(?) WHERE NOT partial', table)) {
      const keys = names('pragma_index_info(?)', index)
      if (!keys.every((key) => columns.includes(key))) continue
      const values = [...new Set([...keys.map(quoteName), ...rowKeys])].map((key) => `hex(${key})`)
      const entries = `${quoteName(table)} INDEXED BY ${quoteName(index)}`
      if (entries === rows) continue
      const expected = yield* checksumOf(select(reader, values, rows))
      if (expected === (yield* checksumOf(select(reader, values, entries)))) continue
      const cause = new Error(`the index ${index} does not match the table ${table}`)
      throw new StorageFault('damaged', cause.message, cause)
    }
  }
}

function* select(
  reader: SqliteConnection,
  expressions: readonly string[],
  source: string,
): Generator<unknown[], void> {
  const columns = expressions.map((expression, at) => `${expression} AS c${at}`)
  const statement = prepareOwn(reader, `SELECT ${columns.join()} FROM ${source}`)
  for (const row of statement.iterate()) yield Object.values(row as object)
}

/** The sum of the rows' FNV-1a hashes, which does not depend on their order. */
function* checksumOf(rows: Iterable<unknown[]>): Generator<number, number> {
  let sum = 0
  for (const row of rows) {
    const text = row.join()
    let hash = 0x811c9dc5
    for (let at = 0; at < text.length; at++)
      hash = Math.imul(hash ^ text.charCodeAt(at), 0x01000193)
    sum = (sum + hash) | 0
    yield text.length
  }
  return sum
}
