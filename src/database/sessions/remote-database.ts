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
  ReplyPage,
  SqlCallOptions,
  SqlPartition,
  StatementsRequest,
  TransactionWish,
} from '../../machine/entries/sql-partition.js'
import { statementsBytesMax } from '../../machine/entries/sql-partition.js'
import { isStepError } from '../statements/steps.js'
import type { StepError, StepList, StepOutcomes } from '../statements/steps.js'
import type { PageTransaction } from '../write-lock/page-transaction.js'
import { UndecidedWrites } from './undecided-writes.js'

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

/** A transaction on this node's replica, with the write lock or on a snapshot. */
type ReplicaTransaction = Pick<PageTransaction, 'run' | 'commit' | 'rollback' | 'abort'>

/** See SqlReadOptions. */
export interface ReadSettings {
  readonly staleMs: number
  /** `after-commits`: a transaction runs on the caller's node, but begins only when all earlier writes are committed. */
  readonly localTransactions: boolean | 'after-commits'
}

export class SqlFailure extends Error {
  readonly error: StepError

  constructor(error: StepError) {
    super(error.message)
    this.error = error
  }
}

/** A rollback that is lost only leaves the transaction to its idle limit. */
const rollbackTimeoutMs = 1_000

/** The statements of a transaction on this node never wait, so they would keep it from its heartbeats. */
const busyMsMax = 20

/** The leader holds the first request of every waiting transaction. */
const firstBytesMax = 16 * 1024
/** Their first statements may need more time than `begin` has, so they get a request of their own. */
const timedOutPartitions = new WeakSet<SqlPartition>()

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
  /** Gets the reply to each query. */
  onQuery: ((reply: StepOutcomes) => void) | undefined
  readonly #partition: SqlPartition
  readonly #settings: ReadSettings
  readonly #client: string | undefined
  readonly #undecided: UndecidedWrites

  /** @param client see TransactionWish. @param undecided is shared by all connections of one client. */
  constructor(
    partition: SqlPartition,
    settings: Partial<ReadSettings> = {},
    client?: string,
    undecided = new UndecidedWrites(partition),
  ) {
    const { staleMs = 0, localTransactions = true } = settings
    this.#client = client
    this.#undecided = undecided
    this.#partition = partition
    this.#settings = { staleMs, localTransactions }
  }

  async query(list: StepList): Promise<StepOutcomes> {
    const reply = await this.#query(list)
    this.onQuery?.(reply)
    return reply
  }

  async #query(list: StepList): Promise<StepOutcomes> {
    const partition = this.#partition
    const { staleMs } = this.#settings
    const options =
      staleMs === 0
        ? noOptions
        : { ageMsMax: Math.min(staleMs, msSinceOwnWrite(partition.partition)) }
    try {
      if (staleMs === 0 && !this.#undecided.isEmpty) await this.#undecided.decide()
      const outcomes = await partition.queryHere?.(list, options)
      if (outcomes) return outcomes as StepOutcomes
    } catch (error) {
      throw error instanceof ClustorError ? failureOf(error) : error
    }
    return (await ask(partition, { step: 'query', data: packSteps(list) }, options)) as StepOutcomes
  }

  /** Applies the steps exactly once, and together. */
  async write(list: StepList): Promise<StepOutcomes> {
    // Foreign keys can be turned off only for a transaction that no other call shares.
    if (list.areKeysOff === true) return this.#writeWithLock(list)
    try {
      const { result } = await this.#partition.propose(encodeStatements(list), {})
      noteOwnWrite(this.#partition.partition)
      return decodeReply(result, 'SQL') as StepOutcomes
    } catch (error) {
      // The statements and results of a transaction need not fit into a proposal.
      if (error instanceof ClustorError && error.code === 'ERR_TOO_LARGE')
        return this.#writeWithLock(list)
      if (error instanceof ClustorError && error.outcome === 'unknown')
        this.#undecided.addProposal()
      throw writeFailure(error)
    }
  }

  /** Resolves when the transaction holds the write lock. @param first must be its first request. A leader may run that without another round trip. */
  begin(
    options: Omit<TransactionWish, 'client'>,
    first: StepList | null = null,
  ): Promise<SessionTransaction> {
    const local = options.isReadOnly === true || this.#settings.localTransactions
    return this.#begin(options, { local, first })
  }

  async #begin(
    options: Omit<TransactionWish, 'client'>,
    {
      local,
      first = null,
    }: { readonly local: ReadSettings['localTransactions']; readonly first?: StepList | null },
  ): Promise<SessionTransaction> {
    const partition = this.#partition
    const wish = this.#client === undefined ? options : { ...options, client: this.#client }
    try {
      if (!this.#undecided.isEmpty) await this.#undecided.decide()
      const readsCommitted = local === 'after-commits'
      const here = local === false ? null : await partition.beginHere?.({ ...wish, readsCommitted })
      if (here)
        return new LocalTransaction(
          partition.partition,
          here as ReplicaTransaction,
          this.#undecided,
          { readsCommitted },
        )
    } catch (error) {
      throw error instanceof ClustorError ? failureOf(error) : error
    }
    const transaction = new RemoteTransaction(partition, this.#undecided)
    await transaction.begin(wish, first)
    return transaction
  }

  async #writeWithLock(list: StepList): Promise<StepOutcomes> {
    // Its caller sees no row before the commit.
    const transaction = await this.#begin({ areKeysOff: list.areKeysOff === true }, { local: true })
    try {
      const result = await transaction.run(list)
      await transaction.commit().catch((thrown: unknown) => {
        // A rebuild that has stopped halfway leaves orphans, and the statement that stopped it says more than they do.
        const cause = result.outcomes.find(isStepError)
        const isViolation =
          thrown instanceof SqlFailure && thrown.error.code === 'SQLITE_CONSTRAINT'
        throw isViolation && cause !== undefined ? new SqlFailure(cause) : thrown
      })
      return result
    } catch (error) {
      await transaction.abandon()
      throw error
    }
  }
}

/** It runs on this node's replica. */
class LocalTransaction implements SessionTransaction {
  readonly #partition: string
  readonly #transaction: ReplicaTransaction
  readonly #undecided: UndecidedWrites
  readonly #readsCommitted: boolean
  #busySinceMs = performance.now()

  constructor(
    partition: string,
    transaction: ReplicaTransaction,
    undecided: UndecidedWrites,
    { readsCommitted }: { readonly readsCommitted: boolean },
  ) {
    this.#readsCommitted = readsCommitted
    this.#undecided = undecided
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
    const violation = await this.#transaction.commit().catch((error: unknown) => {
      const { transaction: id, base } = error instanceof ClustorError ? error.fields : {}
      if (typeof id === 'string')
        this.#undecided.addCommit({ step: 'commit', id, sequence: 0, base: Number(base) })
      throw writeFailure(error)
    })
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
    if (this.#readsCommitted) await this.rollback()
    else await this.#transaction.commit().catch(throwWriteFailure)
  }
}

/** It runs on the leader, which has confirmed its leadership and applied its whole log before. */
class RemoteTransaction implements SessionTransaction {
  readonly #partition: SqlPartition
  readonly #id = randomUUID()
  readonly #undecided: UndecidedWrites
  /** The index of the last entry before it. */
  #base = 0
  #sequence = 0
  /** The reply to the first `run`, if it has come with that to `begin`. */
  #firstReply: ReplyPage | null = null

  constructor(partition: SqlPartition, undecided: UndecidedWrites) {
    this.#undecided = undecided
    this.#partition = partition
  }

  async begin(wish: TransactionWish, first: StepList | null): Promise<void> {
    const partition = this.#partition
    const data = first === null || timedOutPartitions.has(partition) ? null : packData(first)
    const sendsData = data !== null && data.length <= firstBytesMax
    let page: ReplyPage
    try {
      page = await partition.statements(
        { step: 'begin', id: this.#id, ...wish, ...(sendsData && { data }) },
        {},
      )
    } catch (error) {
      if (!(error instanceof ClustorError)) throw error
      if (sendsData && error.code === 'ERR_TIMEOUT') timedOutPartitions.add(partition)
      throw failureOf(error)
    }
    this.#base = page.begun?.base ?? ((await collect(partition, page)) as number)
    this.#sequence = page.begun?.sequence ?? 0
    if (page.begun !== undefined) this.#firstReply = page
  }

  async run(list: StepList): Promise<StepOutcomes> {
    const page = this.#firstReply
    this.#firstReply = null
    if (page !== null) return (await collect(this.#partition, page)) as StepOutcomes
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
      if (reply === undefined) this.#undecided.addCommit({ step: 'commit', ...request })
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

/** Sends a request that commits nothing. */
function ask(
  partition: SqlPartition,
  request: StatementsRequest,
  options: SqlCallOptions = {},
): Promise<unknown> {
  return collect(partition, partition.statements(request, options), options)
}

/** Fetches the other pages of a reply, and decodes it. */
async function collect(
  partition: SqlPartition,
  first: ReplyPage | Promise<ReplyPage>,
  options: SqlCallOptions = {},
): Promise<unknown> {
  try {
    let { bytes, id } = await first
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
  if (data.length <= statementsBytesMax) return data
  const message = `the statements and their parameters have ${data.length} bytes, and the limit is ${statementsBytesMax}; send them in parts`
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
    message: `the write may or may not have been committed: ${message} (${code}); read the rows with this client, and without staleMs, before you repeat it`,
  })
