import { decodeAny } from '../../database/entries/recorded-entry.js'
import { databaseOf } from '../../database/runtime/database.js'
import { writerWatchOf } from '../../database/statements/writer-watch.js'
import type { ReplicaId } from '../../base/ids.js'
import { statementsFormat } from '../../machine/entries/entries.js'
import type { TypedMachine } from '../../machine/runtime/typed-machine.js'
import type { QueueHolder } from '../../replica/proposals/queue-waits.js'

/** Names the proposal that has just begun to hold a database's write queue. @param nameOf a replica's node; null is this one. */
export function describeHold(
  machine: TypedMachine,
  payload: Uint8Array,
  nameOf: (replica: ReplicaId | null) => string,
): QueueHolder {
  const grant = databaseOf(machine)?.writer?.granter.current
  if (grant !== undefined) return transactionsOf(grant.client ?? nameOf(grant.remoteHolder))
  if (payload[0] === statementsFormat) return { kind: 'task', name: 'statements' }
  const entry = decodeAny(payload, machine.activation)
  if (entry.kind !== 'task') return { kind: 'task', name: entry.kind }
  const { task } = entry
  if (task.op === 'transaction')
    return transactionsOf(writerWatchOf(machine).client ?? nameOf(null))
  return { kind: 'task', name: 'name' in task ? `migration ${task.name}` : `task ${task.op}` }
}

const transactionsOf = (owner: string): QueueHolder => ({
  kind: 'transaction',
  name: `transactions of ${owner}`,
})
