/* eslint-disable @typescript-eslint/no-explicit-any -- The drivers declare their own types of parameters. */

/** What a `Database` of better-sqlite3 and a `DatabaseSync` of `node:sqlite` have in common. */
export interface SqliteConnection {
  /** Compiles one SQL statement for repeated use. */
  prepare(sql: string): {
    run(...parameters: any[]): { changes: number | bigint; lastInsertRowid: number | bigint }
    get(...parameters: any[]): unknown
    all(...parameters: any[]): unknown[]
    iterate(...parameters: any[]): Iterable<unknown>
  }
  /** Runs one or more statements without parameters. */
  exec(sql: string): unknown
  /** Registers a SQL function; clustor uses it to replace SQLite's time and random functions. */
  function(
    name: string,
    options: { deterministic: boolean; varargs: boolean },
    implementation: (...values: any[]) => any,
  ): unknown
  /** Closes the connection; clustor calls it when it no longer needs the database. */
  close(): unknown
}
