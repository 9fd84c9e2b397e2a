/** What a library takes for one SQLite connection. It divides a batch into requests, and keeps the state between them.
 *
 *  Outside a transaction, a run of steps that ends its own transactions is one query or one log entry. A `BEGIN` that the batch leaves
 *  open starts an interactive transaction. */
import { classify } from '../statements/client-sql.js'
import type { ClientSql } from '../statements/client-sql.js'
import { requestHeapBytes, resultHeapBytesMax } from '../statements/memory.js'
import {
  afterTransaction,
  countersAfter,
  newSession,
  switchesAfter,
} from '../statements/session-state.js'
import type { SessionState } from '../statements/session-state.js'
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
import { scriptSteps } from './script-steps.js'
import { TemporaryObjects } from './temporary-objects.js'

interface OpenTransaction {
  readonly kind: 'open'
  readonly mode: 'write' | 'read'
  readonly remote: SessionTransaction
  hasWritten: boolean
  /** Whether the next savepoint is the one that has begun it. */
  isFirstSavepoint?: boolean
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

const nothing: ClientSql = { kind: 'nothing' }
const commit: ClientSql = { kind: 'commit' }

const leftOpen: StepError = {
  code: 'SQLITE_ABORT',
  message:
    'a batch has skipped its COMMIT, so its transaction was rolled back; send ROLLBACK, and run it again',
}

/** A client that has lost the reply to its `COMMIT` may send it again, to a server that has forgotten the connection. */
const commitUnknown: StepError = {
  code: 'OUTCOME_UNKNOWN',
  message:
    'the stream of this transaction has expired; it was rolled back, unless an earlier COMMIT of it has arrived. Read the rows in a write transaction before you repeat it',
}

export class Connection {
  state: SessionState
  readonly #database: RemoteDatabase
  readonly #temporaryObjects = new TemporaryObjects()
  #transaction: OpenTransaction | FailedTransaction | null = null
  /** The open savepoints of a transaction that `SAVEPOINT` has begun. Releasing the first one commits it. */
  #savepoints: string[] = []

  constructor(database: RemoteDatabase, state = newSession) {
    this.#database = database
    this.state = state
  }

  /** Continues a connection that has been lost within a transaction. @param error is what its statements get. */
  resumeLostTransaction(error: StepError): void {
    this.#transaction = { kind: 'failed', error, commitError: commitUnknown, until: 'rollback' }
  }

  get mode(): TransactionMode {
    const transaction = this.#transaction
    if (transaction?.kind === 'open') return transaction.mode
    return transaction === null || transaction.until === 'statement' ? 'autocommit' : 'write'
  }

  /** What a transaction that may write has come to; null outside one. */
  get writeProgress(): 'begun' | 'written' | 'failed' | null {
    if (this.mode !== 'write') return null
    if (this.#transaction?.kind !== 'open') return 'failed'
    return this.#transaction.hasWritten ? 'written' : 'begun'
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

  /** It stops at its first error. */
  runScript(script: string): Promise<StepOutcome[]> {
    const steps = scriptSteps(script)
    return Array.isArray(steps) ? this.run(steps) : Promise.resolve([steps])
  }

  async run(steps: readonly Step[]): Promise<StepOutcome[]> {
    const all = steps.map((step) => (step.wants === 'columns' ? nothing : classify(step.sql)))
    const outcomes: StepOutcome[] = []
    for (let step = steps[0]; step !== undefined; step = steps[outcomes.length]) {
      const start = outcomes.length
      if (!holds(step.condition ?? true, outcomes, this.mode)) {
        outcomes.push(null)
        continue
      }
      const sql = this.#meaningOf(all[start] ?? nothing)
      this.#leaveFailure(sql)
      if (this.#transaction === null && opensSavepoint(sql)) await this.#beginWith(sql.name)
      const end =
        sql === commit && this.#transaction !== null ? start : this.#endOfRequest(all, start)
      const part = steps.slice(start, end).map((each) => stepAfter(each, outcomes))
      try {
        if (part.length === 0 && sql.kind === 'begin')
          outcomes.push(await this.#begin(sql, this.#requestAfterBegin(steps, all, outcomes)))
        else if (part.length === 0) outcomes.push(await this.#control(sql))
        else for (const each of await this.#send(part, all.slice(start, end))) outcomes.push(each)
      } catch (thrown) {
        if (!(thrown instanceof SqlFailure)) throw thrown
        const { error } = thrown
        outcomes.push(error)
        // libSQL's client awaits only the first error of a batch. Another one would be an unhandled rejection, and end its process.
        for (const { condition = true } of steps.slice(outcomes.length, end))
          outcomes.push(holds(condition, outcomes, this.mode) ? error : null)
        // A violated deferred key leaves SQLite's transaction open, so a client may send more for it.
        const isOver = sql.kind === 'commit' && error.code !== 'SQLITE_CONSTRAINT'
        if (this.#transaction?.kind !== 'open') continue
        const hasBegun = this.#transaction.isFirstSavepoint !== true
        await this.#fail(error, isOver ? 'statement' : hasBegun ? 'rollback' : 'reply')
      }
    }
    if (this.#transaction === null) this.#temporaryObjects.warnOfUnused()
    return outcomes
  }

  /** Rolls back what is open. */
  async close(): Promise<void> {
    const transaction = this.#transaction
    this.#transaction = null
    this.#temporaryObjects.forget()
    if (transaction?.kind !== 'open') return
    this.#update(afterTransaction(this.state.switches), this.state.counters)
    await transaction.remote.abandon()
  }

  /** A client whose transaction began with a savepoint sends no `COMMIT` or `ROLLBACK`. */
  #meaningOf(sql: ClientSql): ClientSql {
    if (sql.kind !== 'savepoint' || this.mode === 'autocommit') return sql
    const isFailed = this.#transaction?.kind === 'failed'
    const isEnd = sql.action === 'release' || (sql.action === 'undo' && isFailed)
    return isEnd && this.#savepoints.lastIndexOf(sql.name) === 0 ? commit : sql
  }

  #leaveFailure({ kind }: ClientSql): void {
    if (this.#transaction?.kind !== 'failed' || kind === 'commit' || kind === 'rollback') return
    if (kind === 'begin' || this.#transaction.until === 'statement') this.#transaction = null
  }

  #endOfRequest(all: readonly ClientSql[], start: number): number {
    if (this.#transaction === null) return endOfBatch(all, start)
    return endInTransaction(all, start, { tracksSavepoints: this.#savepoints.length > 0 })
  }

  /** What `run` sends next if the current step begins a write transaction; null if that is not known yet. */
  #requestAfterBegin(
    steps: readonly Step[],
    all: readonly ClientSql[],
    earlier: readonly StepOutcome[],
  ): StepList | null {
    const outcomes = [...earlier, {}]
    const start = outcomes.length
    const end = endInTransaction(all, start, { tracksSavepoints: false })
    if (end === start || !holds(steps[start]?.condition ?? true, outcomes, 'write')) return null
    const part = steps.slice(start, end).map((each) => stepAfter(each, outcomes))
    return this.#listOf(part, all.slice(start, end), 'write')
  }

  async #control(sql: ClientSql): Promise<StepOutcome> {
    const transaction = this.#transaction
    if (sql.kind === 'set-keys') {
      this.state = { ...this.state, areKeysOff: sql.areOff }
      return {}
    }
    this.#update(afterTransaction(this.state.switches), this.state.counters)
    if (sql.kind === 'commit' && transaction?.kind === 'failed') {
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
      this.#temporaryObjects.forget()
      if (transaction?.kind === 'open') await transaction.remote.rollback()
    }
    return {}
  }

  /** The savepoint itself is sent afterwards, and gets the error of a failure. Its client then knows that no transaction is open. */
  async #beginWith(savepoint: string): Promise<void> {
    await this.#begin({ kind: 'begin', mode: 'write', isDeferred: false })
    this.#savepoints = [savepoint]
    if (this.#transaction?.kind === 'open') this.#transaction.isFirstSavepoint = true
  }

  /** As in SQLite, the failure of a deferred `BEGIN` goes to the first statement of its transaction. */
  async #begin(
    { mode, isDeferred }: ClientSql & { kind: 'begin' },
    first: StepList | null = null,
  ): Promise<StepOutcome> {
    const { areKeysOff } = this.state
    this.#savepoints = []
    try {
      const isReadOnly = mode === 'read'
      const remote = await this.#database.begin(
        { areKeysOff, isReadOnly },
        isReadOnly ? null : first,
      )
      this.#transaction = { kind: 'open', mode, remote, hasWritten: false }
      return {}
    } catch (cause) {
      if (!(cause instanceof SqlFailure)) throw cause
      const { error } = cause
      await this.#fail(error, isDeferred ? 'rollback' : 'reply')
      return isDeferred ? {} : error
    }
  }

  async #send(steps: readonly Step[], all: readonly ClientSql[]): Promise<readonly StepOutcome[]> {
    const transaction = this.#transaction
    if (transaction?.kind === 'failed') throw new SqlFailure(transaction.error)
    const hasWrites = all.some(({ kind }) => kind === 'write')
    const list = this.#listOf(steps, all)
    if (transaction !== null) {
      const reply = await transaction.remote.run(list)
      // A leader says whether it has written only on a page log, and with the gate `function-writes`.
      transaction.hasWritten ||= (reply.writes ?? hasWrites) && transaction.mode === 'write'
      this.#learn(all, reply)
      if (this.#savepoints.length > 0 && !isStepError(reply.outcomes[0]))
        this.#followSavepoint(transaction, all[0] ?? nothing)
      // If SQLite has refused the savepoint that was to begin it, the client would never commit.
      if (reply.wasRolledBack || transaction.isFirstSavepoint === true)
        await this.#control({ kind: 'rollback' })
      return reply.outcomes
    }
    const reply = await (hasWrites ? this.#database.write(list) : this.#query(list))
    this.#learn(all, reply)
    if (reply.wasLeftOpen) {
      this.#savepoints = []
      await this.#fail(leftOpen, 'rollback')
    }
    return reply.outcomes
  }

  /** Steps that look like reads run again as a write if a function of theirs has tried to write. */
  async #query(list: StepList): Promise<StepOutcomes> {
    const reply = await this.#database.query(list)
    if (reply.writes !== true) return reply
    try {
      return await this.#database.write({ ...list, counters: this.state.counters })
    } catch (error) {
      // A caller that may not write gets what a read-only file would answer.
      const code = error instanceof SqlFailure ? error.error.code : null
      if (code === 'SQLITE_AUTH' || code === 'SQLITE_READONLY') return reply
      throw error
    }
  }

  #listOf(steps: readonly Step[], all: readonly ClientSql[], mode = this.mode): StepList {
    const { state } = this
    const { areKeysOff, switches, counters } = state
    const list: { -readonly [Field in keyof StepList]: StepList[Field] } = { steps, mode }
    if (areKeysOff) list.areKeysOff = true
    if (switches !== undefined || all.some(setsSwitch)) list.switches = switches ?? {}
    if (mode === 'write' || ((mode === 'read' || state !== newSession) && all.some(needsCounters)))
      list.counters = counters
    if (requestHeapBytes < resultHeapBytesMax) list.heapBytesMax = requestHeapBytes
    return list
  }

  /** Takes the state that the steps have left. */
  #learn(all: readonly ClientSql[], reply: StepOutcomes): void {
    let { switches, counters } = this.state
    const isAutocommit = this.#transaction === null
    reply.outcomes.forEach((outcome, at) => {
      const sql = all[at] ?? nothing
      if (outcome === null) return
      if (isAutocommit && usesDatabase(sql)) switches = afterTransaction(switches)
      if (isStepError(outcome)) return
      this.#temporaryObjects.note(sql)
      switches = switchesAfter(switches, sql)
      counters = countersAfter(counters, sql, outcome)
    })
    this.#update(switches, reply.counters ?? counters)
  }

  #update(switches: SessionState['switches'], counters: SessionState['counters']): void {
    const { state } = this
    if (switches !== state.switches || counters !== state.counters)
      this.state = { areKeysOff: state.areKeysOff, switches, counters }
  }

  #followSavepoint(transaction: OpenTransaction, sql: ClientSql): void {
    if (sql.kind !== 'savepoint') return
    const names = this.#savepoints
    if (transaction.isFirstSavepoint === true) transaction.isFirstSavepoint = false
    else if (sql.action === 'open') names.push(sql.name)
    else names.length = Math.max(1, names.lastIndexOf(sql.name) + (sql.action === 'undo' ? 1 : 0))
  }

  async #fail(error: StepError, until: FailedTransaction['until']): Promise<void> {
    await this.close()
    this.#transaction = { kind: 'failed', error, until }
  }
}

const opensSavepoint = (sql: ClientSql): sql is ClientSql & { kind: 'savepoint' } =>
  sql.kind === 'savepoint' && sql.action === 'open'

const setsSwitch = ({ kind }: ClientSql): boolean => kind === 'set-switch'

const needsCounters = (sql: ClientSql): boolean =>
  sql.kind === 'write' || (sql.kind === 'read' && sql.readsCounters)

const usesDatabase = (sql: ClientSql): boolean =>
  sql.kind === 'write' || (sql.kind === 'read' && sql.pragma === undefined)

/** Outside a transaction, a request ends before a change of `foreign_keys`, before a savepoint, and before a `BEGIN` that nothing ends. */
function endOfBatch(all: readonly ClientSql[], start: number): number {
  let begin: number | null = null
  for (let at = start; at < all.length; at++) {
    const sql = all[at] ?? nothing
    if ((sql.kind === 'set-keys' || opensSavepoint(sql)) && begin === null) return at
    if (sql.kind === 'begin') begin ??= at
    if (sql.kind === 'commit' || sql.kind === 'rollback') begin = null
  }
  return begin ?? all.length
}

function endInTransaction(
  all: readonly ClientSql[],
  start: number,
  { tracksSavepoints }: { readonly tracksSavepoints: boolean },
): number {
  let end = start
  for (; end < all.length; end++) {
    const kind = all[end]?.kind
    if (kind === 'commit' || kind === 'rollback') break
    if (kind === 'savepoint' && tracksSavepoints) return Math.max(end, start + 1)
  }
  return end
}

const stepAfter = (step: Step, outcomes: readonly StepOutcome[]): Step =>
  step.condition === undefined || outcomes.length === 0
    ? step
    : { ...step, condition: conditionAfter(step.condition, outcomes) }
