/** Reads the schema of a file, and checks that a partition can have it. */
import { messageOf } from '../../base/errors.js'
import type { SqliteConnection } from '../../sqlite/driver/connection.js'
import { assertAllowed } from '../../sqlite/guard/sql-rules.js'
import { statementsOf } from '../../sqlite/driver/sql-statements.js'
import type { Statement } from '../../sqlite/driver/sql-statements.js'
import { newestRules } from '../../machine/storage/rules.js'
import { reservedTables } from './file-history.js'
import { hasTable, isReadable } from './sqlite-file.js'

export interface SchemaObject {
  readonly name: string
  /** A shadow table holds the data of a virtual table. */
  readonly type: 'table' | 'virtual' | 'shadow' | 'index' | 'view' | 'trigger'
  /** The table of an index or a trigger, and otherwise the same as `name`. */
  readonly tableName: string
  readonly sql: string
  readonly hasRowid: number
}

const schemaQuery = `
  SELECT object.name, iif(object.type = 'table', list.type, object.type) AS type, tbl_name AS tableName, sql, NOT list.wr AS hasRowid
  FROM sqlite_schema AS object JOIN pragma_table_list AS list ON list.name = tbl_name COLLATE NOCASE AND list.schema = 'main'
  WHERE sql IS NOT NULL AND tbl_name NOT GLOB 'sqlite_*'
  ORDER BY object.rowid`
const dateFunction = /^(DATE|TIME|DATETIME|JULIANDAY|UNIXEPOCH|STRFTIME)$/

/** @throws an Error that names the object which cannot be imported. */
export function readSchema(connection: SqliteConnection): SchemaObject[] {
  const schema = (connection.prepare(schemaQuery).all() as SchemaObject[]).filter(
    ({ tableName }) => !reservedTables.includes(tableName),
  )
  for (const { name, sql } of schema) {
    const tokens = [...statementsOf(sql, newestRules)].flatMap((statement) => statement.tokens)
    const reserved = tokens.find(({ word }) => /^"?_CLUSTOR/.test(word))
    if (reserved === undefined) continue
    throw new Error(
      `the definition of ${name} uses ${reserved.text}, and names that begin with _clustor are the engine's`,
    )
  }
  for (const index of schema.filter(hasExternalContent)) assertHidesNoTable(index, schema)
  // Without its extension, only their names show the shadow tables of a virtual table. An ordinary table is copied correctly as one too.
  const prefixes = schema
    .filter(({ type, name }) => type === 'virtual' && !isReadable(connection, name))
    .map(({ name }) => `${name}_`)
  return schema.map((each) =>
    each.type === 'table' && prefixes.some((prefix) => each.name.startsWith(prefix))
      ? { ...each, type: 'shadow' }
      : each,
  )
}

/** @throws an Error that names the object which a log of statements cannot replicate. */
export function assertRepeatable(
  connection: SqliteConnection,
  schema: readonly SchemaObject[],
): void {
  // An export comes from a partition, which has worked with its schema.
  const isExport = reservedTables.some((table) => hasTable(connection, table))
  for (const object of schema) {
    try {
      for (const statement of statementsOf(object.sql, newestRules)) {
        assertAllowed(statement, newestRules)
        if (object.type !== 'view' && !isExport) assertNoTimeZone(statement)
      }
    } catch (cause) {
      throw new Error(`in the definition of ${object.name}, ${messageOf(cause)}`, { cause })
    }
  }
}

/** Whether the object is a full-text index that does not store its text. */
export const hasExternalContent = ({ type, sql }: SchemaObject): boolean =>
  type === 'virtual' && /\bUSING\s+fts[45]\b[^]*\bcontent\s*=/i.test(sql)

/** Whether a virtual table stores rows, rather than showing those of another table. */
export const hasOwnRows = (table: SchemaObject): boolean =>
  !hasExternalContent(table) && !/\bUSING\s+fts(5vocab|4aux|3tokenize)\b/i.test(table.sql)

/** SQLite takes a table with this name for a part of the index, although such an index has no content of its own. */
function assertHidesNoTable({ name, sql }: SchemaObject, schema: readonly SchemaObject[]): void {
  const table = `${name}_content`
  if (/contentless_unindexed/i.test(sql) || !schema.some((each) => each.name === table)) return
  throw new Error(
    `the name of the table ${table} is reserved by the full-text index ${name}; rename one of them`,
  )
}

/** Every write that evaluates such a default or trigger would be rejected. */
function assertNoTimeZone({ text, tokens }: Statement): void {
  /** The word before each open parenthesis. */
  const callers: string[] = []
  let previous = { word: '', end: 0 }
  for (const token of tokens) {
    // A closing parenthesis is not a token.
    for (const sign of text.slice(previous.end, token.offset)) if (sign === ')') callers.pop()
    if (token.word === '(') callers.push(previous.word)
    if (/^['"](localtime|utc)['"]$/i.test(token.text) && dateFunction.test(callers.at(-1) ?? ''))
      throw new Error(
        `the modifier ${token.text} depends on the time zone, which differs between replicas; store times in UTC`,
      )
    previous = { word: token.word, end: token.offset + token.text.length }
  }
}
