import { loadAddon } from '../../native/addon.js'
import { CallStopped, outOfTime, StorageFault } from '../../machine/storage/storage.js'
import type { SqliteConnection } from './connection.js'
import { handleOf } from './extension.js'

/** About 49 days. */
const timeoutMsMax = 2 ** 32

/** Runs a call whose SQL is interrupted after the timeout. @throws CallStopped; what the call throws. */
export function withWatchdog<Value>(
  connection: SqliteConnection,
  timeoutMs: number | undefined,
  call: () => Value,
): Value {
  if (timeoutMs === undefined || timeoutMs > timeoutMsMax) return call()
  const handle = handleOf(connection)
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
