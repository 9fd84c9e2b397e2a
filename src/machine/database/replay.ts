/** Applies what a call did on the leader. No command runs here. */
import type { CommittedEntry } from '../../apply/state-machine.js'
import { messageOf } from '../../base/errors.js'
import type { RecordedCall, RecordedEffects, Write } from '../entries/recorded-entry.js'
import type { SqlDatabase } from '../sqlite/database-types.js'
import { failedOutcome, isUnsupported } from '../sqlite/sql-errors.js'
import type { MachineState } from '../state/machine-state.js'
import { databaseFailed, StorageFault } from '../storage/storage.js'
import { StatementContext } from './write-recorder.js'

/** @returns false if a statement had another outcome than on the leader.
 *  @throws StorageFault, also for a statement that this node's SQLite does not support. */
export function replayCall(
  state: MachineState,
  { writes, effects, reply }: RecordedCall,
  { payload }: CommittedEntry,
): boolean {
  const { metadata, store } = state
  const context = new StatementContext(payload, metadata.nowMs)
  // First, because storing a new text changes last_insert_rowid().
  const texts = writes.map(([statement]) => metadata.statements.decode(statement))
  let isSame = true
  const replay = (database: unknown): void => {
    for (const [position, write] of writes.entries()) {
      context.select(position)
      const outcome = runWrite(database as SqlDatabase, texts[position] ?? '', write)
      if (write[1] === null ? outcome < 0 : outcome !== write[1]) isSame = false
    }
  }
  if (writes.length > 0) store.write(replay, { context, rules: metadata.rules, hasNoUndo: true })
  if (effects !== null) applyEffects(state, effects, reply)
  return isSame
}

function runWrite(database: SqlDatabase, sql: string, write: Write): number {
  try {
    return database.prepare(sql).run(...write.slice(2)).changes
  } catch (error) {
    if (error instanceof StorageFault) throw error
    const outcome = failedOutcome(error) ?? -Infinity
    if (outcome === write[1] || !isUnsupported(error)) return outcome
    // In a dispute, a majority of such nodes would outvote an acknowledged write.
    const message = `${databaseFailed}: the log holds SQL that this node cannot run (${messageOf(error)}); restart it with the SQLite version, functions and extensions of the node that wrote it`
    throw new StorageFault('failure', message, error)
  }
}

function applyEffects(
  { metadata }: MachineState,
  effects: RecordedEffects,
  reply: Uint8Array,
): void {
  const { key, fired, timers, events } = effects
  if (fired !== undefined) metadata.timers.delete(fired)
  for (const change of timers) metadata.timers.change(change)
  for (const event of events) metadata.events.add(event)
  if (key !== undefined)
    metadata.keys.remember(key.key, { ...key, reply }, metadata.activation.keysMax)
}
