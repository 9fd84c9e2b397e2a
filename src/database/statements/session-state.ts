/** What a SQLite connection remembers between statements. A library's connection keeps it, and sends it with its requests, so any node
 *  can run the next one. */
import type { ClientSql } from './client-sql.js'
import type { Switches } from './pragmas.js'
import type { Counters, StepResult } from './steps.js'

export interface SessionState {
  readonly areKeysOff: boolean
  /** Absent until one is set. */
  readonly switches?: Switches | undefined
  readonly counters: Counters
}

export const zeroCounters: Counters = [0n, 0]
export const newSession: SessionState = { areKeysOff: false, counters: zeroCounters }

/** After a statement that has succeeded. */
export function countersAfter(counters: Counters, sql: ClientSql, result: StepResult): Counters {
  if (sql.kind !== 'write' || result.lastRowId === undefined) return counters
  return [result.lastRowId, sql.countsRows ? (result.changes ?? 0) : counters[1]]
}

/** After a statement that has succeeded. */
export function switchesAfter(
  switches: Switches | undefined,
  sql: ClientSql,
): Switches | undefined {
  if (sql.kind === 'set-switch') return { ...switches, [sql.name]: sql.isOn }
  return sql.kind === 'commit' || sql.kind === 'rollback' ? afterTransaction(switches) : switches
}

/** SQLite resets `defer_foreign_keys` when a transaction ends. */
export function afterTransaction(switches: Switches | undefined): Switches | undefined {
  if (switches?.defer_foreign_keys === undefined) return switches
  const { defer_foreign_keys: _, ...others } = switches
  return Object.keys(others).length === 0 ? undefined : others
}

/** The state of a client whose concurrent calls each have a connection. A call begins with this state, and the others see its changes
 *  only when it has ended, so a batch that turns foreign keys off and on again affects no other call. */
export class SharedState {
  current = newSession

  /** Takes what a connection has changed. */
  merge(before: SessionState, after: SessionState): void {
    if (after === before) return
    const { areKeysOff, switches, counters } = this.current
    const latest = <Value>(own: Value, old: Value, changed: Value): Value =>
      changed === old ? own : changed
    this.current = {
      areKeysOff: latest(areKeysOff, before.areKeysOff, after.areKeysOff),
      switches: mergeSwitches(switches, before.switches, after.switches),
      counters: [
        latest(counters[0], before.counters[0], after.counters[0]),
        after.counters === before.counters ? counters[1] : after.counters[1],
      ],
    }
  }
}

function mergeSwitches(
  own: Switches | undefined,
  before: Switches | undefined,
  after: Switches | undefined,
): Switches | undefined {
  if (after === before) return own
  const changed = Object.entries(after ?? {}).filter(
    ([name, isOn]) => before?.[name as keyof Switches] !== isOn,
  )
  const kept = after?.defer_foreign_keys === undefined ? afterTransaction(own) : own
  return changed.length === 0 ? kept : { ...kept, ...Object.fromEntries(changed) }
}
