/** The addon as an extension of a driver's SQLite (native/binding/sqlite_functions.cc). */
import type { Handle, NativePageStore } from './pages.js'

/** The SQLite of one driver. */
export type NativeLibrary = Handle<'library'>
/** A connection of a driver. */
export type NativeConnection = Handle<'connection'>

/** See native/sqlite/call_guard.h. */
export const guardModes = { off: 0, query: 1, write: 2 } as const

/** See native/sqlite/activity.h. */
export const activities = {
  wrote: 1,
  changedSchemaCookie: 2,
  triedToWrite: 4,
  wasInterrupted: 8,
  leftReading: 16,
  leftWriting: 32,
} as const

/** A connection must be replaced after any of these: an open statement keeps its snapshot, and keeps an interrupt in force. */
export const uncleanActivities =
  activities.wasInterrupted | activities.leftReading | activities.leftWriting

/** See native/sqlite/library.h. */
export interface NativeSqlite {
  /** The file that a connection must load. The loader of the addon adds this function. */
  extensionFile(): string
  /** The library that has loaded that file on this thread since the last call. */
  takeLibrary(): NativeLibrary | null
  /** Calls `open`, whose connections to the store's file use the store.
   *  @param open returns the value of `_clustor_connection()` on one of them.
   *  @returns null if that connection is unknown, or does not use the store. */
  connect(
    library: NativeLibrary,
    store: NativePageStore | null,
    open: () => unknown,
  ): NativeConnection | null
  /** See native/sqlite/vfs_files.h. */
  fullDiskCount(): number
  /** For the connection's next `VACUUM INTO`. */
  reserveRoomForSeals(connection: NativeConnection): void
  /** Makes the connection read and commit ahead of the log. @returns false if it is in a transaction. */
  readAhead(connection: NativeConnection): boolean
  /** Gives the connection views of the kind kRehearsal (native/pages/page_store.h). @returns false if it is in a transaction. */
  markRehearsal(connection: NativeConnection): boolean
  /** How many reads of cold pages such a connection has started since the last call. */
  takeFetchCount(connection: NativeConnection): number
  /** False if the program has set an authorizer of its own. */
  isGuarded(connection: NativeConnection): boolean
  /** @param nowMs what SQL on this thread takes for the current time; 0 for the system's clock.
   *  @returns whether guarded SQL has ever left something on the connection. */
  setGuard(connection: NativeConnection, mode: number, nowMs: number): boolean
  /** What the guard has refused since the last call; empty for nothing. */
  takeRefusal(connection: NativeConnection): string
  /** Whether guarded SQL since the last call changes the schema or the statistics. Also forgets a refusal that a function has hidden. */
  takeSchemaChange(connection: NativeConnection): boolean
  /** @returns bits of `activities`. */
  takeActivity(connection: NativeConnection): number
  watchWriteAttempts(connection: NativeConnection): void
  /** See native/sqlite/result_limit.h. */
  beginResultLimit(connection: NativeConnection, sql: string, bytesMax: number): void
  endResultLimit(connection: NativeConnection): boolean
  /** Ends the connection's access to its page store. Does nothing if it is closed. */
  revoke(connection: NativeConnection): void
  isInTransaction(connection: NativeConnection): boolean
  /** Commits on a page store. @returns the pages that the commit has written, by their offset; null if it has failed. */
  commitRecording(connection: NativeConnection): Record<string, Uint8Array> | null
  /** SQLite's `total_changes()`, cut to 32 bits. */
  totalChanges(connection: NativeConnection): number
  setLastRowId(connection: NativeConnection, id: bigint): void
}
