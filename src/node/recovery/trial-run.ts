import path from 'node:path'

import { Applier } from '../../apply/applier.js'
import { ClustorError } from '../../base/errors.js'
import { asIndex } from '../../base/ids.js'
import type { MachineCode } from '../../machine/metadata/machine-code.js'
import { describeDispute } from '../../machine/metadata/dispute-status.js'
import { TypedMachine } from '../../machine/runtime/typed-machine.js'
import { machineContext } from '../../machine/storage/file-host.js'
import type { FileHost } from '../../machine/storage/file-host.js'
import { loneHost } from '../../machine/storage/lone-host.js'
import { loadAddon } from '../../native/addon.js'
import { applierState, restoreMachine } from '../../replica/replica-start.js'
import { diskFiles } from '../../snapshot/files.js'
import { withKeys } from '../../wal/key-ring.js'
import type { KeyRing } from '../../wal/key-ring.js'
import { openReplicaLog } from '../../wal/native-replica-log.js'
import { machineDirectory } from '../common/data-directory.js'
import type { Survivor } from '../replicas/survivor.js'
import { findSnapshot } from './complete-replica.js'

interface TrialOptions {
  readonly keys: KeyRing | undefined
  readonly signal: AbortSignal
}

/** The node keeps serving between two batches. */
const batchBytesMax = 32 * 1024

/** Restores and replays a staged replica in a machine of its own, which is then discarded.
 *  @throws ERR_APPLY_FAULT if this code cannot run it, or gives other results than the log has recorded. */
export async function assertRunnable(
  staged: Survivor,
  code: MachineCode,
  options: TrialOptions,
): Promise<void> {
  const { partition } = staged
  const scratch = path.join(staged.directory, 'trial')
  const directory = await machineDirectory(scratch)
  const context = machineContext(partition, { directory, host: await trialHost(options.keys) })
  const machine = new TypedMachine(code, context)
  try {
    await replay(staged, machine, options)
    assertSameResults(machine)
  } catch (cause) {
    if (!(cause instanceof ClustorError) || cause.code !== 'ERR_APPLY_FAULT') throw cause
    const message = `${partition} was not rolled back, because the deployed code cannot run the restored state (${cause.message}). Deploy the code of that time first, or choose another time`
    throw new ClustorError(cause.code, message, {
      cause,
      outcome: 'not-applied',
      fields: { partition },
    })
  } finally {
    await machine.close()
    await diskFiles.remove(scratch)
  }
}

/** With keys, no row reaches the disk unencrypted. */
async function trialHost(ring: KeyRing | undefined): Promise<FileHost> {
  let isEncrypted = false
  const host = loneHost(() => (isEncrypted ? 'encrypted' : 'checksummed'))
  await withKeys(ring, (keys) => {
    loadAddon().pages.setKeys(host.pages, keys)
    isEncrypted = (keys?.activeDek ?? 0) > 0
    return Promise.resolve()
  })
  return host
}

/** Every replica would be disputed, and none would hold the state that answered the callers. */
function assertSameResults({ checks, database, metadata }: TypedMachine): void {
  const { conflict } = metadata.dispute
  if (!checks.isDisputed || conflict === null || conflict.isSettled === true) return
  const hint = database === null ? '; checkResults: false accepts the new results' : ''
  throw new ClustorError('ERR_APPLY_FAULT', describeDispute(metadata.dispute) + hint)
}

async function replay(
  staged: Survivor,
  machine: TypedMachine,
  { keys, signal }: TrialOptions,
): Promise<void> {
  const log = await openReplicaLog({
    directory: staged.directory,
    identity: staged,
    keys,
    unsafeFileSystem: true,
    ledgerCodec: 'auto',
  })
  try {
    const { entries } = log.recovered
    const snapshot = await findSnapshot(staged, entries, { keys, readsChunks: false })
    const start =
      snapshot === null
        ? { appliedIndex: asIndex(0) }
        : applierState(await restoreMachine(machine, snapshot))
    const applier = new Applier(machine, start)
    while (applier.seenIndex < entries.lastIndex) {
      signal.throwIfAborted()
      const next = asIndex(applier.seenIndex + 1)
      await applier.apply(await log.read(next, entries.lastIndex, batchBytesMax), null)
    }
  } finally {
    await log.close()
  }
}
