/** Brings a machine to the state at which its replica begins to apply the log. */
import { Applier } from '../../apply/applier.js'
import { durableIndexOf } from '../../apply/machine-output.js'
import { syncState } from '../../apply/state-machine.js'
import type { StateMachine } from '../../apply/state-machine.js'
import { ClustorError } from '../../base/errors.js'
import { asIndex } from '../../base/ids.js'
import type { LogIndex } from '../../base/ids.js'
import { applierState, restoreMachine } from '../../replica/replica-start.js'
import type { RestoredSnapshot } from '../../replica/replica-start.js'
import type { StoredSnapshot } from '../../snapshot/stored-snapshot.js'
import type { PartitionStorage } from './partition-storage.js'
import { findReplayStart, hasOneVoter } from './state-rebuild.js'

const replayBytesMax = 1024 * 1024

/** The state of the newest snapshot, which the machine has from here on.
 *  @throws as `restoreMachine`; ERR_SNAPSHOT_CORRUPT if the machine's files are ahead of the log. */
export async function restoreNewest(
  machine: StateMachine,
  storage: PartitionStorage,
): Promise<RestoredSnapshot | undefined> {
  const { newest } = storage.snapshots
  const { lastIndex } = storage.log.recovered.entries
  if (newest === null && lastIndex === 0) {
    // A machine with files of its own that outlived the log of its replica begins anew with it.
    if ((machine.durableIndex?.() ?? 0) > 0)
      await machine.restore?.(nothing(), { index: asIndex(0) })
    return undefined
  }
  if (machine[syncState] !== undefined) {
    assertNotAhead(machine, lastIndex)
    if (newest?.hasMachineState === false) await replayIfLost(machine, storage, newest)
  }
  return newest === null ? undefined : restoreMachine(machine, newest)
}

async function* nothing(): AsyncGenerator<Uint8Array, void, undefined> {
  // There is no state before the first entry.
}

/** New entries would get indexes that the machine takes for applied, and would be skipped. */
function assertNotAhead(machine: StateMachine, lastIndex: number): void {
  const index = durableIndexOf(machine)
  if (index <= lastIndex) return
  const message = `the state machine's files hold entry ${index}, but the log ends with entry ${lastIndex}. The replica needs a copy from a peer or a backup; if its log is complete, moving the directory "machine" away replays it`
  throw new ClustorError('ERR_SNAPSHOT_CORRUPT', message, { fields: { index, lastIndex } })
}

/** A sole voter has no peer to copy lost files from, but its log may still begin with the first entry, or after an earlier copy. */
async function replayIfLost(
  machine: StateMachine,
  storage: PartitionStorage,
  snapshot: StoredSnapshot,
): Promise<void> {
  const [{ index }, { log }] = [snapshot, storage]
  if (durableIndexOf(machine) >= index || log.recovered.entries.lastIndex < index) return
  const start = (await hasOneVoter(snapshot)) ? await findReplayStart(storage) : null
  if (start === null) return
  const from = start === 'first-entry' ? undefined : await restoreMachine(machine, start)
  await replayLog(machine, log, { from, index })
}

/** Applies committed entries without a replica, and makes the machine's files durable.
 *  @param from the snapshot that the machine has; undefined before the first entry. */
export async function replayLog(
  machine: StateMachine,
  log: PartitionStorage['log'],
  { from, index }: { readonly from: RestoredSnapshot | undefined; readonly index: LogIndex },
): Promise<void> {
  const state = from === undefined ? { appliedIndex: asIndex(0) } : applierState(from)
  const applier = new Applier(machine, { ...state, durableIndex: durableIndexOf(machine) })
  while (applier.seenIndex < index) {
    await applier.apply(await log.read(asIndex(applier.seenIndex + 1), index, replayBytesMax), null)
  }
  await machine[syncState]?.({ index: applier.appliedIndex, signal: new AbortController().signal })
}
