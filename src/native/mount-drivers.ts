/** What the wrappers of the SQLite drivers record and refuse (native/binding/driver_functions.cc). */
import type { Handle } from './pages.js'

export type NativeStatementName = Handle<'statement-name'>

/** See native/sqlite/mount/statement_log.h. */
export interface NativeStatementSums {
  /** Null for the statements beyond the limit of names. */
  readonly name: string | null
  readonly count: number
  readonly errorCount: number
  readonly totalMs: number
  readonly longestMs: number
  readonly readWaitMs: number
  readonly writeWaitMs: number
  /** These two are the last of their kind, or empty. */
  readonly fault: string
  readonly violation: string
}

export interface NativeMountSums {
  readonly statements: readonly NativeStatementSums[]
  /** Of the thread that has waited longest. */
  readonly waitMs: number
}

export interface NativeMountDrivers {
  /** @param name has no values. */
  nameStatement(name: string, isWrite: boolean): NativeStatementName
  /** Records the call that this thread has just left with an error, if its connection is mounted. */
  addFailedCall(name: NativeStatementName, fault: string, violation: string): void
  /** @returns what the connections to a path have run since the last call. */
  takeSums(path: string): NativeMountSums
  /** The running or last statement, and the last write, of the connection that has had the write lock last. */
  holderStatements(path: string): Readonly<Record<'statement' | 'lastWrite', string | null>>
  /** @param connection from `leaveCall`. @returns null unless it is mounted and open. */
  pathOf(connection: number): string | null
  /** Whether any mounted connection that has compiled SQL accepts strings in double quotes. */
  hasQuotedText(): boolean
  /** See native/sqlite/mount/foreign_mount.h. @param path as SQLite resolves it. */
  refusePath(path: string, message: string): void
}
