/* eslint-disable @typescript-eslint/no-explicit-any -- A row without an annotation must be usable, as it is in JavaScript. */

/** A prepared statement in a query. Parameters are bound as by the driver. A row is a plain object, and a blob a Buffer. */
export interface ReadonlySqlStatement<Row = any> {
  /** The first row, or undefined. */
  get(...parameters: unknown[]): Row | undefined
  /** Reads every row into an array, which is empty if none matches. */
  all(...parameters: unknown[]): Row[]
  /** The rows one at a time. It ends with the command or query. */
  iterate(...parameters: unknown[]): IterableIterator<Row>
  /** Whether it returns rows. */
  readonly reader: boolean
  /** The columns of its rows; none if it returns no rows. */
  columns(): SqlColumn[]
  /** Fixes the parameters of all later calls. */
  bind(...parameters: unknown[]): this
  /** Makes each row an array of its values. */
  raw(isOn?: boolean): this
  /** Makes each row the value of its first column. */
  pluck(isOn?: boolean): this
  /** Makes every integer that it returns a BigInt. */
  safeIntegers(isOn?: boolean): this
}

/** A column of a statement's result. */
export interface SqlColumn {
  /** Its alias, or the name that SQLite gives it. */
  readonly name: string
  /** The table that it comes from; null for an expression. */
  readonly table: string | null
  /** Its declared type; null for an expression. */
  readonly type: string | null
}

/** A prepared statement in a command. */
export interface SqlStatement<Row = any> extends ReadonlySqlStatement<Row> {
  /** `lastInsertRowid` is 0 until this command has inserted a row. */
  run(...parameters: unknown[]): { changes: number; lastInsertRowid: number }
}

/** The database as a query sees it. */
export interface ReadonlySqlDatabase {
  /** Prepares one statement. Statements are cached by their text. */
  prepare<Row = any>(sql: string): ReadonlySqlStatement<Row>
}

/** The database as a command sees it, inside the command's transaction. */
export interface SqlDatabase extends ReadonlySqlDatabase {
  /** Prepares one statement, which may write. Statements are cached by their text. */
  prepare<Row = any>(sql: string): SqlStatement<Row>
  /** Runs statements without parameters. */
  exec(sql: string): void
  /** Wraps a function in a nested transaction: if it throws, its SQL is rolled back, and the command may go on. */
  transaction<Work extends (...given: any[]) => unknown>(
    work: Work,
  ): Work & Record<'deferred' | 'immediate' | 'exclusive', Work>
}
