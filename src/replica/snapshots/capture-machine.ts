/** The state machine's part of a snapshot. */
import { durableIndexOf, snapshotChunks } from '../../apply/machine-output.js'
import { chunkOwnershipOf } from '../../apply/packed-methods.js'
import { stageState } from '../../apply/pinned-state.js'
import type { Pinning } from '../../apply/pinned-state.js'
import { syncState } from '../../apply/state-machine.js'
import type { SnapshotMoment, StateMachine } from '../../apply/state-machine.js'
import { ClustorError } from '../../base/errors.js'
import { discard } from '../../os/lent-bytes.js'
import type { Ownership } from '../../os/lent-bytes.js'

/** @throws ERR_SNAPSHOT_UNSUPPORTED, ERR_SNAPSHOT_UNAVAILABLE */
export function assertCapturable(machine: StateMachine, at: SnapshotMoment): void {
  if (machine.snapshot === undefined) throw unsupported()
  if (machine.restore === undefined && machine.durableIndex === undefined) throw notRestorable()
  if (at.index === 0) throw nothingApplied()
  // After a start its files are ahead of the replay. With the lower index stored, the next start would apply entries twice.
  if (machine[syncState] !== undefined && durableIndexOf(machine) > at.index) throw stillReplaying()
}

/** Between two batches. The machine's first chunk is taken here: a generator runs only then.
 *  @returns null if the machine keeps the state in its own files instead. They are durable after its `flushState`. */
export async function captureMachine(
  machine: StateMachine & Pinning,
  at: SnapshotMoment,
  { maySync, onPiece }: { readonly maySync: boolean; readonly onPiece: (bytes: number) => void },
): Promise<AsyncIterable<Uint8Array> | null> {
  if (maySync && (await (machine[stageState]?.(at) ?? machine[syncState]?.(at)))) {
    const durableIndex = durableIndexOf(machine)
    if (durableIndex < at.index) throw notDurable(durableIndex, at.index)
    return null
  }
  const chunks = snapshotChunks(machine.snapshot?.(at))
  return rest(await chunks.next(), chunks, onPiece, chunkOwnershipOf(machine, 'snapshot'))
}

async function* rest(
  first: IteratorResult<Uint8Array, unknown>,
  chunks: AsyncIterator<Uint8Array>,
  onPiece: (bytes: number) => void,
  ownership: Ownership,
): AsyncGenerator<Uint8Array, void, undefined> {
  try {
    for (let next = first; next.done !== true; next = await chunks.next()) {
      onPiece(next.value.length)
      yield next.value
      // It has been copied.
      if (ownership === 'borrow') discard(next.value)
    }
  } finally {
    await chunks.return?.()
  }
}

const unsupported = (): ClustorError =>
  new ClustorError(
    'ERR_SNAPSHOT_UNSUPPORTED',
    'the state machine has no method snapshot, so its log is kept whole',
  )

const notRestorable = (): ClustorError =>
  new ClustorError(
    'ERR_SNAPSHOT_UNSUPPORTED',
    'the state machine has snapshot() but no restore(), so it could not start from a snapshot; add restore()',
  )

const nothingApplied = (): ClustorError =>
  new ClustorError('ERR_SNAPSHOT_UNAVAILABLE', 'nothing is applied yet: there is no state to keep')

const notDurable = (durableIndex: number, index: number): ClustorError =>
  new ClustorError(
    'ERR_INVALID_RETURN_VALUE',
    `the state machine's durableIndex() is ${durableIndex} after syncState at entry ${index}; store that index with the state`,
    { fields: { method: 'durableIndex' } },
  )

const stillReplaying = (): ClustorError =>
  new ClustorError(
    'ERR_SNAPSHOT_UNAVAILABLE',
    "the state machine's files hold entries that the replica has not reached since its start; try again when it has caught up",
  )
