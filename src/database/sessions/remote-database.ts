/** Sends steps to a partition. Every failure becomes a `SqlFailure`, whose code says whether anything was changed. */
import { randomUUID } from 'node:crypto'
import { setImmediate as nextTurn } from 'node:timers/promises'

import { ClustorError } from '../../base/errors.js'
import type { ErrorCode } from '../../base/errors.js'
import { decodeReply } from '../../machine/codec/replies.js'
import { packData } from '../tasks/sql-operation.js'
import { encodeStatements } from '../statements/statements-entry.js'
import { stepErrorOf } from '../statements/run-steps.js'
import { msSinceOwnWrite, noteOwnWrite } from '../../machine/entries/own-writes.js'
import type {
  SqlCallOptions,
  SqlPartition,
  StatementsRequest,
} from '../../machine/entries/sql-partition.js'
import { transactionWaitMs } from '../statements/steps.js'
import type { StepError, StepList, StepOutcomes } from '../statements/steps.js'
import type { PageTransaction } from '../turns/page-transaction.js'

/** An interactive transaction. After a failure it must be abandoned. */
export interface SessionTransaction {
  run(list: StepList): Promise<StepOutcomes>
  commit(): Promise<void>
  /** @throws if it has read writes that were then lost. */
  rollback(): Promise<void>
  /** Rolls back, unless it has ended. */
  abandon(): Promise<void>
  /** Ends one that has not written. @throws unless what it has read was current, and is committed. */
  finishReading(): Promise<void>
}

export class SqlFailure extends Error implements StepError {
  readonly code: string

  constructor({ code, message }: StepError) {
    super(message)
    this.code = code
  }
}

/** Leaves room for the other fields in a frame of 4 MiB. */
const stepsBytesMax = 3 * 1024 * 1024
/** The leader ends a wait for the turn, and this allows for an election before it. */
const beginTimeoutMs = transactionWaitMs + 10_000
/** A rollback that is lost only leaves the transaction to its idle limit. */
const rollbackTimeoutMs = 1_000

/** The statements of a transaction on this node never wait, so they would keep it from its heartbeats. */
const busyMsMax = 20

const noOptions = {}

const sqliteCodes: Partial<Record<ErrorCode, string>> = {
  ERR_ABORTED: 'SQLITE_BUSY',
  ERR_NOT_FOUND: 'SQLITE_BUSY',
  ERR_FORBIDDEN: 'SQLITE_AUTH',
  ERR_TOO_LARGE: 'SQLITE_TOOBIG',
  ERR_DISK_FULL: 'SQLITE_FULL',
  ERR_FROZEN: 'SQLITE_READONLY',
}

export class RemoteDatabase {
  readonly #partition: SqlPartition
  readonly #staleMs: number

  /** @param staleMs how old the state of a query may be; with 0 it is linearizable. */
  constructor(partition: SqlPartition, staleMs = 0) {
    this.#partition = partition
    this.#staleMs = staleMs
  }

  async query(list: StepList): Promise<StepOutcomes> {
    const partition = this.#partition
    const options =
      this.#staleMs === 0
        ? noOptions
        : { ageMsMax: Math.min(this.#staleMs, msSinceOwnWrite(partition.partition)) }
    try {
      const outcomes = await partition.queryHere?.(list, options)
      if (outcomes) return outcomes as StepOutcomes
    } catch (error) {
      throw error instanceof ClustorError ? failureOf(error) : error
    }
    return (await ask(partition, { step: 'query', data: packSteps(list) }, options)) as StepOutcomes
  }

  /** One log entry, which is applied exactly once. */
  async write(list: StepList): Promise<StepOutcomes> {
    try {
      const { result } = await this.#partition.propose(encodeStatements(list), {})
      noteOwnWrite(this.#partition.partition)
      return decodeReply(result, 'SQL') as StepOutcomes
    } catch (error) {
      const isTooLarge = error instanceof ClustorError && error.code === 'ERR_TOO_LARGE'
      const here = isTooLarge ? await this.#beginHere({ areKeysOff: false }) : null
      if (here === null) throw writeFailure(error)
      const outcomes = await here.run(list)
      await here.commit()
      return outcomes
    }
  }

  /** Resolves when it is the transaction's turn. */
  async begin({ areKeysOff }: { readonly areKeysOff: boolean }): Promise<SessionTransaction> {
    const here = await this.#beginHere({ areKeysOff })
    if (here !== null) return here
    const id = randomUUID()
    const request = { step: 'begin', id, areKeysOff } as const
    const base = await ask(this.#partition, request, { timeoutMs: beginTimeoutMs })
    return new RemoteTransaction(this.#partition, id, base as number)
  }

  async #beginHere(options: { readonly areKeysOff: boolean }): Promise<LocalTransaction | null> {
    const partition = this.#partition
    try {
      const transaction = (await partition.beginHere?.(options)) as PageTransaction | undefined
      return transaction ? new LocalTransaction(partition.partition, transaction) : null
    } catch (error) {
      throw writeFailure(error)
    }
  }
}

/** It runs on this node's replica. */
class LocalTransaction implements SessionTransaction {
  readonly #partition: string
  readonly #transaction: PageTransaction
  #busySinceMs = performance.now()

  constructor(partition: string, transaction: PageTransaction) {
    this.#partition = partition
    this.#transaction = transaction
  }

  async run(list: StepList): Promise<StepOutcomes> {
    if (performance.now() - this.#busySinceMs > busyMsMax) {
      await nextTurn()
      this.#busySinceMs = performance.now()
    }
    try {
      return this.#transaction.run(list)
    } catch (error) {
      throw writeFailure(error)
    }
  }

  async commit(): Promise<void> {
    const violation = await this.#transaction.commit().catch(throwWriteFailure)
    noteOwnWrite(this.#partition)
    if (violation !== null) throw rolledBackFor(violation)
  }

  rollback(): Promise<void> {
    return this.#transaction.rollback().catch(throwWriteFailure)
  }

  abandon(): Promise<void> {
    this.#transaction.abort()
    return Promise.resolve()
  }

  async finishReading(): Promise<void> {
    await this.#transaction.commit().catch(throwWriteFailure)
  }
}

/** It runs on the leader, which has confirmed its leadership and applied its whole log before. */
class RemoteTransaction implements SessionTransaction {
  readonly #partition: SqlPartition
  readonly #id: string
  /** The index of the last entry before it. */
  readonly #base: number
  #sequence = 0

  constructor(partition: SqlPartition, id: string, base: number) {
    this.#partition = partition
    this.#id = id
    this.#base = base
  }

  async run(list: StepList): Promise<StepOutcomes> {
    const request = { id: this.#id, sequence: ++this.#sequence, data: packSteps(list) }
    return (await ask(this.#partition, { step: 'run', ...request })) as StepOutcomes
  }

  /** Only a leader's reply is certain. Any other failure may have followed the commit. */
  async commit(): Promise<void> {
    const request = { id: this.#id, sequence: this.#sequence, base: this.#base }
    let violation: StepError | null
    let reply: Uint8Array | undefined
    try {
      reply = (await this.#partition.statements({ step: 'commit', ...request }, {})).bytes
      noteOwnWrite(this.#partition.partition)
      violation = decodeReply(reply, 'COMMIT') as StepError | null
    } catch (error) {
      if (!(error instanceof ClustorError)) throw error
      throw reply === undefined || error.outcome === 'unknown'
        ? unknownOutcome(error)
        : failureOf(error)
    }
    if (violation !== null) throw rolledBackFor(violation)
  }

  async rollback(): Promise<void> {
    const request = { step: 'rollback', id: this.#id } as const
    await ask(this.#partition, request, { timeoutMs: rollbackTimeoutMs }).catch(() => undefined)
  }

  abandon(): Promise<void> {
    return this.rollback()
  }

  finishReading(): Promise<void> {
    return this.rollback()
  }
}

/** Sends a request that commits nothing, and collects the pages of its reply. */
async function ask(
  partition: SqlPartition,
  request: StatementsRequest,
  options: SqlCallOptions = {},
): Promise<unknown> {
  try {
    let { bytes, id } = await partition.statements(request, options)
    const pages = [bytes]
    for (let offset = bytes.length; id !== undefined; offset += bytes.length) {
      ;({ bytes, id } = await partition.statements({ step: 'page', id, offset }, options))
      pages.push(bytes)
    }
    return decodeReply(pages.length === 1 ? bytes : Buffer.concat(pages), 'SQL')
  } catch (error) {
    throw error instanceof ClustorError ? failureOf(error) : error
  }
}

function packSteps(list: StepList): Uint8Array {
  const data = packData(list)
  if (data.length <= stepsBytesMax) return data
  const message = `the statements and their parameters have ${data.length} bytes, and the limit is ${stepsBytesMax}; send them in parts`
  throw new SqlFailure({ code: 'SQLITE_TOOBIG', message })
}

function failureOf(error: ClustorError): SqlFailure {
  // A deferred foreign key has rejected the whole batch.
  if (error.code === 'ERR_REJECTED') return new SqlFailure(stepErrorOf(error.cause))
  const code = sqliteCodes[error.code] ?? (error.retryable ? 'SQLITE_BUSY' : 'SQLITE_ERROR')
  return new SqlFailure({ code, message: `${error.message} (${error.code})` })
}

function writeFailure(error: unknown): unknown {
  if (!(error instanceof ClustorError)) return error
  return error.outcome === 'unknown' ? unknownOutcome(error) : failureOf(error)
}

function throwWriteFailure(error: unknown): never {
  throw writeFailure(error)
}

function rolledBackFor(violation: StepError): SqlFailure {
  const message = `${violation.message}. The transaction was rolled back, so run it again with that change`
  return new SqlFailure({ ...violation, message })
}

const unknownOutcome = ({ message, code }: ClustorError): SqlFailure =>
  new SqlFailure({
    code: 'OUTCOME_UNKNOWN',
    message: `the write may or may not have been committed: ${message} (${code}); read the rows before you repeat it`,
  })
