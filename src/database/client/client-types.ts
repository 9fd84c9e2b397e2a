/** The interface of libSQL's `Client`, so that the libraries that take one accept these objects. */

/** A value in a row. */
export type SqlClientValue = null | string | number | bigint | ArrayBuffer

/** A parameter. A number is bound as a REAL, a boolean as 0 or 1, and a Date as its milliseconds. */
export type SqlClientParameter = SqlClientValue | boolean | Uint8Array | Date

/** Parameters by position or by name. */
export type SqlClientParameters =
  readonly SqlClientParameter[] | Readonly<Record<string, SqlClientParameter>>

/** One statement, with or without parameters. */
export type SqlClientStatement =
  string | { readonly sql: string; readonly args?: SqlClientParameters | undefined }

/** Whether a transaction may write. `deferred` is the same as `write`. */
export type SqlTransactionMode = 'write' | 'read' | 'deferred'

/** The values of a row, by position and by column name. Only the names are enumerable. */
export interface SqlClientRow {
  /** The number of columns. */
  length: number
  [position: number]: SqlClientValue
  [name: string]: SqlClientValue
}

/** The result of one statement. */
export interface SqlResultSet {
  /** The names of its columns. */
  columns: string[]
  /** The declared type of each column; empty for an expression. */
  columnTypes: string[]
  /** Empty for a statement that returns no rows. */
  rows: SqlClientRow[]
  /** How many rows it has inserted, updated or deleted. */
  rowsAffected: number
  /** Undefined after a statement that only reads. */
  lastInsertRowid: bigint | undefined
  /** Rows become arrays, BigInts text, and blobs base64. */
  toJSON(): unknown
}

/** An interactive transaction. Its calls run in the order in which they are made. */
export interface SqlTransaction {
  /** Whether it has ended. Its methods then fail with the code `TRANSACTION_CLOSED`. */
  readonly closed: boolean
  /** Runs one statement. The transaction goes on after a violated constraint. */
  execute(statement: SqlClientStatement): Promise<SqlResultSet>
  /** Runs statements in order, up to the first that fails. */
  batch(statements: readonly SqlClientStatement[]): Promise<SqlResultSet[]>
  /** Runs the statements of a script, up to the first that fails. */
  executeMultiple(script: string): Promise<void>
  /** Resolves when its writes are durable. It ends the transaction, also if it fails. */
  commit(): Promise<void>
  /** Does nothing if the transaction has ended. */
  rollback(): Promise<void>
  /** Rolls back without waiting for that. */
  close(): void
}

/** A client of one database. Its errors have a `code` of docs/reference/sql-access.md, and SQLite's `extendedCode` and `rawCode`. That
 *  of a batch also has `statementIndex`. */
export interface SqlClient {
  /** Whether `close` has been called. Its methods then fail with the code `CLIENT_CLOSED`. */
  readonly closed: boolean
  /** Always `http`, because libraries then expect a server, and not a local file. */
  readonly protocol: string
  /** Runs one statement as a transaction of its own. */
  execute(statement: SqlClientStatement, args?: SqlClientParameters): Promise<SqlResultSet>
  /** Runs statements as one transaction, which shares its disk sync with other calls. Default mode: `deferred`. */
  batch(
    statements: readonly (SqlClientStatement | readonly [string, SqlClientParameters?])[],
    mode?: SqlTransactionMode,
  ): Promise<SqlResultSet[]>
  /** A batch with foreign keys off. */
  migrate(statements: readonly SqlClientStatement[]): Promise<SqlResultSet[]>
  /** Runs the statements of a script, up to the first that fails. A transaction that it leaves open is rolled back, with an error. */
  executeMultiple(script: string): Promise<void>
  /** Resolves when the transaction has the write lock. With `read` it reads a snapshot, and needs no lock. Default mode: `write`. */
  transaction(mode?: SqlTransactionMode): Promise<SqlTransaction>
  /** Fails with the code `SYNC_NOT_SUPPORTED`: there is no local copy to bring up to date. */
  sync(): Promise<never>
  /** Rolls back its open transactions. The handle stays usable. */
  close(): void
  /** Makes a closed client usable again. */
  reconnect(): void
}
