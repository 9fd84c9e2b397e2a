import { statSync } from 'node:fs'

import { ClustorError, messageOf } from '../../base/errors.js'
import type { ImportHistories } from '../../database/tasks/sql-operation.js'
import type { SqliteConnection } from '../../sqlite/driver/connection.js'
import { readHistories } from './file-history.js'
import { assertRepeatable, hasExternalContent, hasOwnRows, readSchema } from './file-schema.js'
import type { SchemaObject } from './file-schema.js'
import { refillVirtualTable } from './refill-virtual-table.js'
import { rowWarningsOf } from './row-warnings.js'
import {
  assertIntact,
  columnOf,
  declareUnknownFunctions,
  hasTable,
  isReadable,
  loadDriver,
  prepareExact,
  rowCountOf,
} from './sqlite-file.js'
import { standardSchemaOf } from './standard-schema.js'
import { rowsOf } from './table-rows.js'
import type { SourceStatement } from './table-rows.js'

const autoVacuumModes = ['NONE', 'FULL', 'INCREMENTAL'] as const

/** A checked SQLite file, as the statements that build it again. It shows one moment, also while a program writes to the file. */
export class ImportSource implements Disposable {
  /** The rows of the user's tables, as far as this process can read them. */
  readonly rowCount: number
  /** The rows that the file stores, which are those of shadow tables instead of virtual ones. */
  readonly storedRowCount: number
  readonly histories: ImportHistories
  /** What the application should know about its imported data. */
  readonly warnings: readonly string[]
  /** What the file's header stores for the application. */
  readonly headerPragmas: readonly { readonly name: string; readonly value: number }[]
  /** The file's `PRAGMA auto_vacuum`. */
  readonly autoVacuum: (typeof autoVacuumModes)[number]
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
    declareUnknownFunctions(connection)
    assertIntact(connection)
    const { schema, warnings } = standardSchemaOf(connection, readSchema(connection))
    this.#schema = schema
    const tableNames = this.#objects('table').map(({ name }) => name)
    this.warnings = [...warnings, ...rowWarningsOf(connection, tableNames)]
    this.headerPragmas = ['user_version', 'application_id'].map((name) => ({
      name,
      value: Number(columnOf(connection, `PRAGMA ${name}`)[0]),
    }))
    this.autoVacuum =
      autoVacuumModes[Number(columnOf(connection, 'PRAGMA auto_vacuum')[0])] ?? 'NONE'
    const count = (tables: readonly SchemaObject[]): number =>
      tables.reduce((sum, { name }) => sum + rowCountOf(connection, name), 0)
    const ordinaryCount = count(this.#objects('table'))
    const readable = this.#objects('virtual').filter(
      (each) => hasOwnRows(each) && isReadable(connection, each.name),
    )
    this.rowCount = ordinaryCount + count(readable)
    this.storedRowCount = ordinaryCount + count(this.#objects('shadow'))
    this.histories = readHistories(connection)
  }

  /** @throws ERR_INVALID_ARGUMENT */
  assertFitsStatementLog(): void {
    try {
      assertRepeatable(this.#connection, this.#schema)
    } catch (cause) {
      const message = `cannot import the file, because the database uses statement-based replication: ${messageOf(cause)}. Either correct the file, or let the database switch to page-based replication, which needs a finalized upgrade and no node with databaseFormat = "wal"`
      throw new ClustorError('ERR_INVALID_ARGUMENT', message, { cause })
    }
  }

  /** Indexes grow with their rows, so that no single statement takes long. Triggers come last, so that they do not fire.
   *  @param copiesShadowTables keeps each virtual table exactly as it is, and needs no extension here. */
  *statements(copiesShadowTables: boolean): Generator<SourceStatement, void> {
    const shadows = copiesShadowTables ? this.#objects('shadow') : []
    yield* [
      ...this.#objects('table', 'view', 'virtual'),
      ...shadows,
      ...this.#objects('index'),
    ].map(creationOf)
    for (const table of [...this.#objects('table'), ...shadows])
      yield* rowsOf(this.#connection, table)
    if (!copiesShadowTables) {
      // An index may take its text from another virtual table.
      const tables = this.#objects('virtual').sort(
        (a, b) => Number(hasExternalContent(a)) - Number(hasExternalContent(b)),
      )
      for (const table of tables) yield* refillVirtualTable(this.#connection, table)
    }
    yield* this.#sequences()
    yield* this.#objects('trigger').map(creationOf)
    // The rules that allow shadow tables allow these pragmas too.
    if (!copiesShadowTables) return
    for (const { name, value } of this.headerPragmas)
      yield { sql: `PRAGMA ${name} = ${value}`, parameters: [] }
  }

  [Symbol.dispose](): void {
    this.#connection.close()
  }

  #objects(...types: SchemaObject['type'][]): SchemaObject[] {
    return types.flatMap((type) => this.#schema.filter((each) => each.type === type))
  }

  *#sequences(): Generator<SourceStatement, void> {
    if (!hasTable(this.#connection, 'sqlite_sequence')) return
    const sequences = prepareExact(this.#connection, 'SELECT name, seq FROM sqlite_sequence').all()
    for (const [name, last] of sequences as unknown[][]) {
      yield { sql: 'DELETE FROM sqlite_sequence WHERE name = ?', parameters: [name] }
      yield { sql: 'INSERT INTO sqlite_sequence VALUES (?, ?)', parameters: [name, last] }
    }
  }
}

/** A virtual table may have created its shadow tables and their indexes. SQLite does not store `IF NOT EXISTS` in the schema. */
function creationOf({ type, sql }: SchemaObject): SourceStatement {
  const mayExist = type === 'shadow' || type === 'index'
  return {
    sql: mayExist ? sql.replace(/^CREATE (TABLE|(UNIQUE )?INDEX)/, '$& IF NOT EXISTS') : sql,
    parameters: [],
  }
}
