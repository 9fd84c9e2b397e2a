/** Runs a library's statements with the `db` of a command or query. A failed statement is an outcome, not an exception. */
import { noteCallError } from '../../apply/call-table.js'
import { messageOf } from '../../base/errors.js'
import { isBytes } from '../../base/values.js'
import type { SqlDatabase, SqlStatement } from '../../machine/storage/sql-database.js'
import { childLostByDrop } from '../../sqlite/guard/foreign-keys.js'
import { followsConflictClause, resultCodeOf } from '../../sqlite/driver/sql-errors.js'
import { StorageFault } from '../../machine/storage/storage.js'
import { classify } from './client-sql.js'
import type { ClientSql } from './client-sql.js'
import { holds, resultBytesMax } from './steps.js'
import type {
  SqlValue,
  Step,
  StepError,
  StepList,
  StepOutcome,
  StepOutcomes,
  StepResult,
  TransactionMode,
} from './steps.js'

type Runnable = ClientSql & { readonly kind: 'read' | 'write' }

/** What a value takes in a result, besides its text or bytes. */
const valueBytes = 16
const countersSql = 'SELECT changes(), last_insert_rowid()'

/** A write outside `BEGIN` has failed, and SQLite may have kept its first rows. Roll back, and run the steps with savepoints. */
export class PartialWrite extends Error {}

/** SQLite undoes some failed statements only by rolling back their implicit transaction, and here they share one with other calls.
 *  Such failures are rare, and savepoints are slow and enter the log. So a caller that can repeat the steps first tries without. */
type WriteUndo = 'savepoints' | 'throw' | OwnTransactions

/** The connection of steps that share no transaction with other calls, so that SQLite undoes what it would undo in a file. */
interface OwnTransactions {
  readonly isInTransaction: boolean
}

/** @throws StorageFault; PartialWrite */
export function runSteps(
  database: SqlDatabase,
  list: StepList,
  undo: WriteUndo = 'savepoints',
): StepOutcomes {
  const runner = new StepRunner(database, list, undo)
  const outcomes: StepOutcome[] = []
  for (const step of list.steps) {
    try {
      outcomes.push(holds(step.condition ?? true, outcomes, runner.mode) ? runner.run(step) : null)
    } catch (error) {
      if (error instanceof StorageFault || error instanceof PartialWrite) throw error
      noteCallError(error)
      outcomes.push(stepErrorOf(error))
    }
    if (typeof undo !== 'object') continue
    runner.follow(undo)
    if (runner.mode === 'autocommit' && list.mode !== 'autocommit')
      return { outcomes, wasRolledBack: true }
  }
  if (runner.mode === list.mode) return { outcomes }
  runner.run({ sql: 'ROLLBACK' })
  return { outcomes, wasLeftOpen: true }
}

export function stepErrorOf(error: unknown): StepError {
  const message = messageOf(error).replace(
    /^a state machine cannot/,
    'a replicated database cannot',
  )
  return { code: resultCodeOf(error), message: `SQLite error: ${message}` }
}

class StepRunner {
  mode: TransactionMode
  readonly #database: SqlDatabase
  readonly #areKeysOff: boolean
  readonly #undo: WriteUndo
  #bytesLeft = resultBytesMax

  constructor(database: SqlDatabase, { mode, areKeysOff = false }: StepList, undo: WriteUndo) {
    this.#undo = undo
    this.#database = database
    this.mode = mode
    this.#areKeysOff = areKeysOff
  }

  run(step: Step): StepResult {
    const sql = classify(step.sql)
    if (sql.kind === 'refused') throw new Error(sql.reason)
    if (sql.kind === 'read' || sql.kind === 'write') return this.#runStatement(sql, step)
    if (sql.kind === 'get-keys')
      return { columns: [['foreign_keys', null]], rows: [[this.#areKeysOff ? 0n : 1n]] }
    if (step.wants !== 'columns') this.#control(sql)
    return {}
  }

  /** `OR ROLLBACK` ends a transaction, and a savepoint may begin or end one. */
  follow({ isInTransaction }: OwnTransactions): void {
    if (isInTransaction === (this.mode === 'autocommit'))
      this.mode = isInTransaction ? 'write' : 'autocommit'
  }

  /** Like SQLite, it ignores `PRAGMA foreign_keys` within a transaction. Outside one, the sender handles that pragma. */
  #control(sql: ClientSql): void {
    const isOpen = this.mode !== 'autocommit'
    const isAlone = typeof this.#undo === 'object'
    if (sql.kind === 'begin') {
      if (isOpen) throw new Error('cannot start a transaction within a transaction')
      this.#database.prepare('BEGIN').run()
      this.mode = sql.mode
    } else if (sql.kind === 'commit' || sql.kind === 'rollback') {
      if (!isOpen) throw new Error(`cannot ${sql.kind} - no transaction is active`)
      this.#database.prepare(sql.kind).run()
      this.mode = 'autocommit'
    } else if (sql.kind === 'savepoint') {
      if (!isOpen && !isAlone) throw new Error('a savepoint needs a transaction; send BEGIN first')
      this.#database.prepare(sql.sql).run()
    } else if (sql.kind === 'defer-keys' && isAlone) {
      this.#database.exec('PRAGMA defer_foreign_keys = ON')
    } else if (sql.kind === 'defer-keys' && !this.#areKeysOff) {
      throw new Error(
        'PRAGMA defer_foreign_keys is not available; declare the key DEFERRABLE INITIALLY DEFERRED, or send PRAGMA foreign_keys=OFF first',
      )
    }
  }

  #runStatement(sql: Runnable, { values = [], named = [], wants }: Step): StepResult {
    const { parameters } = sql
    const statement = this.#database.prepare<SqlValue[]>(parameters.portableSql)
    const columns = statement.columns().map(({ name, type }) => [name, type] as const)
    if (wants === 'columns') return { columns }
    const given = parameters.argumentsFor(parameters.valuesOf(values, named))
    statement.safeIntegers()
    if (sql.kind === 'read')
      return { columns, rows: this.#collect(statement.raw().iterate(...given), wants) }
    this.#assertMayWrite(sql)
    const write = (): StepResult => {
      if (columns.length > 0) return { columns, ...this.#writeReturning(statement, given, wants) }
      const { changes, lastInsertRowid } = statement.run(...given)
      return { changes, lastRowId: BigInt(lastInsertRowid) }
    }
    const sharesTransaction = this.mode === 'autocommit' && typeof this.#undo !== 'object'
    return sharesTransaction ? this.#writeAlone(write) : write()
  }

  /** Runs a write that is its own transaction. */
  #writeAlone(write: () => StepResult): StepResult {
    const control = (sql: string): void => {
      if (this.#undo === 'savepoints') this.#database.prepare(sql).run()
    }
    control('BEGIN')
    try {
      const result = write()
      control('COMMIT')
      return result
    } catch (error) {
      if (error instanceof StorageFault) throw error
      const isResolved = followsConflictClause(error)
      if (!isResolved && this.#undo === 'throw') throw new PartialWrite(messageOf(error))
      control(isResolved ? 'COMMIT' : 'ROLLBACK')
      throw error
    }
  }

  #assertMayWrite({ statement }: Runnable): void {
    if (this.mode === 'read')
      throw sqliteError('SQLITE_READONLY', 'the transaction is read-only; begin one that may write')
    const child = this.#areKeysOff ? undefined : childLostByDrop(this.#database, statement)
    if (child === undefined) return
    throw new Error(
      `this DROP TABLE would delete or change rows of ${child}. To rebuild a table, send PRAGMA foreign_keys=OFF before the transaction; to remove those rows, delete them first`,
    )
  }

  /** The write has happened, so its rows cannot fail this step. A reply that is too large fails the whole transaction instead. */
  #writeReturning(
    statement: SqlStatement<SqlValue[]>,
    given: readonly unknown[],
    wants: Step['wants'],
  ): StepResult {
    const rows = statement.raw().all(...given)
    const counters = this.#database.prepare<[bigint, bigint]>(countersSql).raw().safeIntegers()
    const [changes, lastRowId] = counters.get() ?? [0n, 0n]
    return { rows: wants === 'counts' ? [] : rows, changes: Number(changes), lastRowId }
  }

  #collect(source: Iterable<SqlValue[]>, wants: Step['wants']): SqlValue[][] {
    const rows: SqlValue[][] = []
    let bytesLeft = this.#bytesLeft
    for (const row of source) {
      if (wants === 'counts') continue
      for (const value of row) {
        const hasBytes = typeof value === 'string' || isBytes(value)
        bytesLeft -= valueBytes + (hasBytes ? Buffer.byteLength(value) : 0)
      }
      if (bytesLeft < 0) {
        const message = `the result exceeds ${resultBytesMax / 2 ** 20} MiB after ${rows.length} rows; add a LIMIT, and read it in parts`
        throw sqliteError('SQLITE_TOOBIG', message)
      }
      rows.push(row)
    }
    this.#bytesLeft = bytesLeft
    return rows
  }
}

const sqliteError = (code: string, message: string): Error =>
  Object.assign(new Error(message), { code })
