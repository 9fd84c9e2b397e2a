/** The rows of a table, as the statements that insert them exactly. */
import { isUtf8 } from 'node:buffer'

import { isBytes } from '../../base/values.js'
import type { SqliteConnection } from '../../sqlite/driver/connection.js'
import { quoteName } from '../../sqlite/driver/sql-statements.js'
import type { SchemaObject } from './file-schema.js'
import { columnOf, prepareExact } from './sqlite-file.js'

/** One run of a statement. */
export interface SourceStatement {
  readonly sql: string
  readonly parameters: readonly unknown[]
  /** Set if the statement inserts a row of the file. */
  readonly table?: string
}

/** sqlite-vec keeps a thousand vectors in one blob, which no log entry can hold. A shadow table's blobs are sent in such parts. */
const blobPartBytes = 512 * 1024

export function* rowsOf(
  connection: SqliteConnection,
  table: SchemaObject,
): Generator<SourceStatement, void> {
  const { rowid, columns } = storedColumns(connection, table)
  const target = quoteName(table.name)
  const isShadow = table.type === 'shadow'
  // A virtual table writes its first shadow rows when it is created.
  const into = `${isShadow ? 'REPLACE' : 'INSERT'} INTO ${target} (${columns.join(', ')})`
  const isSplit = (value: unknown): value is Uint8Array =>
    isShadow && rowid !== undefined && isBytes(value) && value.length > blobPartBytes
  // A driver would cut or replace the bytes of a text that is not valid UTF-8.
  const isHex = columnOf(connection, 'PRAGMA encoding')[0] === 'UTF-8'
  const read = columns.map((name) =>
    isHex ? `iif(typeof(${name}) = 'text', hex(${name}), ${name})` : name,
  )
  const select = prepareExact(connection, `SELECT ${read.join(', ')} FROM ${target}`)
  for (const row of select.iterate() as Iterable<unknown[]>) {
    const parameters = row.map((value) => {
      if (isSplit(value)) return value.subarray(0, blobPartBytes)
      return isHex && typeof value === 'string' ? decodeText(value) : value
    })
    const places = row.map((value, at) =>
      typeof value === typeof parameters[at] ? '?' : 'CAST(? AS TEXT)',
    )
    yield { sql: `${into} VALUES (${places.join(', ')})`, parameters, table: table.name }
    for (const [at, column] of columns.entries()) {
      const value = row[at]
      if (!isSplit(value)) continue
      const sql = `UPDATE ${target} SET ${column} = CAST(${column} || ? AS BLOB) WHERE ${String(rowid)} = ?`
      for (let start = blobPartBytes; start < value.length; start += blobPartBytes)
        yield { sql, parameters: [value.subarray(start, start + blobPartBytes), row[0]] }
    }
  }
}

/** The quoted columns. The rowid is the first of them, since a full-text index or the program may refer to it. */
function storedColumns(
  connection: SqliteConnection,
  { name, hasRowid, sql }: SchemaObject,
): { rowid: string | undefined; columns: string[] } {
  const all = connection.prepare('SELECT * FROM pragma_table_xinfo(?)').all(name) as {
    name: string
    hidden: number
  }[]
  const language = /\bUSING\s+fts4\b[^]*\blanguageid\s*=/i.test(sql) ? all.at(-1) : undefined
  const stored = all
    .filter((column) => column.hidden === 0 || column === language)
    .map((column) => column.name)
  const rowid = ['rowid', '_rowid_', 'oid'].find(
    (alias) => hasRowid === 1 && all.every((column) => column.name.toLowerCase() !== alias),
  )
  return { rowid, columns: (rowid === undefined ? stored : [rowid, ...stored]).map(quoteName) }
}

function decodeText(hex: string): string | Buffer {
  const bytes = Buffer.from(hex, 'hex')
  return isUtf8(bytes) && !bytes.includes(0) ? bytes.toString() : bytes
}
