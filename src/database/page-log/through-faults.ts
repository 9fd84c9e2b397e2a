import { ClustorError } from '../../base/errors.js'
import { loadAddon } from '../../native/addon.js'
import { CallStopped, StorageFault } from '../../machine/storage/storage.js'
import { idsExhausted, lacksFiles } from '../../sqlite/driver/sql-errors.js'
import type { WriteCall } from '../../sqlite/page-log/page-writer.js'
import { SharedCallsLost } from '../../sqlite/page-log/shared-transaction.js'
import type { SqliteStore } from '../../sqlite/store.js'

/** The write has run out of space on the data volume. Any other SQLITE_FULL says nothing about its size, and may pass. */
export class VolumeFilled extends ClustorError {}

export interface FaultPorts {
  /** Of the call. */
  readonly name: string
  readonly store: SqliteStore
  readonly onFault: (error: ClustorError) => void
  /** Ends a call that has succeeded, instead of its own `keep`. */
  readonly keep?: ((write: WriteCall) => void) | undefined
}

/** Runs a write, and keeps all of its changes or none.
 *
 *  SQLite has one error for a full data volume, a full temporary directory and a table without further row ids. The page store counts
 *  the first. Otherwise the write is repeated in memory, which cures the second.
 *  @param onRejected gets what the caller's own code or SQL has thrown, after the write has been undone.
 *  @throws a ClustorError if this replica cannot write now; a StorageFault that must stop it; SharedCallsLost */
export function throughFaults<Value>(
  begin: (attempt: 'first' | 'again' | 'in-memory') => WriteCall,
  run: (write: WriteCall) => Value,
  onRejected: (error: unknown) => Value,
  ports: FaultPorts,
): Value {
  const { sqlite } = loadAddon()
  for (let attempt: 'first' | 'again' | 'in-memory' = 'first'; ;) {
    const fullCount = sqlite.fullDiskCount()
    let write: WriteCall | undefined
    let error: unknown
    try {
      write = begin(attempt)
      if (attempt === 'in-memory') write.connection.workInMemory()
      const value = run(write)
      if (ports.keep === undefined) write.keep()
      else ports.keep(write)
      return value
    } catch (thrown) {
      write?.undo()
      if (thrown instanceof SharedCallsLost) throw thrown
      if (write?.hasUndoneOthers === true) throw new SharedCallsLost('', { cause: thrown })
      error = ports.store.callerError(thrown)
    }
    if (error instanceof CallStopped || !(error instanceof StorageFault)) return onRejected(error)
    const hasFilledVolume = fullCount !== sqlite.fullDiskCount()
    const hadRoom = !hasFilledVolume && write?.connection.hasFailedCommit !== true
    if (lacksFiles(error) && attempt === 'in-memory' && hadRoom)
      return onRejected(new RangeError(idsExhausted))
    if (!lacksFiles(error) || attempt !== 'first')
      throw leaderFault(error, { ...ports, hasFilledVolume })
    ports.store.freeSpace()
    attempt = hadRoom ? 'in-memory' : 'again'
  }
}

function leaderFault(
  cause: StorageFault,
  { name, onFault, hasFilledVolume }: FaultPorts & { readonly hasFilledVolume: boolean },
): Error {
  if (cause.kind === 'failure') return cause
  const code = cause.kind === 'full' ? 'ERR_DISK_FULL' : 'ERR_UNAVAILABLE'
  const message = `the leader cannot run ${name}, because ${cause.message}`
  const error = new (hasFilledVolume && cause.kind === 'full' ? VolumeFilled : ClustorError)(
    code,
    message,
    { cause },
  )
  onFault(error)
  return error
}
