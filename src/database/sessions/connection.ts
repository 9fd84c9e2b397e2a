/** What a library takes for one SQLite connection. It divides a batch into requests, and keeps the state between them.
 *
 *  Outside a transaction, a run of steps that ends its own transactions is one query or one log entry. A `BEGIN` that the batch leaves
 *  open starts an interactive transaction. */
import { classify } from '../statements/client-sql.js'
import type { ClientSql } from '../statements/client-sql.js'
import { conditionAfter, holds, isStepError } from '../statements/steps.js'
import type {
  Step,
  StepError,
  StepList,
  StepOutcome,
  StepOutcomes,
  TransactionMode,
} from '../statements/steps.js'
import { SqlFailure } from './remote-database.js'
import type { RemoteDatabase, SessionTransaction } from './remote-database.js'

interface OpenTransaction {
  readonly kind: 'open'
  readonly mode: 'write' | 'read'
  readonly remote: SessionTransaction
  hasWritten: boolean
}

/** A transaction that has been rolled back, or never began. No statement that was meant for it may commit by itself, so each one
 *  fails. `ROLLBACK` and a new `BEGIN` always end that. */
interface FailedTransaction {
  readonly kind: 'failed'
  readonly error: StepError
  /** What `COMMIT` gets, if that differs. */
  readonly commitError?: StepError
  /** What else ends it:
   *  - `rollback`: nothing, because the client believes that its transaction is open;
   *  - `reply`: the reply that tells the client that its `BEGIN` has failed;
   *  - `statement`: any statement but `COMMIT`, which the client has already sent. Some libraries do not roll back after that. */
  readonly until: 'rollback' | 'reply' | 'statement'
}

/** What a connection needs to go on in another process. */
export interface ConnectionState {
  readonly areKeysOff: boolean
  readonly hasTransaction: boolean
}

const leftOpen: StepError = {
  code: 'SQLITE_ABORT',
  message:
    'a batch has skipped its COMMIT, so its transaction was rolled back; send ROLLBACK, and run it again',
}

/** A client that has lost the reply to its `COMMIT` may send it again, to a server that has forgotten the connection. */
const commitUnknown: StepError = {
  code: 'OUTCOME_UNKNOWN',
  message:
    'the stream of this transaction has expired; it was rolled back, unless an earlier COMMIT of it has arrived. Read the rows before you repeat it',
}

export class Connection {
  readonly #database: RemoteDatabase
  #transaction: OpenTransaction | FailedTransaction | null = null
  #areKeysOff: boolean

  constructor(database: RemoteDatabase, { areKeysOff } = { areKeysOff: false }) {
    this.#database = database
    this.#areKeysOff = areKeysOff
  }

  /** Continues a connection that has been lost. @param error is what the statements of its transaction get. */
  static resume(database: RemoteDatabase, state: ConnectionState, error: StepError): Connection {
    const connection = new Connection(database, state)
    if (state.hasTransaction)
      connection.#transaction = {
        kind: 'failed',
        error,
        commitError: commitUnknown,
        until: 'rollback',
      }
    return connection
  }

  get mode(): TransactionMode {
    const transaction = this.#transaction
    if (transaction?.kind === 'open') return transaction.mode
    return transaction === null || transaction.until === 'statement' ? 'autocommit' : 'write'
  }

  get state(): ConnectionState {
    return { areKeysOff: this.#areKeysOff, hasTransaction: this.mode !== 'autocommit' }
  }

  /** Whether its `state` says everything about it. */
  get isIdle(): boolean {
    return this.#transaction === null
  }

  /** Call it when the client gets the outcomes so far. */
  noteReply(): void {
    if (this.#transaction?.kind === 'failed' && this.#transaction.until === 'reply')
      this.#transaction = null
  }

  /** The columns of a statement, in any state: some clients ask for them before each statement, also before `ROLLBACK`. */
  async describe(sql: string): Promise<StepOutcome> {
    if (['begin', 'commit', 'rollback', 'savepoint'].includes(classify(sql).kind)) return {}
    const connection = this.#transaction?.kind === 'open' ? this : new Connection(this.#database)
    const [outcome = null] = await connection.run([{ sql, wants: 'columns' }])
    return outcome
  }

  async run(steps: readonly Step[]): Promise<StepOutcome[]> {
    const kinds = steps.map((step) => (step.wants === 'columns' ? 'read' : classify(step.sql).kind))
    const outcomes: StepOutcome[] = []
    for (let step = steps[0]; step !== undefined; step = steps[outcomes.length]) {
      const start = outcomes.length
      if (!holds(step.condition ?? true, outcomes, this.mode)) {
        outcomes.push(null)
        continue
      }
      this.#leaveFailure(kinds[start])
      const end = this.#transaction === null ? endOfBatch(kinds, start) : endOfRun(kinds, start)
      const part = steps.slice(start, end).map((each) => stepAfter(each, outcomes))
      try {
        if (part.length === 0) outcomes.push(await this.#control(classify(step.sql)))
        else {
          const hasWrites = kinds.slice(start, end).includes('write')
          for (const outcome of await this.#send(part, { hasWrites })) outcomes.push(outcome)
        }
      } catch (error) {
        if (!(error instanceof SqlFailure)) throw error
        const failure = { code: error.code, message: error.message }
        outcomes.push(failure)
        // libSQL's client awaits only the first error of a batch. Another one would be an unhandled rejection, and end its process.
        for (const { condition = true } of steps.slice(outcomes.length, end))
          outcomes.push(holds(condition, outcomes, this.mode) ? failure : null)
        // A violated deferred key leaves SQLite's transaction open, so a client may send more for it.
        const isOver = kinds[start] === 'commit' && failure.code !== 'SQLITE_CONSTRAINT'
        if (this.#transaction?.kind === 'open')
          await this.#fail(failure, isOver ? 'statement' : 'rollback')
      }
    }
    return outcomes
  }

  /** Rolls back what is open. */
  async close(): Promise<void> {
    const transaction = this.#transaction
    this.#transaction = null
    if (transaction?.kind === 'open') await transaction.remote.abandon()
  }

  #leaveFailure(next: ClientSql['kind'] | undefined): void {
    if (this.#transaction?.kind !== 'failed' || next === 'commit' || next === 'rollback') return
    if (next === 'begin' || this.#transaction.until === 'statement') this.#transaction = null
  }

  async #control(sql: ClientSql): Promise<StepOutcome> {
    const transaction = this.#transaction
    if (sql.kind === 'begin') return this.#begin(sql)
    if (sql.kind === 'set-keys') this.#areKeysOff = sql.areOff
    else if (sql.kind === 'commit' && transaction?.kind === 'failed') {
      this.#transaction = { ...transaction, until: 'statement' }
      return transaction.commitError ?? transaction.error
    } else if (sql.kind === 'commit' && transaction?.kind === 'open' && transaction.hasWritten) {
      await transaction.remote.commit()
      this.#transaction = null
    } else if (sql.kind === 'commit' && transaction?.kind === 'open') {
      await transaction.remote.finishReading()
      this.#transaction = null
    } else {
      this.#transaction = null
      if (transaction?.kind === 'open') await transaction.remote.rollback()
    }
    return {}
  }

  /** As in SQLite, the failure of a deferred `BEGIN` goes to the first statement of its transaction. */
  async #begin({ mode, isDeferred }: ClientSql & { kind: 'begin' }): Promise<StepOutcome> {
    try {
      const remote = await this.#database.begin({ areKeysOff: this.#areKeysOff })
      this.#transaction = { kind: 'open', mode, remote, hasWritten: false }
      return {}
    } catch (cause) {
      if (!(cause instanceof SqlFailure)) throw cause
      const error = { code: cause.code, message: cause.message }
      await this.#fail(error, isDeferred ? 'rollback' : 'reply')
      return isDeferred ? {} : error
    }
  }

  async #send(
    steps: readonly Step[],
    { hasWrites }: { readonly hasWrites: boolean },
  ): Promise<readonly StepOutcome[]> {
    const transaction = this.#transaction
    if (transaction?.kind === 'failed') throw new SqlFailure(transaction.error)
    const list = { steps, mode: this.mode, ...(this.#areKeysOff && { areKeysOff: true }) }
    if (transaction !== null) {
      transaction.hasWritten ||= hasWrites
      const { outcomes, wasRolledBack } = await transaction.remote.run(list)
      if (wasRolledBack) await this.#control({ kind: 'rollback' })
      return outcomes
    }
    const { outcomes, wasLeftOpen } = await (hasWrites
      ? this.#write(list)
      : this.#database.query(list))
    if (wasLeftOpen) await this.#fail(leftOpen, 'rollback')
    return outcomes
  }

  /** Foreign keys can be turned off only for a transaction that no other call shares. */
  async #write(list: StepList): Promise<StepOutcomes> {
    if (!this.#areKeysOff) return this.#database.write(list)
    const remote = await this.#database.begin({ areKeysOff: true })
    try {
      const result = await remote.run(list)
      await remote.commit().catch((error: unknown) => {
        // A rebuild that has stopped halfway leaves orphans, and the statement that stopped it says more than they do.
        const cause = result.outcomes.find(isStepError)
        const isViolation = error instanceof SqlFailure && error.code === 'SQLITE_CONSTRAINT'
        throw isViolation && cause !== undefined ? new SqlFailure(cause) : error
      })
      return result
    } catch (error) {
      await remote.abandon()
      throw error
    }
  }

  async #fail(error: StepError, until: FailedTransaction['until']): Promise<void> {
    await this.close()
    this.#transaction = { kind: 'failed', error, until }
  }
}

type Kinds = readonly ClientSql['kind'][]

/** Outside a transaction, a request ends before a change of `foreign_keys`, and before a `BEGIN` that nothing ends. */
function endOfBatch(kinds: Kinds, start: number): number {
  let begin: number | null = null
  for (let at = start; at < kinds.length; at++) {
    if (kinds[at] === 'set-keys' && begin === null) return at
    if (kinds[at] === 'begin') begin ??= at
    if (kinds[at] === 'commit' || kinds[at] === 'rollback') begin = null
  }
  return begin ?? kinds.length
}

/** Within a transaction, a request ends before `COMMIT` or `ROLLBACK`. */
function endOfRun(kinds: Kinds, start: number): number {
  let end = start
  while (end < kinds.length && kinds[end] !== 'commit' && kinds[end] !== 'rollback') end += 1
  return end
}

const stepAfter = (step: Step, outcomes: readonly StepOutcome[]): Step =>
  step.condition === undefined || outcomes.length === 0
    ? step
    : { ...step, condition: conditionAfter(step.condition, outcomes) }
