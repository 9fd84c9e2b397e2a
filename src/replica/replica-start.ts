/** Where a replica goes on after a start: at its newest snapshot, and the log behind it. */
import type { ApplierStart } from '../apply/applier.js'
import { durableIndexOf } from '../apply/machine-output.js'
import { chunkOwnershipOf } from '../apply/packed-methods.js'
import { SessionTable } from '../apply/sessions.js'
import type { SessionRecord } from '../apply/sessions.js'
import { SkippedIndexes } from '../apply/skipped-indexes.js'
import type { StateMachine } from '../apply/state-machine.js'
import { ClustorError, messageOf } from '../base/errors.js'
import type { LogIndex } from '../base/ids.js'
import { asIndex, asTerm } from '../base/ids.js'
import type { RecoveredEntries, RecoveredState } from '../raft/core-options.js'
import type { SnapshotDescription } from '../raft/snapshot-description.js'
import type { StoredSnapshot } from '../snapshot/stored-snapshot.js'
import type { RecoveredLog } from '../wal/replica-log.js'
import { decodeReplicaState } from './snapshots/replica-state.js'
import type { ReplicaState } from './snapshots/replica-state.js'

/** A snapshot whose state the machine has. */
export interface RestoredSnapshot {
  /** The snapshot's last entry, and the membership at that entry. */
  readonly description: SnapshotDescription
  /** The replica's own part of the snapshot, such as its sessions and fence. */
  readonly state: ReplicaState
}

/** Gives the machine the state of a snapshot, unless it has that and more in files of its own.
 *  @throws ERR_SNAPSHOT_CORRUPT, ERR_SNAPSHOT_UNSUPPORTED; ERR_APPLY_FAULT when the machine rejects. */
export async function restoreMachine(
  machine: StateMachine,
  snapshot: StoredSnapshot,
  chunks: AsyncIterable<Uint8Array> = snapshot.machineChunks(chunkOwnershipOf(machine, 'restore')),
): Promise<RestoredSnapshot> {
  const { index, term } = snapshot
  const state = decodeReplicaState(await snapshot.replicaState())
  const description = { index, term, configuration: state.configuration }
  if (durableIndexOf(machine) < index) await fill(machine, snapshot, chunks)
  return { description, state }
}

async function fill(
  machine: StateMachine,
  snapshot: StoredSnapshot,
  chunks: AsyncIterable<Uint8Array>,
): Promise<void> {
  const { index } = snapshot
  if (!snapshot.hasMachineState) {
    const message = `the state machine's files end before entry ${index}, up to which they were durable, and the snapshot holds no copy of them; the replica needs one from a peer or a backup`
    throw new ClustorError('ERR_SNAPSHOT_CORRUPT', message, { fields: { index } })
  }
  if (machine.restore === undefined) {
    const message = `the log starts after a snapshot of entry ${index}, and the state machine has no method restore`
    throw new ClustorError('ERR_SNAPSHOT_UNSUPPORTED', message, { fields: { index } })
  }
  try {
    await machine.restore(chunks, { index })
  } catch (cause) {
    if (cause instanceof ClustorError) throw cause
    const reason = messageOf(cause)
    const message = `the state machine failed to restore the snapshot of entry ${index}: ${reason}`
    throw new ClustorError('ERR_APPLY_FAULT', message, { cause, fields: { index } })
  }
}

type AppliedStart = Required<Pick<ApplierStart, 'appliedIndex' | 'sessions' | 'skipped' | 'fence'>>

/** The parts of a snapshot's state that an applier goes on with. */
export const applierState = ({ description, state }: RestoredSnapshot): AppliedStart => ({
  appliedIndex: description.index,
  sessions: SessionTable.restore(state.sessions.map(withBuffers)),
  skipped: new SkippedIndexes(state.skipped),
  fence: state.fence,
})

/** A snapshot does not record whether bytes were a Buffer. A Buffer serves the callers of both kinds. */
const withBuffers = (session: SessionRecord): SessionRecord => ({
  ...session,
  answers: session.answers.map(({ index, result }) => ({
    index,
    result:
      result instanceof Uint8Array
        ? Buffer.from(result.buffer, result.byteOffset, result.length)
        : result,
  })),
})

/** What the core goes on with.
 *  @throws ERR_INDEX_COMPACTED when entries are missing between the snapshot and the log. */
export function recoveredState(
  { hardState, entries }: RecoveredLog,
  restored: RestoredSnapshot | null,
): RecoveredState {
  const description = restored?.description
  assertNoGap(entries, description?.index ?? asIndex(0))
  if (restored === null || description === undefined) {
    return { hardState, entries, appliedIndex: asIndex(0) }
  }
  return {
    hardState,
    entries: withTermBefore(entries, description),
    appliedIndex: description.index,
    configuration: description.configuration,
    snapshot: description,
    former: restored.state.former,
  }
}

/** The core needs the term before its first entry. The log does not tell it, so the core begins one entry later, unless the log
 *  begins right behind the snapshot. */
function withTermBefore(
  entries: RecoveredEntries,
  snapshot: SnapshotDescription,
): RecoveredEntries {
  const { firstIndex, runs, byteLengths } = entries
  if (firstIndex === snapshot.index + 1) return { ...entries, prevTerm: snapshot.term }
  const [first, ...others] = runs
  if (firstIndex === 1 || first === undefined) return entries
  const rest = first.count > 1 ? [{ ...first, count: first.count - 1 }] : []
  return {
    ...entries,
    firstIndex: asIndex(firstIndex + 1),
    prevTerm: asTerm(first.term),
    runs: [...rest, ...others],
    byteLengths: byteLengths.subarray(1),
  }
}

function assertNoGap({ firstIndex, lastIndex }: RecoveredEntries, snapshotIndex: LogIndex): void {
  if (firstIndex <= snapshotIndex + 1 && lastIndex >= snapshotIndex) return
  const before =
    snapshotIndex === 0 ? 'there is no snapshot' : `the snapshot ends at ${snapshotIndex}`
  throw new ClustorError(
    'ERR_INDEX_COMPACTED',
    `the log has entries ${firstIndex} to ${lastIndex} and ${before}: the entries in between are missing`,
    { fields: { firstIndex, lastIndex, snapshotIndex } },
  )
}
