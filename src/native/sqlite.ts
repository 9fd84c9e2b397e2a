/** The addon as an extension of a driver's SQLite (native/binding/sqlite_functions.cc). */
import type { Handle, NativePageStore } from './pages.js'

/** The SQLite of one driver. */
export type NativeLibrary = Handle<'library'>
/** A connection of a driver. */
export type NativeConnection = Handle<'connection'>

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
}
