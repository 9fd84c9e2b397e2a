import path from 'node:path'

import { asIndex, asTerm } from '../../base/ids.js'
import { entryKinds } from '../../raft/entry-range.js'
import { abandonedMark } from '../../replica/subscriptions/abandoned-indexes.js'
import { diskFiles } from '../../snapshot/files.js'
import type { InspectOptions } from '../../wal/inspect.js'
import { openReplicaLog } from '../../wal/native-replica-log.js'
import type { SalvageReport } from '../../wal/repair.js'
import { persist } from '../../wal/replica-log.js'
import { copyMachineFiles, copySnapshot, findSnapshot } from './complete-replica.js'
import { ledgerCodecOf } from './ledger-codec.js'
import { append } from './append-committed.js'

/** What was added to a salvaged log. */
export interface SalvagedState {
  /** The last entry of the snapshot that was copied; 0 if there is none that fits. */
  readonly snapshotIndex: number
  /** Whether the machine's own files were copied. They keep the effects of the lost entries that it had applied. */
  readonly hasMachineFiles: boolean
}

const entriesPerWriteMax = 65_536

/** Makes a replica of the log that `salvageDirectory` has written, by adding the newest intact snapshot of the damaged directory.
 *  A log that ends before that snapshot is replaced with an empty one after it. `forceRecovery` then begins the new history.
 *  @param report what `salvageDirectory` has returned for the same directories. */
export async function salvageState(
  from: string,
  to: string,
  report: SalvageReport,
  { keys }: Pick<InspectOptions, 'keys'> = {},
): Promise<SalvagedState> {
  const { cluster, partition, replica, firstIndex, lastIndex, loss, strays } = report
  const identity = { cluster, partition, replica }
  const snapshot = await findSnapshot(
    { ...identity, directory: from },
    { firstIndex, lastIndex: Infinity },
    { keys },
  )
  const isAhead = snapshot !== null && snapshot.index > lastIndex
  // New replicas would replay a complete log, so the machine's files must not hold more than it does.
  if (snapshot === null || (firstIndex === 1 && !isAhead && !snapshot.hasMachineState)) {
    return { snapshotIndex: 0, hasMachineFiles: false }
  }
  const hasMachineFiles = !snapshot.hasMachineState
  const ledgerCodec = await ledgerCodecOf(to)
  if (isAhead)
    for (const name of ['identity.json', 'wal']) await diskFiles.remove(path.join(to, name))
  const log = await openReplicaLog({
    directory: to,
    identity,
    keys,
    unsafeFileSystem: true,
    ledgerCodec,
    ...(isAhead && { startIndex: snapshot.index + 1 }),
  })
  try {
    const { hardState, entries } = log.recovered
    const term = asTerm(Math.max(hardState.term, snapshot.term))
    await persist(log, { hardState: { ...hardState, term, commitIndex: entries.lastIndex } })
    // The machine would skip new entries under the indexes that it has already applied.
    const usedIndex = strays.reduce(
      (last, stray) => Math.max(last, stray.lastIndex),
      loss?.lastIndex ?? 0,
    )
    for (let next = asIndex(entries.lastIndex + 1); hasMachineFiles && next <= usedIndex;) {
      const marks = new Array<Uint8Array>(Math.min(usedIndex - next + 1, entriesPerWriteMax)).fill(
        abandonedMark,
      )
      next = await append(log, log.encode(asTerm(term + 1), next, entryKinds.noop, marks))
    }
  } finally {
    await log.close()
  }
  if (hasMachineFiles) await copyMachineFiles(from, to)
  await copySnapshot(snapshot, to)
  return { snapshotIndex: snapshot.index, hasMachineFiles }
}
