import { durableIndexOf } from '../../apply/machine-output.js'
import { chunkOwnershipOf } from '../../apply/packed-methods.js'
import { pinState } from '../../apply/pinned-state.js'
import { syncState } from '../../apply/state-machine.js'
import type { StateMachine } from '../../apply/state-machine.js'
import { freeBytesAt } from '../../os/free-space.js'
import type { SnapshotStore } from '../../snapshot/snapshot-store.js'
import type { StoredSnapshot } from '../../snapshot/stored-snapshot.js'
import { restoreMachine } from '../replica-start.js'
import type { RestoredSnapshot } from '../replica-start.js'

/** The log keeps growing while the machine is restored. */
const headroom = 1.25

/** Restores a snapshot from a peer. A machine that can send its own files does not keep the snapshot's chunks beside them.
 *
 *  If the disk has no room for both, each chunk is deleted once it has been read. After a crash in that time the snapshot is corrupt,
 *  and the replica is repaired from its peers. */
export async function restoreReceived(
  machine: StateMachine,
  snapshot: StoredSnapshot,
  { store, signal }: { readonly store: SnapshotStore; readonly signal: AbortSignal },
): Promise<RestoredSnapshot> {
  if (!(pinState in machine) || machine.durableIndex === undefined)
    return restoreMachine(machine, snapshot)
  const { index, directory, bytes } = snapshot
  const hasRoom = (await freeBytesAt(directory)) >= headroom * bytes
  const ownership = chunkOwnershipOf(machine, 'restore')
  const chunks = hasRoom
    ? snapshot.machineChunks(ownership)
    : snapshot.consumeMachineState(ownership)
  const restored = await restoreMachine(machine, snapshot, chunks)
  if (!hasRoom) store.noteDamage(snapshot)
  try {
    const isOnDisk =
      durableIndexOf(machine) === index && (await machine[syncState]?.({ index, signal }))
    if (isOnDisk === true) await store.dropMachineState(snapshot)
  } catch {
    // This only frees space. The next snapshot does so too, and reports a disk that still fails.
  }
  return restored
}
