/** The fence: the row of a database that names the one application which may commit to it (docs/explanation/standby.md). */
import type { ApplicationStatus } from '../../apply/state-machine.js'
import type { MachineMetadata } from '../../machine/metadata/machine-metadata.js'
import type { MachineParts } from '../../machine/state/machine-parts.js'
import { changeFlags } from '../../sqlite/page-log/page-writer.js'
import type { WriteCall } from '../../sqlite/page-log/page-writer.js'
import { sqliteStoreOf } from '../../sqlite/store.js'

export interface ApplicationFence extends ApplicationStatus {
  /** Of one process. Unlike a generation, it does not repeat after a rollback. */
  readonly id: string
  /** For how long this application, or an earlier one, may still read after the next fence. */
  readonly staleMs: number
  /** For how long it may be silent. */
  readonly failoverMs: number
}

/** The flag `header` of a write makes every replica replace its metadata. */
const fences = new WeakMap<MachineMetadata, ApplicationFence | null>()

/** Reads the committed state. @throws StorageFault */
export function fenceOf({ metadata, state }: MachineParts): ApplicationFence | null {
  let fence = fences.get(metadata)
  if (fence === undefined) {
    const sql = 'SELECT value FROM _clustor_header WHERE id = 4'
    const row = sqliteStoreOf(state).readOwn(sql, (query) => query.get())
    fence = row ? (JSON.parse((row as { value: string }).value) as ApplicationFence) : null
    fences.set(metadata, fence)
  }
  return fence
}

/** The public part of the fence. A status must not fail, and the store reports its own faults. */
export function applicationOf(machine: MachineParts): ApplicationStatus | null {
  try {
    const fence = fenceOf(machine)
    if (fence === null) return null
    const { id: _id, staleMs: _staleMs, failoverMs: _failoverMs, ...status } = fence
    return status
  } catch {
    return null
  }
}

export function saveFence(write: WriteCall, fence: ApplicationFence): void {
  write.connection.run('REPLACE INTO _clustor_header VALUES (4, ?)', JSON.stringify(fence))
  write.flags |= changeFlags.header
}
