/** Runs a library's statements with the `db` of a command or query. A failed statement is an outcome, not an exception. */
import { countByStatement } from '../../apply/call-table.js'
import type { StatementFailure } from '../../apply/call-table.js'
import { messageOf } from '../../base/errors.js'
import { nameOfInvalid, withoutEchoes } from '../../base/sql-values.js'
import type { SqlDatabase, SqlStatement } from '../../machine/storage/sql-database.js'
import { namesIntegrityCheck } from '../../sqlite/driver/compiled-statement.js'
import { childLostByDrop } from '../../sqlite/guard/foreign-keys.js'
import {
  extendedCodeOf,
  followsConflictClause,
  resultCodeOf,
} from '../../sqlite/driver/sql-errors.js'
import { StorageFault } from '../../machine/storage/storage.js'
import { classify } from './client-sql.js'
import type { ClientSql, RunnableSql } from './client-sql.js'
import { switchNames } from './pragmas.js'
import type { Switches, SwitchName } from './pragmas.js'
import { errorOf, ResultBudget } from './result-budget.js'
import { countersAfter, switchesAfter, zeroCounters } from './session-state.js'
import { holds } from './steps.js'
import type {
  Counters,
  SqlValue,
  Step,
  StepError,
  StepList,
  StepOutcome,
  StepOutcomes,
  StepResult,
  TransactionMode,
} from './steps.js'

const readOnly = { code: 'SQLITE_READONLY', message: 'attempt to write a readonly database' }
const countersSql = 'SELECT last_insert_rowid(), changes()'
/** The runner itself enforces the first, and the second has no effect. */
const ownSwitches: readonly SwitchName[] = ['query_only', 'read_uncommitted']
const readSwitches: readonly SwitchName[] = ['case_sensitive_like', 'reverse_unordered_selects']

/** A write outside `BEGIN` has failed, and SQLite may have kept its first rows. Roll back, and run the steps with savepoints. */
export class PartialWrite extends Error {}

/** With `sqlite` the steps have their own transactions, so SQLite undoes what it would undo in a file.
 *
 *  Otherwise they share one, and SQLite undoes some failed statements only by rolling that back. Such failures are rare, and savepoints
 *  are slow and enter the log. So a caller that can repeat the steps first tries without, or deals with a failed write itself. */
type WriteUndo = 'sqlite' | 'savepoints' | 'throw' | 'caller'

/** A connection that no other caller uses meanwhile. A database that logs statements has none. */
interface OwnConnection {
  readonly isInTransaction: boolean
  setSwitch(name: string, isOn: boolean): void
  setLastRowId?(id: bigint): void
  /** SQLite's `total_changes()`. This and the next are absent if it can never write. */
  totalChanges?(): number
  withoutWrites?<Value>(read: () => Value): Value
}

/** @throws StorageFault; PartialWrite */
export function runSteps(
  database: SqlDatabase,
  list: StepList,
  undo: WriteUndo = 'savepoints',
  connection?: OwnConnection,
): StepOutcomes {
  const counter = countByStatement()
  const runner = new StepRunner(database, list, undo, connection)
  const outcomes: StepOutcome[] = []
  for (const step of list.steps) {
    if (!holds(step.condition ?? true, outcomes, runner.mode)) {
      outcomes.push(null)
      continue
    }
    const sql = classify(step.sql)
    try {
      outcomes.push(runner.run(sql, step))
      if (isRunnable(sql) && step.wants !== 'columns') counter?.add(sql.name)
    } catch (error) {
      if (error instanceof PartialWrite) throw error
      counter?.add(isRunnable(sql) ? sql.name : nameOfInvalid(step.sql), failureOf(error, step.sql))
      if (error instanceof StorageFault) throw error
      runner.budget.addStep(0)
      outcomes.push(stepErrorOf(error))
    }
    if (undo !== 'sqlite') continue
    runner.follow()
    if (runner.mode === 'autocommit' && list.mode !== 'autocommit')
      return { ...runner.reply(outcomes), wasRolledBack: true }
  }
  if (runner.mode === list.mode) return runner.reply(outcomes)
  database.prepare('ROLLBACK').run()
  return { ...runner.reply(outcomes), wasLeftOpen: true }
}

/** Whether a query depends on settings or savepoints of its connection. */
export function needsOwnConnection({ steps, switches }: StepList): boolean {
  if (switches !== undefined && readSwitches.some((name) => name in switches)) return true
  return steps.some(({ sql }) => {
    if (switches?.ignore_check_constraints !== undefined && namesIntegrityCheck(sql)) return true
    const { kind } = classify(sql)
    return kind === 'set-switch' || kind === 'savepoint'
  })
}

export function stepErrorOf(error: unknown): StepError {
  const message = messageOf(error).replace(
    /^a state machine cannot/,
    'a replicated database cannot',
  )
  const extendedCode = extendedCodeOf(error)
  return { code: resultCodeOf(error), ...(extendedCode !== undefined && { extendedCode }), message }
}

const isRunnable = (sql: ClientSql): sql is RunnableSql =>
  sql.kind === 'read' || sql.kind === 'write'

/** A violated constraint is a refusal of the input, and no defect of the program. */
function failureOf(error: unknown, sql: string): StatementFailure {
  const { code, extendedCode = code, message } = stepErrorOf(error)
  const isViolation = code === 'SQLITE_CONSTRAINT'
  if (isViolation) return { error, fault: null, violation: extendedCode }
  return { error, fault: error instanceof StorageFault ? message : withoutEchoes(message, sql) }
}

class StepRunner {
  mode: TransactionMode
  readonly budget: ResultBudget
  readonly #database: SqlDatabase
  readonly #list: StepList
  readonly #undo: WriteUndo
  readonly #connection: OwnConnection | undefined
  #switches: Switches | undefined
  /** Unknown within the transaction of a client of 0.4.0, for which the connection has them. */
  #counters: Counters | undefined
  /** Whether the counters do not follow from the outcomes. */
  #mustSendCounters = false

  /** @throws StorageFault */
  constructor(database: SqlDatabase, list: StepList, undo: WriteUndo, connection?: OwnConnection) {
    const { mode, switches, counters } = list
    this.mode = mode
    this.budget = new ResultBudget(list.heapBytesMax)
    this.#database = database
    this.#list = list
    this.#undo = undo
    this.#connection = connection
    this.#switches = switches
    this.#counters = counters ?? (mode === 'autocommit' ? zeroCounters : undefined)
    if (counters !== undefined) connection?.setLastRowId?.(counters[0])
    if (switches === undefined) return
    // The names come from a client, and become SQL.
    for (const name of switchNames)
      if (name in switches && !ownSwitches.includes(name))
        connection?.setSwitch(name, switches[name] === true)
  }

  reply(outcomes: readonly StepOutcome[]): StepOutcomes {
    const counters = this.#mustSendCounters ? this.#counters : undefined
    return counters === undefined ? { outcomes } : { outcomes, counters }
  }

  run(sql: ClientSql, step: Step): StepResult {
    if (sql.kind === 'refused')
      throw errorOf({ code: sql.code ?? 'SQLITE_ERROR', message: sql.reason })
    if (isRunnable(sql))
      return sql.pragma === undefined ? this.#runStatement(sql, step) : this.#readPragma(sql, step)
    this.budget.addStep(0)
    if (sql.kind === 'get-keys') return flagResult('foreign_keys', this.#list.areKeysOff !== true)
    if (step.wants === 'columns') return {}
    if (sql.kind === 'set-switch') this.#setSwitch(sql.name, sql.isOn)
    else this.#control(sql)
    this.#switches = switchesAfter(this.#switches, sql)
    return {}
  }

  /** `OR ROLLBACK` ends a transaction, and a savepoint may begin or end one. */
  follow(): void {
    const isInTransaction = this.#connection?.isInTransaction
    if (isInTransaction === (this.mode === 'autocommit'))
      this.mode = isInTransaction ? 'write' : 'autocommit'
  }

  /** Like SQLite, it ignores `PRAGMA foreign_keys` within a transaction. Outside one, the sender handles that pragma. */
  #control(sql: ClientSql): void {
    const isOpen = this.mode !== 'autocommit'
    if (sql.kind === 'begin') {
      if (isOpen) throw new Error('cannot start a transaction within a transaction')
      this.#database.prepare('BEGIN').run()
      this.mode = sql.mode
    } else if (sql.kind === 'commit' || sql.kind === 'rollback') {
      if (!isOpen) throw new Error(`cannot ${sql.kind} - no transaction is active`)
      // Only the step `commit` logs an interactive transaction. A client of 0.4.0 does not recognize every form.
      if (this.#list.mode !== 'autocommit')
        throw new Error(`send ${sql.kind.toUpperCase()} without the name of a transaction`)
      this.#database.prepare(sql.kind).run()
      this.mode = 'autocommit'
    } else if (sql.kind === 'savepoint') {
      if (!isOpen && this.#undo !== 'sqlite')
        throw new Error('a savepoint needs a transaction; send BEGIN first')
      this.#database.prepare(sql.sql).run()
    }
  }

  #setSwitch(name: SwitchName, isOn: boolean): void {
    if (this.#list.switches === undefined && name !== 'defer_foreign_keys') throw oldClient(name)
    if (this.#connection !== undefined) {
      if (!ownSwitches.includes(name)) this.#connection.setSwitch(name, isOn)
      return
    }
    // The next request may reach a node of 0.4.0, which would ignore the switch.
    if (!isOn) return
    if (name !== 'defer_foreign_keys') throw unavailableSwitch(name)
    if (this.#list.areKeysOff === true) return
    throw new Error(
      'PRAGMA defer_foreign_keys is not available; declare the key DEFERRABLE INITIALLY DEFERRED, or send PRAGMA foreign_keys=OFF first',
    )
  }

  /** The log may have returned to statements since a switch was set. Keys that are not deferred only fail earlier. */
  #assertSwitchesHold(switches: Switches, { kind }: RunnableSql): void {
    const names = kind === 'read' ? readSwitches : switchNames
    const lost = names.find(
      (name) =>
        switches[name] === true && name !== 'defer_foreign_keys' && !ownSwitches.includes(name),
    )
    if (lost !== undefined) throw unavailableSwitch(lost)
  }

  #readPragma(sql: RunnableSql, step: Step): StepResult {
    const { reads, isOptional = false } = sql.pragma ?? {}
    const isOn = reads && this.#switches?.[reads]
    if (reads !== undefined && isOn !== undefined) return flagResult(reads, isOn)
    try {
      return this.#runStatement(sql, step)
    } catch (error) {
      const isRefused = error instanceof TypeError || resultCodeOf(error) === readOnly.code
      if (isOptional && isRefused) return {}
      throw error
    }
  }

  #runStatement(sql: RunnableSql, { values = [], named = [], wants }: Step): StepResult {
    const { parameters } = sql
    let statement = this.#database.prepare<SqlValue[]>(parameters.portableSql)
    sql.hasCompiled = true
    const columns = statement.columns().map(({ name, type }) => [name, type] as const)
    this.budget.addStep(columns.length)
    if (wants === 'columns') return { columns }
    if (this.#switches !== undefined && this.#connection === undefined)
      this.#assertSwitchesHold(this.#switches, sql)
    if (sql.readsCounters && this.#counters !== undefined)
      statement = this.#database.prepare(sql.sqlWith(this.#counters))
    const given = parameters.argumentsFor(parameters.valuesOf(values, named))
    statement.safeIntegers()
    if (sql.kind === 'read') {
      const read = (): StepResult => ({ columns, rows: this.#read(statement, given, wants) })
      if (!this.#isReadOnly) return this.#followingCounters(read)
      return this.#connection?.withoutWrites?.(read) ?? read()
    }
    return this.#write(sql, () => {
      if (columns.length > 0) return { columns, ...this.#writeReturning(statement, given, wants) }
      const { changes, lastInsertRowid } = statement.run(...given)
      return { changes, lastRowId: BigInt(lastInsertRowid) }
    })
  }

  get #isReadOnly(): boolean {
    return this.mode === 'read' || this.#switches?.query_only === true
  }

  #read(
    statement: SqlStatement<SqlValue[]>,
    given: readonly unknown[],
    wants: Step['wants'],
  ): SqlValue[][] {
    if (wants !== 'counts') return this.budget.collect(statement.raw(), given)
    const source = statement.raw().iterate(...given)
    while (source.next().done !== true) continue
    return []
  }

  /** Runs a read whose functions may change rows, and with them the counters. */
  #followingCounters(read: () => StepResult): StepResult {
    const totalBefore = this.#counters && this.#connection?.totalChanges?.()
    const result = read()
    if (totalBefore !== undefined && totalBefore !== this.#connection?.totalChanges?.()) {
      this.#counters = this.#readCounters()
      this.#mustSendCounters = true
    }
    return result
  }

  #write(sql: RunnableSql, write: () => StepResult): StepResult {
    // Such a client does not take a pragma for a write, and would roll back instead of committing.
    if (sql.verb === 'PRAGMA' && this.#counters === undefined) throw oldClient('with a value')
    const isReadOnly = this.#isReadOnly
    if (!isReadOnly) this.#assertKeepsChildren(sql)
    const sharesTransaction =
      this.mode === 'autocommit' && this.#undo !== 'sqlite' && this.#undo !== 'caller'
    try {
      if (isReadOnly) throw errorOf(readOnly)
      const result = sharesTransaction ? this.#writeAlone(write) : write()
      this.#counters &&= countersAfter(this.#counters, sql, result)
      return result
    } catch (error) {
      const isOutcome = !(error instanceof StorageFault || error instanceof PartialWrite)
      if (isOutcome && sql.countsRows) {
        this.#counters &&= isReadOnly ? [this.#counters[0], 0] : this.#readCounters()
        this.#mustSendCounters = true
      }
      throw error
    }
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

  #assertKeepsChildren({ drop }: RunnableSql): void {
    if (drop === null || this.#list.areKeysOff === true) return
    const child = childLostByDrop(this.#database, drop)
    if (child === undefined) return
    throw new Error(
      `this DROP TABLE would delete or change rows of ${child}. To rebuild a table, send PRAGMA foreign_keys=OFF before the transaction, on a connection that keeps it (docs/guide/sql-libraries.md#migrate); to remove those rows, delete them first`,
    )
  }

  #writeReturning(
    statement: SqlStatement<SqlValue[]>,
    given: readonly unknown[],
    wants: Step['wants'],
  ): StepResult {
    let rows: SqlValue[][] = []
    if (wants === 'counts') statement.raw().all(...given)
    else rows = this.budget.collectWritten(statement.raw(), given)
    const [lastRowId, changes] = this.#readCounters()
    return { rows, changes, lastRowId }
  }

  #readCounters(): Counters {
    const statement = this.#database.prepare<[bigint, bigint]>(countersSql).raw().safeIntegers()
    const [lastRowId, changes] = statement.get() ?? [0n, 0n]
    return [lastRowId, Number(changes)]
  }
}

const flagResult = (name: string, isOn: boolean): StepResult => ({
  columns: [[name, null]],
  rows: [[isOn ? 1n : 0n]],
})

const oldClient = (pragma: string): Error =>
  new Error(`PRAGMA ${pragma} is not available to this version of the client; upgrade it`)

const unavailableSwitch = (name: string): Error =>
  new Error(
    `PRAGMA ${name} is not available while the database logs statements; leave it off, or see docs/reference/sql-access.md`,
  )
