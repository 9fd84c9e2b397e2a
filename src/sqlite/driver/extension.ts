/** Loads the addon into a driver's SQLite, and finds the native handles of that driver's connections. */
import { dirname, resolve } from 'node:path'

import { messageOf } from '../../base/errors.js'
import { noteQuotedText } from '../../base/sql-values.js'
import { loadAddon } from '../../native/addon.js'
import type { NativePageStore } from '../../native/pages.js'
import type { NativeConnection, NativeLibrary } from '../../native/sqlite.js'
import { ordinaryPath } from '../../os/pinned-paths.js'
import { isSameFile } from '../../os/same-file.js'
import type { SqliteConnection } from './connection.js'
import { prepareOwn } from './own-statement.js'

export type Connect = (path: string) => SqliteConnection

export interface Extensible extends SqliteConnection {
  loadExtension(path: string): unknown
}

type DriverClass = new (path: string, options: object) => Extensible

/** The page store is SQLite's default file system while `connect` runs. Another copy of the addon, on another thread, may change that
 *  default at the same moment. */
const connectAttemptsMax = 5

const handles = new WeakMap<SqliteConnection, NativeConnection>()

/** Undefined if the driver cannot load extensions. */
export const handleOf = (connection: SqliteConnection): NativeConnection | undefined =>
  handles.get(connection)

/** Closes a connection, and releases its lock even if an extension still holds one of its statements. */
export function closeConnection(connection: SqliteConnection): void {
  const handle = handles.get(connection)
  if (handle !== undefined) loadAddon().sqlite.revoke(handle)
  connection.close()
}

/** The user's `connect`, and the SQLite behind it. */
export class Driver {
  /** Null if it cannot load extensions. */
  readonly library: NativeLibrary | null = null
  /** Why `library` is null. */
  readonly problem: string | null = null
  readonly #connect: Connect

  /** @throws what `connect` throws. */
  constructor(connect: Connect) {
    this.#connect = (path) => connect(pathToOpen(path))
    const sample = connect(':memory:')
    try {
      if (acceptsQuotedText(sample)) noteQuotedText()
      this.library = loadInto(sample)
    } catch (error) {
      this.problem = `its SQLite driver cannot load extensions (${messageOf(error)})`
    } finally {
      sample.close()
    }
  }

  /** A connection through the driver's own file system. */
  connect(path: string): SqliteConnection {
    return path === ':memory:' ? this.#connect(path) : this.#open(path, null)
  }

  /** @throws what `connect` throws; a TypeError if the connection does not use the store. */
  connectPaged(path: string, store: NativePageStore): SqliteConnection {
    for (let attempt = 1; attempt <= connectAttemptsMax; attempt++) {
      const connection = this.#open(path, store)
      if (handles.has(connection)) return connection
      connection.close()
    }
    throw new TypeError("connect does not open the given path with SQLite's default file system")
  }

  #open(path: string, store: NativePageStore | null): SqliteConnection {
    if (this.library === null) return this.#connect(path)
    const opened: SqliteConnection[] = []
    const handle = loadAddon().sqlite.connect(this.library, store, () => {
      const connection = this.#connect(path)
      opened.push(connection)
      return positionOf(connection)
    })
    const [connection] = opened as [SqliteConnection]
    if (handle !== null) handles.set(connection, handle)
    return connection
  }
}

/** `connect` may resolve its path, and `process.cwd()` keeps the old name of a directory that was renamed. */
function pathToOpen(path: string): string {
  const ordinary = ordinaryPath(path)
  return ordinary === path || isSameFile(dirname(resolve(ordinary)), dirname(path))
    ? ordinary
    : path
}

function acceptsQuotedText(connection: SqliteConnection): boolean {
  try {
    connection.prepare('SELECT "no such column"')
    return true
  } catch {
    return false
  }
}

/** A connection that the user's code never sees loads it, so `connect` need not allow extensions. */
function loadInto(sample: SqliteConnection): NativeLibrary {
  return loadThrough(new (driverClassOf(sample))(':memory:', { allowExtension: true }))
}

/** Loads the addon into the SQLite of a connection, and closes that connection. */
export function loadThrough(loader: Extensible): NativeLibrary {
  const { sqlite } = loadAddon()
  try {
    loader.loadExtension(sqlite.extensionFile())
  } finally {
    loader.close()
  }
  const library = sqlite.takeLibrary()
  if (library === null) throw new Error('loadExtension had no effect')
  return library
}

/** A subclass may take other arguments, drop the options or open another file, so this is the first class that can load extensions. */
function driverClassOf({ constructor }: SqliteConnection): DriverClass {
  let found = constructor
  let prototype = constructor.prototype as object | null
  for (; prototype !== null; prototype = Object.getPrototypeOf(prototype) as object | null)
    if (Object.hasOwn(prototype, 'loadExtension')) found = prototype.constructor
  return found as DriverClass
}

function positionOf(connection: SqliteConnection): number | null {
  try {
    const row = prepareOwn(connection, 'SELECT _clustor_connection() AS position').get()
    return Number((row as { position: unknown }).position)
  } catch {
    // It belongs to another SQLite.
    return null
  }
}
