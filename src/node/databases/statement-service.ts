import { databaseOf } from '../../database/runtime/database.js'
import type { Database } from '../../database/runtime/database.js'
import { ServedSnapshot } from '../../database/runtime/snapshots.js'
import { writerWatchOf } from '../../database/statements/writer-watch.js'
import { ClustorError } from '../../base/errors.js'
import { invalidArgument, isBytes } from '../../base/values.js'
import { encodeResult } from '../../machine/codec/replies.js'
import {
  failureReply,
  isMissingOutcome,
  transactionLost,
} from '../../database/statements/transactions.js'
import type { RemoteWriter } from '../../database/statements/transactions.js'
import { unpackData } from '../../database/tasks/sql-operation.js'
import { encodeTask } from '../../database/tasks/task-entry.js'
import type { TypedMachine } from '../../machine/runtime/typed-machine.js'
import type { ReplyPage, StatementsRequest } from '../../machine/entries/sql-partition.js'
import type { StepList } from '../../database/statements/steps.js'
import type { Replica } from '../../replica/replica.js'
import type { RoleCheck } from '../../transport/wire/client-service.js'
import { readInteger, readText } from '../../transport/wire/control-codec.js'
import type { ControlMap } from '../../transport/wire/control-codec.js'
import { ReplyPages } from './reply-pages.js'
import { RequestChunks } from './request-chunks.js'
import { lockSteps } from './write-lock-service.js'
import type { LockStep } from './write-lock-service.js'
import { typedMachineOf } from '../partitions/typed-replica.js'

/** Those that are open or wait for the write lock. */
const transactionsMax = 1_024
const idLengthMax = 64
const clientLengthMax = 200

/** Serves the operation `statements` of one replica: the reads and the interactive transactions of libraries. */
export class StatementService {
  readonly #replica: Replica
  readonly #pages = new ReplyPages()
  readonly #transactions = new Map<string, RemoteWriter | ServedSnapshot>()
  readonly #chunks = new RequestChunks()
  /** Why the latest lost transactions were rolled back, by id, oldest first. */
  readonly #losses = new Map<string, ClustorError>()

  constructor(replica: Replica) {
    this.#replica = replica
  }

  async answer(request: ControlMap, checkRole: RoleCheck): Promise<ReplyPage> {
    const step = readText(request, 'step') as StatementsRequest['step'] | 'chunk'
    if (step === 'chunk') return this.#addChunk(request, checkRole)
    if (step === 'begin') return this.#beginAndRun(request, checkRole)
    if (step !== 'page')
      return this.#pages.first(await this.#reply(step, this.#withChunks(request), checkRole))
    const page = this.#pages.next(idOf(request), readInteger(request, 'offset'))
    if (page !== null) return page
    this.#assertLeader()
    const message = 'the rest of a large result was lost with its leader; run the query again'
    throw new ClustorError('ERR_NOT_FOUND', message)
  }

  #addChunk(request: ControlMap, checkRole: RoleCheck): ReplyPage {
    this.#assertLeader()
    const { statements, writer } = this.#parts().database
    statements.assertAllowed('read', checkRole)
    if (writer?.ports.usesLimitsGate() !== true)
      throw new ClustorError('ERR_GATE_CLOSED', 'chunks need the gate transaction-limits')
    this.#chunks.add(idOf(request), readInteger(request, 'offset'), dataOf(request))
    return { bytes: encodeResult(null) }
  }

  #withChunks(request: ControlMap): ControlMap {
    if (!('chunks' in request)) return request
    const id = readText(request, 'chunks')
    const data = this.#chunks.finish(id, readInteger(request, 'offset'), dataOf(request))
    return { ...request, data }
  }

  async #reply(step: string, request: ControlMap, checkRole: RoleCheck): Promise<Uint8Array> {
    if (step === 'query') {
      return this.#replica.read(() => {
        const { database } = this.#parts()
        database.statements.assertAllowed('read', checkRole)
        const timeoutMs = 'timeoutMs' in request ? readInteger(request, 'timeoutMs') : undefined
        return database.statements.query(stepsOf(request), timeoutMs)
      })
    }
    const id = idOf(request)
    const lockStep = lockSteps.get(step)
    if (lockStep !== undefined) {
      checkRole('member')
      return this.#runLockStep(lockStep, id, request)
    }
    // Only its caller knows the id of an open transaction, so the steps after `begin` need no role.
    const known = this.#transactions.get(id)
    switch (step) {
      case 'run':
        if (known !== undefined)
          return known.run(readInteger(request, 'sequence'), stepsOf(request))
        this.#assertLeader()
        return failureReply(this.#losses.get(id) ?? transactionLost('leader-changed'))
      case 'commit':
        return (
          (await known?.commit(readInteger(request, 'sequence'))) ??
          this.#findOutcome(id, readInteger(request, 'base'), checkRole)
        )
      case 'rollback':
        if (known === undefined) this.#assertLeader()
        known?.rollback()
        return encodeResult(null)
      default:
        throw invalidArgument('step', step, 'a step of the operation statements')
    }
  }

  async #runLockStep(step: LockStep, id: string, request: ControlMap): Promise<Uint8Array> {
    const { writer } = this.#parts().database
    if (writer === null)
      throw new ClustorError('ERR_UNAVAILABLE', `${this.#replica.name} is not open yet`)
    try {
      return await step(writer.granter, id, request)
    } catch (error) {
      this.#replica.stopIfInvariant(error)
      throw error
    }
  }

  async #beginAndRun(request: ControlMap, checkRole: RoleCheck): Promise<ReplyPage> {
    const id = idOf(request)
    const list = 'data' in request ? stepsOf(request) : null
    const bytes = await this.#begin(id, request, checkRole)
    const transaction = this.#transactions.get(id)
    if (transaction === undefined || transaction instanceof ServedSnapshot) return { bytes }
    const isAllowed = this.#parts().database.writer?.ports.usesLimitsGate() === true
    const first = transaction.runFirst?.(isAllowed ? list : null)
    return first ? { ...this.#pages.first(first.bytes), begun: first.begun } : { bytes }
  }

  /** The read keeps a deposed leader from showing old rows to a transaction that never commits. */
  async #begin(id: string, request: ControlMap, checkRole: RoleCheck): Promise<Uint8Array> {
    const parts = await this.#replica.read(() => this.#parts())
    const { statements, logsPages } = parts.database
    const isReadOnly = request['isReadOnly'] === true && logsPages
    statements.assertAllowed(isReadOnly ? 'read' : 'write', checkRole)
    const known = this.#transactions.get(id)
    if (known !== undefined) return known.begun
    // The client repeats this until it reaches the next leader.
    if (isReadOnly && this.#replica.isTransferring)
      throw new ClustorError('ERR_BUSY', 'the leadership is being transferred; try again')
    const snapshot = isReadOnly ? statements.snapshots.open() : null
    if (snapshot !== null) {
      const served = new ServedSnapshot(snapshot)
      this.#transactions.set(id, served)
      snapshot.onEnd(() => this.#forget(id, snapshot.loss))
      snapshot.onEnd(this.#replica.addReader())
      return served.begun
    }
    if (isReadOnly) statements.assertAllowed('write', checkRole)
    if (this.#transactions.size >= transactionsMax) {
      const message = `${transactionsMax} transactions are waiting for ${this.#replica.name}; start fewer at a time`
      return failureReply(new ClustorError('ERR_BUSY', message))
    }
    const options = { areKeysOff: request['areKeysOff'] === true, client: clientOf(request) }
    const transaction = parts.database.beginRemote(id, options)
    this.#transactions.set(id, transaction)
    const forget = (): void => this.#forget(id, transaction.loss)
    const forgotten = transaction.ended.then(forget, forget)
    const watch = writerWatchOf(parts.machine)
    watch.waitingCount += 1
    const [begun] = await Promise.allSettled([transaction.begun])
    watch.waitingCount -= 1
    if (logsPages === parts.database.logsPages) return transaction.begun
    // The log was switched while the transaction waited.
    if (begun.status === 'fulfilled') transaction.rollback()
    await forgotten
    return this.#begin(id, request, checkRole)
  }

  #forget(id: string, loss: ClustorError | null): void {
    this.#transactions.delete(id)
    if (loss === null) return
    const [oldest] = this.#losses.keys()
    if (oldest !== undefined && this.#losses.size === transactionsMax) this.#losses.delete(oldest)
    this.#losses.set(id, loss)
  }

  /** Asks through the log. Once that entry is committed, the transaction is either before it, or can never commit. */
  async #findOutcome(id: string, base: number, checkRole: RoleCheck): Promise<Uint8Array> {
    const { machine, database } = await this.#replica.read(() => this.#parts())
    database.statements.assertAllowed('write', checkRole)
    const entry = encodeTask({ op: 'find-outcome', id, base })
    const { result } = await machine.privileged('task', () => this.#replica.propose(entry))
    const reply = result as Uint8Array
    const loss = this.#losses.get(id)
    return loss !== undefined && isMissingOutcome(reply) ? failureReply(loss) : reply
  }

  /** A client that has lost its connection may ask any node about what the leader holds. */
  #assertLeader(): void {
    if (this.#replica.leadingTerm === 0) throw this.#replica.notLeader()
  }

  #parts(): { readonly machine: TypedMachine; readonly database: Database } {
    const replica = this.#replica
    const machine = typedMachineOf(replica)
    const database = databaseOf(machine)
    if (machine !== undefined && database !== null) return { machine, database }
    const message = `partition ${replica.name} is not a database; create one with defineDatabase or clustor sql create`
    throw new ClustorError('ERR_MACHINE_MISMATCH', message, { fields: { partition: replica.name } })
  }
}

function idOf(request: ControlMap): string {
  const id = readText(request, 'id')
  if (id.length <= idLengthMax) return id
  throw invalidArgument('id', id, `at most ${idLengthMax} characters`)
}

const clientOf = ({ client }: ControlMap): string =>
  typeof client === 'string'
    ? client.slice(0, clientLengthMax).replace(/\p{C}/gu, '?')
    : 'a remote client'

const stepsOf = (request: ControlMap): StepList => unpackData(dataOf(request)) as StepList

function dataOf({ data }: ControlMap): Uint8Array {
  if (isBytes(data)) return data
  throw invalidArgument('data', data, 'bytes')
}
