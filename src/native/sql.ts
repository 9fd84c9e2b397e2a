/** The watchdog and the threads of SQL (native/binding/sql_functions.cc). */
import type { Handle } from './pages.js'
import type { NativeConnection } from './sqlite.js'

/** A further connection, whose statements run on a thread. */
export type NativeSqlThread = Handle<'thread'>

export interface NativeSqlOutcome {
  /** SQLite's extended result code; 0 for success. */
  readonly code: number
  readonly message: string
  readonly columns: readonly string[]
  /** Row after row. */
  readonly cells: readonly (null | number | bigint | string | Uint8Array)[]
  readonly isCut: boolean
}

export interface NativeSql {
  /** From the timeout until `disarm`, the connection's statements are interrupted. */
  arm(connection: NativeConnection, timeoutMs: number): void
  disarm(connection: NativeConnection): void
  /** Null for a database in memory, or if its file cannot be opened. */
  open(connection: NativeConnection): NativeSqlThread | null
  /** Makes each call of a function fail. @returns whether that has worked. */
  refuse(thread: NativeSqlThread, name: string, isDeterministic: boolean): boolean
  /** For its next `VACUUM INTO`. */
  reserveRoomForSeals(thread: NativeSqlThread): void
  /** Runs statements on the calling thread. Null if the connection is closed or busy. */
  exec(thread: NativeSqlThread, sql: string): NativeSqlOutcome | null
  /** @param resultBytesMax 0 discards the rows. @returns whether the statement has begun. */
  start(thread: NativeSqlThread, sql: string, resultBytesMax: number): boolean
  /** Null while the statement runs, and after `close`. */
  poll(thread: NativeSqlThread): NativeSqlOutcome | null
  /** Interrupts a running statement, waits for it, and rolls back. */
  close(thread: NativeSqlThread): void
}
