/** Serves the reads and transactions of a handle from this node's replica where that can, and otherwise from the leader. */
import { setImmediate as nextTurn } from 'node:timers/promises'

import { ClustorError } from '../../base/errors.js'
import type { ClientStatements } from '../../database/runtime/client-statements.js'
import { databaseOf } from '../../database/runtime/database.js'
import type { OpenTransactions } from '../../database/runtime/open-transactions.js'
import type { Snapshot } from '../../database/runtime/snapshots.js'
import type { PageTransaction } from '../../database/write-lock/page-transaction.js'
import type { StepList } from '../../database/statements/steps.js'
import { unpackData } from '../../database/tasks/sql-operation.js'
import { isUnknownCall } from '../../machine/codec/replies.js'
import type {
  LocalWish,
  ReplyPage,
  SqlCallOptions,
  SqlPartition,
} from '../../machine/entries/sql-partition.js'
import type { MachineAccess, MachineQueryOptions } from '../../machine/handle.js'
import { liveMark } from '../../machine/runtime/live-queries.js'
import type { TypedMachine } from '../../machine/runtime/typed-machine.js'
import { isStalledRead } from '../../replica/reads/stalled-read.js'
import type { Replica } from '../../replica/replica.js'
import { typedMachineOf } from '../partitions/typed-replica.js'

interface Ways<Value> {
  here(machine: TypedMachine): Value | Promise<Value>
  elsewhere(): Value | Promise<Value>
  /** Used instead of `elsewhere` while the replica cannot catch up. With null, the read waits for the replica. */
  meanwhile?(): Promise<Value | null>
}

const faultCodes = ['ERR_CLOSED', 'ERR_UNAVAILABLE', 'ERR_APPLY_FAULT']
/** A transaction whose replica needs longer runs on the leader. */
const confirmationMs = 1_000

/** When the newest linearizable read began that a replica has served. It has every write that was acknowledged by then. */
const confirmedMs = new WeakMap<Replica, number>()

/** @param replicaOf returns this node's replica of the partition, which may come and go.
 *  @param isBehind tells whether the replica lacks a write from before the handle. Even a `local` query must see that write. */
export function localAccess(
  remote: Required<MachineAccess>,
  replicaOf: () => Replica | undefined,
  transactions: OpenTransactions,
  isBehind: () => boolean,
): Required<MachineAccess> & SqlPartition {
  const sendToLeader = transactions.watch(remote.statements)
  const effective = (options: MachineQueryOptions): MachineQueryOptions =>
    options.consistency === 'local' && isBehind()
      ? { ...options, consistency: 'linearizable' }
      : options
  return {
    ...remote,
    query: (request, given) => {
      const options = effective(given)
      return read(replicaOf(), options, {
        here: (machine) => machine.query(request, options.timeoutMs),
        elsewhere: () => remote.query(request, options),
        meanwhile: () => unlessLocalOnly(remote.query(request, options)),
      })
    },
    statements: (request, options) => {
      if (request.step !== 'query') return sendToLeader(request, options)
      return read<ReplyPage>(replicaOf(), options, {
        here: (machine) => ({
          bytes: statementsOf(machine).query(
            unpackData(request.data) as StepList,
            options.timeoutMs,
          ),
        }),
        elsewhere: () => remote.statements(request, options),
      })
    },
    queryHere: (list, options) =>
      read<object | null>(replicaOf(), options, {
        here: (machine) => {
          const outcomes = statementsOf(machine).queryUnencoded(list as StepList, options.timeoutMs)
          if (outcomes instanceof ClustorError) throw outcomes
          return outcomes
        },
        elsewhere: () => null,
      }),
    beginHere: async (wish) => {
      const end = transactions.add()
      let transaction: Snapshot | PageTransaction | null = null
      try {
        transaction = await beginOn(replicaOf(), wish)
        return transaction
      } finally {
        if (transaction === null) end()
        else transaction.onEnd(end)
      }
    },
  }
}

async function beginOn(
  replica: Replica | undefined,
  wish: LocalWish,
): Promise<Snapshot | PageTransaction | null> {
  if (wish.isReadOnly === true)
    return read(
      replica,
      {},
      {
        here: (machine) => statementsOf(machine).snapshots.open(),
        elsewhere: () => null,
      },
    )
  const queue = databaseOf(typedMachineOf(replica))?.writer?.queue
  if (!queue?.log) return null
  if (wish.readsCommitted === true && !(await isCurrent(replica))) return null
  return queue.begin(wish)
}

/** Whether the replica has every write that was acknowledged before this call. A deposed leader could grant the lock without them. */
function isCurrent(replica: Replica | undefined): Promise<boolean> {
  const ways = { here: () => true, elsewhere: () => false }
  return read(replica, { timeoutMs: confirmationMs }, ways).catch(() => false)
}

/** @returns null if only this node can run the query: the leader's code lacks it, or its input is too large to send. */
async function unlessLocalOnly(answer: Promise<Uint8Array>): Promise<Uint8Array | null> {
  try {
    const reply = await answer
    const result = reply[0] === liveMark ? reply.subarray(1) : reply
    return result.length > 0 && isUnknownCall(result) ? null : reply
  } catch (error) {
    if (error instanceof ClustorError && error.code === 'ERR_TOO_LARGE') return null
    throw error
  }
}

async function read<Value>(
  replica: Replica | undefined,
  { consistency, timeoutMs, signal, ageMsMax = 0 }: MachineQueryOptions & SqlCallOptions,
  ways: Ways<Value>,
): Promise<Value> {
  const machine = typedMachineOf(replica)
  if (replica === undefined || machine === undefined || replica.isStopped) return ways.elsewhere()
  if (consistency !== 'local' && (replica.applyError !== null || machine.isConverting))
    return ways.elsewhere()
  try {
    if (consistency === 'local') return await ways.here(machine)
    const startMs = performance.now()
    if (startMs - (confirmedMs.get(replica) ?? -Infinity) < ageMsMax) {
      // A loop of reads that never waits would keep the node from its heartbeats.
      await nextTurn()
      return await ways.here(machine)
    }
    const serve = (): Value | Promise<Value> => {
      confirmedMs.set(replica, Math.max(startMs, confirmedMs.get(replica) ?? startMs))
      return ways.here(machine)
    }
    try {
      return await replica.readUnlessStalled(serve, { timeoutMs, signal })
    } catch (error) {
      if (ways.meanwhile === undefined || !isStalledRead(error)) throw error
    }
    const answer = await ways.meanwhile()
    if (answer !== null) return answer
    const leftMs = timeoutMs && Math.max(1, Math.ceil(startMs + timeoutMs - performance.now()))
    return await replica.read(serve, { timeoutMs: leftMs, signal, forward: true })
  } catch (error) {
    // The partition is being moved away or repaired here, its database has failed, or it cannot catch up.
    if (error instanceof ClustorError && faultCodes.includes(error.code)) return ways.elsewhere()
    throw error
  }
}

function statementsOf(machine: TypedMachine): ClientStatements {
  const database = databaseOf(machine)
  if (database === null) throw new ClustorError('ERR_UNAVAILABLE', 'this replica has no database')
  database.statements.assertSupported()
  return database.statements
}
