/** The addon as an extension of a driver's SQLite (native/binding/sqlite_functions.cc). */
import type { Handle, NativePageStore } from './pages.js'

/** The SQLite of one driver. */
export type NativeLibrary = Handle<'library'>
/** A connection of a driver. */
export type NativeConnection = Handle<'connection'>

export type NativeReplayer = Handle<'replayer'>

/** The elements of a `ReplayCursor` of native/sqlite/replayer.h. */
export const cursorFields = {
  position: 0,
  write: 1,
  lastIndex: 2,
  nowMs: 3,
  writeCount: 4,
  statement: 5,
} as const
/** The number of elements of a `ReplayedCall` there. */
export const replayedFields = 5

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
  /** For the connection's next `VACUUM INTO`. */
  reserveRoomForSeals(connection: NativeConnection): void
  /** See native/sqlite/replayer.h. */
  newReplayer(connection: NativeConnection): NativeReplayer
  learn(replayer: NativeReplayer, number: number, sql: string): void
  forget(replayer: NativeReplayer): void
  /** @throws what a SQL function in JavaScript has thrown. */
  replay(
    replayer: NativeReplayer,
    bytes: Uint8Array,
    ranges: Uint32Array,
    indexes: Float64Array,
    count: number,
    cursor: Float64Array,
    replayed: Uint32Array,
    hasVirtualTables: boolean,
  ): void
}
