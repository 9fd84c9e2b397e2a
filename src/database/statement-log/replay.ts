/** Applies what a call did on the leader. No command runs here. */
import type { CommittedEntry } from '../../apply/state-machine.js'
import type { RecordedCall, RecordedEffects } from '../entries/recorded-entry.js'
import type { MachineState } from '../../machine/state/machine-state.js'
import { sqliteStoreOf } from '../../sqlite/store.js'
import { replayWrite } from './logged-writes.js'
import { statementTableOf } from './statement-table.js'
import { StatementContext } from './write-recorder.js'

/** @returns false if a statement had another outcome than on the leader.
 *  @throws StorageFault, also for a statement that this node's SQLite does not support. */
export function replayCall(
  state: MachineState,
  { writes, effects, reply }: RecordedCall,
  { payload }: CommittedEntry,
): boolean {
  const { metadata } = state
  const disk = sqliteStoreOf(state)
  const context = new StatementContext(payload, metadata.nowMs)
  // First, because storing a new text changes last_insert_rowid().
  const table = statementTableOf(metadata)
  const texts = writes.map(({ statement }) => table.decode(statement))
  let isSame = true
  const replay = (): void => {
    for (const [position, write] of writes.entries()) {
      context.select(position, write.results)
      if (!replayWrite(disk.runner, metadata.rules, texts[position] ?? '', write)) isSame = false
    }
  }
  const { loggedResult } = context
  if (writes.length > 0)
    disk.write(replay, { context, loggedResult, rules: metadata.rules, hasNoUndo: true })
  if (effects !== null) applyEffects(state, effects, reply)
  return isSame
}

function applyEffects(
  { metadata }: MachineState,
  effects: RecordedEffects,
  reply: Uint8Array,
): void {
  const { key, fired, engine, timers, events } = effects
  if (engine !== undefined) metadata.database.engine = engine
  if (fired !== undefined) metadata.timers.delete(fired)
  for (const change of timers) metadata.timers.change(change)
  for (const event of events) metadata.events.add(event)
  if (key !== undefined)
    metadata.keys.remember(key.key, { ...key, reply }, metadata.activation.keysMax)
}
