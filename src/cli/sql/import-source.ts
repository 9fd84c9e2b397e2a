import { isUtf8 } from 'node:buffer'
import { statSync } from 'node:fs'

import { ClustorError, messageOf } from '../../base/errors.js'
import type { SqliteConnection } from '../../machine/sqlite/database-types.js'
import { assertAllowed } from '../../machine/sqlite/sql-rules.js'
import { quoteName, statementsOf } from '../../machine/sqlite/sql-statements.js'
import { newestRules } from '../../machine/storage/rules.js'
import { assertIntact, loadDriver, prepareExact } from './sqlite-file.js'

interface SchemaObject {
  readonly name: string
  /** `table`, `virtual`, `index`, `view` or `trigger`. */
  readonly type: string
  readonly sql: string
  readonly hasRowid: number
}

/** One run of a statement. */
export interface SourceStatement {
  readonly sql: string
  readonly parameters: readonly unknown[]
  /** Set if it inserts a row of the file. */
  readonly table?: string
}

const schemaQuery = `
  SELECT object.name, iif(object.type = 'table', list.type, object.type) AS type, sql, NOT list.wr AS hasRowid
  FROM sqlite_schema AS object JOIN pragma_table_list AS list ON list.name = tbl_name COLLATE NOCASE AND list.schema = 'main'
  WHERE sql IS NOT NULL AND list.type <> 'shadow' AND tbl_name NOT GLOB 'sqlite_*'
    AND tbl_name NOT IN ('_clustor_header', '_clustor_records')
  ORDER BY object.rowid`

/** A checked SQLite file, as the statements that build it again. It shows one moment, also while a program writes to the file. */
export class ImportSource implements Disposable {
  readonly rowCount: number
  /** Of the migrations that Drizzle has applied to it. */
  readonly drizzleHashes: readonly unknown[]
  readonly #connection: SqliteConnection
  readonly #schema: readonly SchemaObject[]

  /** @throws ERR_INVALID_ARGUMENT for a file that cannot be imported whole. */
  static open(file: string): ImportSource {
    const { Database, readOnly } = loadDriver()
    let connection: SqliteConnection | undefined
    try {
      const found = statSync(file)
      if (!found.isFile() || found.size === 0) throw new Error('it is empty, or not a regular file')
      connection = new Database(file, readOnly)
      return new ImportSource(connection)
    } catch (cause) {
      connection?.close()
      const message = `cannot import ${file}: ${messageOf(cause)}. Nothing was changed; correct the file, or give another SQLite database`
      throw new ClustorError('ERR_INVALID_ARGUMENT', message, { cause, fields: { path: file } })
    }
  }

  private constructor(connection: SqliteConnection) {
    this.#connection = connection
    connection.exec('BEGIN')
    assertIntact(connection)
    const orphan = connection.prepare('PRAGMA foreign_key_check').get() as
      { table: string; parent: string } | undefined
    if (orphan !== undefined) {
      throw new Error(
        `a row of ${orphan.table} refers to a missing row of ${orphan.parent}, as PRAGMA foreign_key_check shows`,
      )
    }
    this.#schema = connection.prepare(schemaQuery).all() as SchemaObject[]
    for (const object of this.#schema) assertImportable(object)
    for (const index of this.#schema.filter(hasExternalContent)) this.#assertHidesNoTable(index)
    this.rowCount = this.#schema
      .filter(hasOwnRows)
      .reduce(
        (sum, { name }) => sum + Number(this.#column(`SELECT count(*) FROM ${quoteName(name)}`)[0]),
        0,
      )
    const hasJournal = this.#schema.some(({ name }) => name === '__drizzle_migrations')
    this.drizzleHashes = hasJournal ? this.#column('SELECT hash FROM __drizzle_migrations') : []
  }

  /** Indexes grow with their rows, so that no single statement takes long. Triggers come last, so that they do not fire. */
  *statements(): Generator<SourceStatement, void> {
    const create = (type: string): SourceStatement[] =>
      this.#schema.filter((each) => each.type === type).map(({ sql }) => ({ sql, parameters: [] }))
    yield* ['table', 'view', 'virtual', 'index'].flatMap(create)
    for (const index of this.#schema.filter(isFts5)) yield* this.#settings(index)
    for (const table of this.#schema.filter(hasOwnRows)) yield* this.#rows(table)
    for (const { name } of this.#schema.filter(hasExternalContent)) {
      yield {
        sql: `INSERT INTO ${quoteName(name)} (${quoteName(name)}) VALUES ('rebuild')`,
        parameters: [],
      }
    }
    const hasSequences =
      this.#column("SELECT 1 FROM sqlite_schema WHERE name = 'sqlite_sequence'").length > 0
    const sequences = hasSequences
      ? prepareExact(this.#connection, 'SELECT name, seq FROM sqlite_sequence').all()
      : []
    for (const [name, last] of sequences as unknown[][]) {
      yield { sql: 'DELETE FROM sqlite_sequence WHERE name = ?', parameters: [name] }
      yield { sql: 'INSERT INTO sqlite_sequence VALUES (?, ?)', parameters: [name, last] }
    }
    yield* create('trigger')
  }

  [Symbol.dispose](): void {
    this.#connection.close()
  }

  /** SQLite takes a table with this name for a part of the index, although such an index has no content of its own. */
  #assertHidesNoTable({ name }: SchemaObject): void {
    const table = `${name}_content`
    const find = this.#connection.prepare(
      "SELECT 1 FROM pragma_table_list(?) WHERE type = 'shadow'",
    )
    if (find.get(table) === undefined) return
    throw new Error(
      `the name of the table ${table} is reserved by the full-text index ${name}; rename one of them`,
    )
  }

  /** Those of a full-text index, such as its ranking function. */
  *#settings({ name }: SchemaObject): Generator<SourceStatement, void> {
    const select = `SELECT k, v FROM ${quoteName(`${name}_config`)} WHERE k <> 'version'`
    const sql = `INSERT INTO ${quoteName(name)} (${quoteName(name)}, rank) VALUES (?, ?)`
    for (const parameters of prepareExact(this.#connection, select).all() as unknown[][])
      yield { sql, parameters }
  }

  *#rows(table: SchemaObject): Generator<SourceStatement, void> {
    const columns = this.#storedColumns(table).map(quoteName)
    const into = `INSERT INTO ${quoteName(table.name)} (${columns.join(', ')})`
    // A driver would cut or replace the bytes of a text that is not valid UTF-8.
    const isHex = this.#column('PRAGMA encoding')[0] === 'UTF-8'
    const read = columns.map((name) =>
      isHex ? `iif(typeof(${name}) = 'text', hex(${name}), ${name})` : name,
    )
    const select = prepareExact(
      this.#connection,
      `SELECT ${read.join(', ')} FROM ${quoteName(table.name)}`,
    )
    for (const row of select.iterate() as Iterable<unknown[]>) {
      const parameters = row.map((value) =>
        isHex && typeof value === 'string' ? decodeText(value) : value,
      )
      const places = row.map((value, at) =>
        typeof value === typeof parameters[at] ? '?' : 'CAST(? AS TEXT)',
      )
      yield { sql: `${into} VALUES (${places.join(', ')})`, parameters, table: table.name }
    }
  }

  /** With the rowid, since a full-text index or the program may refer to it. */
  #storedColumns({ name, hasRowid, sql }: SchemaObject): string[] {
    const all = this.#connection.prepare('SELECT * FROM pragma_table_xinfo(?)').all(name) as {
      name: string
      hidden: number
    }[]
    const language = /\bUSING\s+fts4\b[^]*\blanguageid\s*=/i.test(sql) ? all.at(-1) : undefined
    const stored = all
      .filter((column) => column.hidden === 0 || column === language)
      .map((column) => column.name)
    const alias = ['rowid', '_rowid_', 'oid'].find((each) =>
      all.every((column) => column.name.toLowerCase() !== each),
    )
    return hasRowid === 1 && alias !== undefined ? [alias, ...stored] : stored
  }

  #column(sql: string): unknown[] {
    return (prepareExact(this.#connection, sql).all() as unknown[][]).map(([value]) => value)
  }
}

function decodeText(hex: string): string | Buffer {
  const bytes = Buffer.from(hex, 'hex')
  return isUtf8(bytes) && !bytes.includes(0) ? bytes.toString() : bytes
}

const isFts5 = ({ type, sql }: SchemaObject): boolean =>
  type === 'virtual' && /\bUSING\s+fts5\b/i.test(sql)

const hasExternalContent = ({ type, sql }: SchemaObject): boolean =>
  type === 'virtual' && /\bUSING\s+fts[45]\b[^]*\bcontent\s*=/i.test(sql)

const hasOwnRows = (object: SchemaObject): boolean =>
  object.type === 'table' ||
  (object.type === 'virtual' &&
    !hasExternalContent(object) &&
    !/\bUSING\s+fts(5vocab|4aux|3tokenize)\b/i.test(object.sql))

function assertImportable(object: SchemaObject): void {
  if (hasExternalContent(object) && /\bcontent\s*=\s*(''|"")/i.test(object.sql)) {
    throw new Error(
      `${object.name} is a contentless full-text index, whose text cannot be read; drop it, and fill it again afterwards`,
    )
  }
  try {
    for (const statement of statementsOf(object.sql, newestRules)) assertAllowed(statement)
  } catch (cause) {
    throw new Error(`in the definition of ${object.name}, ${messageOf(cause)}`, { cause })
  }
}
