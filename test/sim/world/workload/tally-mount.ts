/** An addition as a mounted connection makes it. A real connection would block the simulator's only thread, so this one reads the
 *  committed pages through the replica, and runs its SQL when its draft is adopted. The node's side is the real one. */
import { setTimeout as pause } from 'node:timers/promises'

import { Deadline } from '../../../../src/database/mount/deadline.js'
import type { MountedDatabase } from '../../../../src/database/mount/mounted-database.js'
import { ThreadWriter } from '../../../../src/database/mount/thread-writer.js'
import type { Draft } from '../../../../src/database/mount/draft.js'
import type { WriteLock } from '../../../../src/database/write-lock/write-lock.js'
import type { SqlValue } from '../../../../src/database/statements/steps.js'
import { ClustorError } from '../../../../src/index.js'
import type { Node } from '../../../../src/index.js'
import { StorageFault } from '../../../../src/machine/storage/storage.js'
import { OpenTransactions } from '../../../../src/database/runtime/open-transactions.js'
import { mountedDatabase } from '../../../../src/node/databases/mounts.js'
import { PendingPartition } from '../../../../src/node/partitions/pending-partition.js'
import type { Replica } from '../../../../src/replica/replica.js'
import type { SqlDatabase } from '../../../../src/sqlite.js'
import { headAt, insertRow, receiptOf, selectLastRow, updateLatest } from './tally-transaction.js'
import type { TransactionResult, TransactionStyle } from './tally-transaction.js'
import { replaceBallast, typedPartition } from './tally.js'
import type { Addition } from './tally.js'

const neverClosed = new AbortController().signal
/** Those of SQLite's own busy handler. */
const busyDelaysMs = [1, 2, 5, 10, 15, 20, 25, 25, 25, 50, 50, 100]
const deadline = (): Deadline => new Deadline(3_000, neverClosed)
const rowOf = (database: SqlDatabase, sql: string, ...values: number[]): SqlValue[] =>
  Object.values(database.prepare<Record<string, SqlValue>>(sql).all(...values)[0] ?? {})

export class SimulatedMount {
  readonly #database: MountedDatabase
  readonly #writer: ThreadWriter
  #isTurnTaken = false

  constructor(node: Node) {
    const database = (this.#database = mountedDatabase(typedPartition, () => {
      const partition = node.partition(typedPartition)
      return partition instanceof PendingPartition ? undefined : (partition as Replica | undefined)
    }))
    this.#writer = new ThreadWriter({
      database,
      client: 'a mount',
      transactions: new OpenTransactions(0),
      isWriting: () => true,
      recallLock: () => false,
      onIdle: () => undefined,
    })
  }

  /** As one of several connections of `otherDrivers`, which share the lock of their process. One that finds it taken reads
   *  again at each attempt of its busy handler, and so beside the commit of another. */
  async addInTurn(addition: Addition, style: TransactionStyle): Promise<TransactionResult> {
    for (const delayMs of busyDelaysMs) {
      if (!this.#isTurnTaken) {
        this.#isTurnTaken = true
        return this.add(addition, style, { withholdsResult: false }).finally(
          () => (this.#isTurnTaken = false),
        )
      }
      const result = await this.#readHead()
      if (addition.throws || result.head === null) return result
      await pause(delayMs)
    }
    return { outcome: 'not-applied', head: null }
  }

  /** @param withholdsResult whether its driver is wrapped, so that a kept lock needs no read unless nothing is committed. */
  async add(
    addition: Addition,
    { pauseMs }: TransactionStyle,
    { withholdsResult } = { withholdsResult: true },
  ): Promise<TransactionResult> {
    let isCommitting = false
    try {
      const { lock, wasKept } = await this.#writer.lock(deadline())
      if (wasKept && (addition.throws || !withholdsResult)) await this.#database.read(deadline())
      const [latest, last] = lock.host.machine.state.disk.read((database) =>
        ['SELECT text FROM latest', selectLastRow].map((sql) =>
          rowOf(database as SqlDatabase, sql),
        ),
      )
      const draft = draftOf(addition, lock)
      await pause(pauseMs)
      if (addition.throws) {
        this.#writer.release()
        return { outcome: 'not-applied', head: headAt(last!) }
      }
      isCommitting = true
      await this.#writer.commit(draft, deadline())
      return { outcome: receiptOf(draft.inserted, latest!), head: headAt(last!) }
    } catch (error) {
      this.#writer.release()
      return failureOf(error, { isCommitting })
    }
  }

  async #readHead(): Promise<TransactionResult> {
    try {
      const last = await this.#database.query(deadline(), ({ state }) =>
        state.disk.read((database) => rowOf(database as SqlDatabase, selectLastRow)),
      )
      return { outcome: 'not-applied', head: headAt(last) }
    } catch (error) {
      return failureOf(error, { isCommitting: false })
    }
  }
}

function failureOf(error: unknown, { isCommitting }: { isCommitting: boolean }): TransactionResult {
  if (error instanceof StorageFault) return { outcome: 'not-applied', head: null }
  if (!(error instanceof ClustorError) || error.effect === 'defect') throw error
  return {
    outcome: isCommitting && error.code === 'ERR_PROPOSAL_LOST' ? 'unknown' : 'not-applied',
    head: null,
  }
}

function draftOf(
  { id, text }: Addition,
  { log: base }: WriteLock,
): Draft & { inserted: SqlValue[] } {
  const checksum = base.newestChecksum
  return {
    changesSchema: false,
    inserted: [],
    adopt(log, { connection }) {
      if (log !== base || log.newestChecksum !== checksum) return false
      connection.begin()
      connection.call((database) => {
        this.inserted = rowOf(database, insertRow('plain'), id)
        database.prepare(updateLatest).run(text)
        for (const sql of replaceBallast(id)) database.exec(sql)
      }, {})
      connection.commit()
      return true
    },
  }
}
