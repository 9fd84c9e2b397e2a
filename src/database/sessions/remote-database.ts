/** Sends steps to a partition. Every failure becomes a `SqlFailure`, whose code says whether anything was changed. */
import { randomUUID } from 'node:crypto'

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
      if (!(error instanceof ClustorError)) throw error
      throw error.outcome === 'unknown' ? unknownOutcome(error) : failureOf(error)
    }
  }

  /** Resolves when it is the transaction's turn. */
  async begin({ areKeysOff }: { readonly areKeysOff: boolean }): Promise<RemoteTransaction> {
    const id = randomUUID()
    const request = { step: 'begin', id, areKeysOff } as const
    const base = await ask(this.#partition, request, { timeoutMs: beginTimeoutMs })
    return new RemoteTransaction(this.#partition, id, base as number)
  }
}

/** An interactive transaction. After a failure it must be rolled back. */
export class RemoteTransaction {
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
    if (violation === null) return
    const message = `${violation.message}. The transaction was rolled back, so run it again with that change`
    throw new SqlFailure({ ...violation, message })
  }

  async rollback(): Promise<void> {
    const request = { step: 'rollback', id: this.#id } as const
    await ask(this.#partition, request, { timeoutMs: rollbackTimeoutMs }).catch(() => undefined)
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

const unknownOutcome = ({ message, code }: ClustorError): SqlFailure =>
  new SqlFailure({
    code: 'OUTCOME_UNKNOWN',
    message: `the write may or may not have been committed: ${message} (${code}); read the rows before you repeat it`,
  })
