/** Finds the native handle of a driver's connection, for the watchdog and for threads. The addon is loaded as an extension of that
 *  driver's SQLite, by a connection that the user's code never sees. Where that fails, there are no handles. */
import { addonFile, loadAddon } from '../../native/addon.js'
import type { NativeSqlConnection } from '../../native/sql.js'
import { CallStopped, outOfTime, StorageFault } from '../storage/storage.js'
import type { SqliteConnection } from './database-types.js'

interface Extensible extends SqliteConnection {
  loadExtension(path: string, entryPoint: string): unknown
}

type Driver = new (path: string, options?: object) => Extensible

/** The classes of connections for which loading has been tried. */
const drivers = new WeakSet<object>()
const handles = new WeakMap<SqliteConnection, NativeSqlConnection>()
/** About 49 days. */
const timeoutMsMax = 2 ** 32

/** Opens a connection that has a handle. @param sample any connection of the same driver. */
export function openWithHandle(
  open: () => SqliteConnection,
  sample: SqliteConnection,
): SqliteConnection {
  if (!loadExtension(sample)) return open()
  const { sql } = loadAddon()
  sql.setMarking(true)
  try {
    const connection = open()
    const handle = identify(connection)
    if (handle !== null) handles.set(connection, handle)
    return connection
  } finally {
    sql.setMarking(false)
  }
}

export const handleOf = (connection: SqliteConnection): NativeSqlConnection | undefined =>
  handles.get(connection)

/** Runs a call whose SQL is interrupted after the timeout. @throws CallStopped; what the call throws. */
export function withWatchdog<Value>(
  connection: SqliteConnection,
  timeoutMs: number | undefined,
  call: () => Value,
): Value {
  if (timeoutMs === undefined || timeoutMs > timeoutMsMax) return call()
  const handle = handles.get(connection)
  if (handle === undefined) return call()
  const { sql } = loadAddon()
  sql.arm(handle, Math.max(0, Math.ceil(timeoutMs)))
  try {
    return call()
  } catch (error) {
    const isInterrupt =
      error instanceof StorageFault && error.kind === 'stopped' && !(error instanceof CallStopped)
    throw isInterrupt ? outOfTime(timeoutMs) : error
  } finally {
    sql.disarm(handle)
  }
}

/** @returns false without the addon. */
function loadExtension(sample: SqliteConnection): boolean {
  const file = addonFile()
  const driver = sample.constructor as Driver
  if (file === null) return false
  if (drivers.has(driver)) return true
  drivers.add(driver)
  try {
    const loader = new driver(':memory:', { allowExtension: true })
    try {
      loader.loadExtension(file, 'clustor_sql_init')
    } finally {
      loader.close()
    }
  } catch {
    // The driver or the process allows no extensions, or `connect` returns a wrapper. `identify` then finds nothing.
  }
  return true
}

function identify(connection: SqliteConnection): NativeSqlConnection | null {
  try {
    connection.exec('SELECT _clustor_identify()')
    return loadAddon().sql.takeIdentified()
  } catch {
    return null
  }
}
