/** Reads the state of `_control` from its backup, without a node. */
import { Applier } from '../../apply/applier.js'
import type { CommittedBatch, StateMachine } from '../../apply/state-machine.js'
import { asIndex } from '../../base/ids.js'
import { applyControl } from '../../control-plane/apply-control.js'
import { readControlCommand } from '../../control-plane/control-command.js'
import type { ControlCommand } from '../../control-plane/control-command.js'
import { emptyControlState } from '../../control-plane/control-state.js'
import type { ControlState } from '../../control-plane/control-state.js'
import { readStoredState } from '../../control-plane/stored-state.js'
import { applierState, restoreMachine } from '../../replica/replica-start.js'
import { chooseLine, earliestOf, planRestore } from '../../snapshot/backup/catalogue.js'
import type { History } from '../../snapshot/backup/histories.js'
import { sliceBatch } from '../../wal/frames.js'
import { readIntactBase } from './intact-base.js'

/** Replays `_control` up to what had been uploaded at a time; by default all of it.
 *  @param histories of `_control`.
 *  @param warnings gets a sentence for each damaged snapshot that is passed over.
 *  @returns null if its backup does not reach back to that time.
 *  @throws ERR_BACKUP_INCOMPLETE for a gap; ERR_SNAPSHOT_CORRUPT, ERR_SNAPSHOT_REFUSED, ERR_KEY_UNKNOWN_EPOCH. */
export async function replayControl(
  histories: readonly History[],
  atMs = Infinity,
  warnings: string[] = [],
): Promise<ControlState | null> {
  const history = histories[chooseLine(histories, { atMs })]
  if (history === undefined || (atMs !== Infinity && !reachesBackTo(history, atMs))) return null
  const intact = await readIntactBase(history, planRestore(history, { atMs }), async (archived) => {
    const snapshot = await history.backup.snapshot(archived)
    await snapshot.verify()
    return snapshot
  })
  warnings.push(...intact.warnings)
  const { pieces, index } = intact.plan
  const machine = new ControlReplay()
  const start =
    intact.base === null
      ? { appliedIndex: asIndex(0) }
      : applierState(await restoreMachine(machine, intact.base))
  const applier = new Applier(machine, start)
  for (const piece of pieces) {
    const next = asIndex(applier.appliedIndex + 1)
    const count = Math.min(piece.lastIndex, index) - next + 1
    const frames = sliceBatch(await history.backup.log(piece), next, count)
    await applier.apply(frames, null)
  }
  return machine.state
}

function reachesBackTo(history: History, atMs: number): boolean {
  const earliest = earliestOf(history)
  return history.pieces.some(({ storedMs, lastIndex }) => storedMs <= atMs && lastIndex >= earliest)
}

/** Unlike the node's machine, it accepts any gate: an offline command cannot know those of the program that embeds the engine. */
class ControlReplay implements StateMachine {
  state: ControlState = emptyControlState

  apply(batch: CommittedBatch): readonly unknown[] {
    return batch.map(({ payload }) => {
      const command = commandIn(payload)
      if (command !== null) this.state = applyControl(this.state, command).state
      return null
    })
  }

  async restore(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const parts: Uint8Array[] = []
    for await (const chunk of chunks) parts.push(Buffer.from(chunk))
    this.state = readStoredState(JSON.parse(Buffer.concat(parts).toString()))
  }
}

/** Null for bytes that are no command: the nodes skipped them too. */
function commandIn(payload: Uint8Array): ControlCommand | null {
  try {
    return readControlCommand(JSON.parse(Buffer.from(payload).toString()))
  } catch {
    return null
  }
}
