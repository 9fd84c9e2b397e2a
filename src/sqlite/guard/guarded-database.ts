import { noteStatement, statementStartMs } from '../../apply/call-table.js'
import { messageOf } from '../../base/errors.js'
import { isBytes } from '../../base/values.js'
import { heapUse } from '../../os/heap-use.js'
import { newestRules } from '../../machine/storage/rules.js'
import type { StorageFault } from '../../machine/storage/storage.js'
import { allRows } from '../driver/bounded-rows.js'
import {
  CompiledStatement,
  defaultMode,
  hashOfText,
  isSchemaChange,
  isStatisticsChange,
  plainRow,
  runToEndMode,
} from '../driver/compiled-statement.js'
import type { DriverStatement, RowMode } from '../driver/compiled-statement.js'
import type { SqlDatabase } from '../../machine/storage/sql-database.js'
import type { SqliteConnection } from '../driver/connection.js'
import type { Authorizer } from './authorizer.js'
import type { ClockChecks } from './clock-checks.js'
import type { FunctionGuard } from './function-guard.js'
import { optimizingAllTables, refreshFullTextIndexes } from './maintenance-pragmas.js'
import type { MigrationSession } from './migration-session.js'
import { controlOf, Savepoints } from '../driver/savepoints.js'
import type { TransactionControl } from '../driver/savepoints.js'
import { asFault, isFileError, outcomeOf, resultCodeOf } from '../driver/sql-errors.js'
import { assertAllowed, assertStringsAllowed } from './sql-rules.js'
import { statementsOf } from '../driver/sql-statements.js'
import type { Statement } from '../driver/sql-statements.js'
import { userDatabase } from './user-database.js'
import type { Method, StatementRunner } from './user-database.js'
import type { SqlWriteScope } from './write-scope.js'
import type { WriterState } from './writer-state.js'

/** One command or query. */
interface Use {
  /** Null in a query. */
  readonly scope: SqlWriteScope | null
  /** Null outside a migration. */
  readonly migration: MigrationSession | null
  /** Those that are open. */
  iterators: Set<{ rows: Iterator<unknown>; readonly statement: DriverStatement }> | null
  savepoints: Savepoints | null
  /** The cached statements whose plans may depend on the time of this call. */
  datedPlans: string[] | null
  fault: StorageFault | null
  changesSchema: boolean
}

interface RunResult {
  readonly changes: number
  readonly lastInsertRowid: number | bigint
}

type StatementKind = Pick<CompiledStatement, 'parsed' | 'changesSchema' | 'changesStatistics'>

interface GuardParts {
  /** Keeps a connection deterministic whose SQL other replicas run too. */
  readonly writer?: WriterState
  /** Checks the user's functions on such a connection. */
  readonly functions?: FunctionGuard
  /** For the writer of a page log. */
  readonly clockChecks?: ClockChecks
  /** Takes the place of the rules in sql-rules.ts. */
  readonly authorizer?: Authorizer | null
  /** Makes the error that the user's code gets for a fault. */
  readonly faultOf?: typeof asFault
}

const statementsMax = 500
/** Of the cached statements together. A token takes about 100 bytes. */
const tokensMax = heapUse().limit / 2048

/** Gives the user's code a connection that follows the rules of a state machine, and behaves alike with both drivers. */
export class GuardedDatabase implements StatementRunner {
  /** Set by a statement that may change the schema, and reset by the owner of the transaction. */
  hasChangedSchema = false
  /** Set by a statement that fails with SQLITE_LOCKED, and reset by the owner of the transaction. */
  wasBlocked = false
  /** Set by a commit that meets a fault, and reset by the owner of the transaction. */
  hasFailedCommit = false
  readonly #connection: SqliteConnection
  readonly #writer: WriterState | undefined
  readonly #functions: FunctionGuard | undefined
  readonly #clockChecks: ClockChecks | undefined
  readonly #authorizer: Authorizer | null
  readonly #faultOf: typeof asFault
  readonly #statements = new Map<string, CompiledStatement>()
  readonly #database = userDatabase(this)
  #tokenCount = 0
  #use: Use | null = null
  /** The previous part of a write in several parts. */
  #paused: Use | null = null
  /** The rules under which the cached statements were checked. */
  #rules = newestRules

  /** Runs statements that `call` has already checked. */
  readonly #direct = { compile: this.compile.bind(this), call: this.#run.bind(this) }

  constructor(
    connection: SqliteConnection,
    { writer, functions, clockChecks, authorizer = null, faultOf = asFault }: GuardParts,
  ) {
    this.#clockChecks = clockChecks
    this.#writer = writer
    this.#functions = functions
    this.#authorizer = authorizer
    this.#faultOf = faultOf
    this.#connection = connection
  }

  /** Runs a command or query with its `db`. @param scope null for a query.
   *  @throws StorageFault, even if the callback has caught it; what the callback throws. */
  withConnection<Value>(
    callback: (database: SqlDatabase) => Value,
    scope: SqlWriteScope | null,
    migration: MigrationSession | null = null,
  ): Value {
    const earlier = scope?.part === 'next' || scope?.part === 'last' ? this.#paused : null
    const isPausing = scope?.part === 'first' || scope?.part === 'next'
    const use: Use = {
      scope,
      migration,
      iterators: null,
      savepoints: earlier?.savepoints ?? null,
      datedPlans: null,
      fault: null,
      changesSchema: earlier?.changesSchema ?? false,
    }
    this.#paused = isPausing ? use : null
    const rules = scope?.rules ?? newestRules
    if (rules !== this.#rules) {
      this.#statements.clear()
      this.#writer?.reset(this.#rules)
    }
    this.#rules = rules
    this.#use = use
    try {
      const value = callback(this.#database)
      if (use.savepoints !== null && !isPausing) this.#closeSavepoints(use)
      if (use.fault === null) return value
    } catch (error) {
      if (use.fault === null) throw error
    } finally {
      this.#followSchema()
      this.#use = null
      closeIterators(use)
      if (use.datedPlans !== null) for (const sql of use.datedPlans) this.#statements.delete(sql)
      // A migration may use statements that a command may not.
      if (migration !== null) this.forgetStatements()
      // The change may be rolled back.
      if (use.changesSchema && !isPausing) this.#noteSchemaChange(use)
    }
    throw use.fault
  }

  /** Call it when the schema may have changed. `all` of `node:sqlite` would return as many columns as the statement had before. */
  forgetStatements(): void {
    this.#writer?.invalidate()
    this.#statements.clear()
  }

  assertExtended(method: string): void {
    if (this.#rules.hasFullDriverApi) return
    throw new TypeError(`${method} is available in commands once the gate machine-rules is open`)
  }

  compile(sql: string): CompiledStatement {
    this.#followSchema()
    const cached = this.#statements.get(sql)
    if (cached !== undefined) return cached
    const parsed = this.#parse(sql).filter(({ tokens }) => tokens.length > 0)
    if (parsed.length > 1 && parsed.some((each) => this.#controlOf(each))) {
      throw new RangeError('prepare takes one statement; use exec for several')
    }
    const prepare = (): CompiledStatement => {
      if (this.#rules.checksEachStatement) for (const each of parsed) this.#checkStrings(each)
      const control = parsed[0] === undefined ? null : this.#controlOf(parsed[0])
      const rewritten = this.#use?.scope?.runsOnce && parsed[0] && optimizingAllTables(parsed[0])
      return new CompiledStatement(this.#connection, rewritten ?? sql, { parsed, control })
    }
    const statement = this.#guard((use) => {
      this.#clockChecks?.beforeCompile()
      this.#writer?.refreshStatistics(this.#rules)
      // The commands of a state machine have a fingerprint, and must replay as they always have.
      if (this.#writer === undefined || use.scope?.fingerprint !== undefined) return prepare()
      const [compiled, isLasting] = this.#writer.plan(this.#rules, prepare)
      if (!isLasting) (use.datedPlans ??= []).push(sql)
      return compiled
    })
    // A pragma may do its work while it is compiled, and an unusual BEGIN is not allowed everywhere.
    if (this.#authorizer !== null && isSingleUse(statement)) return statement
    const tokenCount = parsed[0]?.tokens.length ?? 0
    if (tokenCount > tokensMax) return statement
    if (this.#statements.size >= statementsMax || this.#tokenCount > tokensMax)
      this.#statements.clear()
    this.#tokenCount = tokenCount + (this.#statements.size === 0 ? 0 : this.#tokenCount)
    this.#statements.set(sql, statement)
    return statement
  }

  call(
    statement: CompiledStatement,
    method: Method,
    mode: RowMode,
    given: readonly unknown[],
  ): unknown {
    const use = this.#current()
    const startMs = statementStartMs()
    try {
      if (use.migration !== null) for (const each of statement.parsed) use.migration.check(each)
      if (statement.isWrite || method === 'run') this.#bufferIterators(use)
      this.#beforeRun(use, statement)
      if (statement.checksIntegrity && isAlone(use)) refreshFullTextIndexes(this.#connection)
      const { observer, fingerprint } = use.scope ?? {}
      if (observer !== undefined && statement.isWrite)
        return observer.run(this.#direct, this.#rules, { statement, method, mode, given })
      const value = this.#run(statement, method, mode, given)
      const isHashed = this.#rules.hashesSqlText ? statement.isWrite : statement.isPlainWrite
      if (fingerprint === undefined || !isHashed) return value
      fingerprint.add(given.map(bindingsOf))
      if (method === 'run') fingerprint.addWrite(null, (value as RunResult).changes)
      if (this.#rules.hashesSqlText) fingerprint.addWrite(statement.textHash, null)
      return value
    } catch (error) {
      throw this.#classified(use, error)
    } finally {
      noteStatement(statement.sql, startMs)
      // Recording a write may compile statements, and so refresh the writer's state too early.
      if (statement.changesSchema || statement.changesStatistics) this.#writer?.invalidate()
    }
  }

  /** One statement at a time, because their checks depend on the schema that the earlier ones leave. */
  exec(sql: string): void {
    const statements = this.#parse(sql)
    this.#guard((use) => {
      if (statements.some(isSchemaChange)) this.#noteSchemaChange(use)
      if (!this.#rules.checksEachStatement) {
        this.#connection.exec(sql)
        return
      }
      this.#bufferIterators(use)
      for (const statement of statements) this.#execOne(use, statement)
      use.scope?.fingerprint?.addWrite(hashOfText(sql), null)
    })
  }

  #execOne(use: Use, statement: Statement): void {
    const isPrepared =
      use.scope === null || use.scope.observer !== undefined || controlOf(statement) !== null
    if (isPrepared && statement.tokens.length > 0) {
      const compiled = this.compile(statement.text)
      // Any other statement has done all its work by its first row. Replicas that replay SQL stop there.
      const hasSteps = !compiled.isWrite || statement.tokens[0]?.word === 'PRAGMA'
      this.call(compiled, 'run', hasSteps && isAlone(use) ? runToEndMode : defaultMode, [])
      return
    }
    this.#checkStrings(statement)
    use.migration?.check(statement)
    this.#beforeRun(use, {
      parsed: [statement],
      changesSchema: isSchemaChange(statement),
      changesStatistics: isStatisticsChange(statement),
    })
    const startMs = statementStartMs()
    this.#connection.exec(statement.text)
    noteStatement(statement.text, startMs)
  }

  #beforeRun(use: Use, kind: StatementKind): void {
    const first = kind.parsed[0]
    if (first !== undefined && (kind.changesSchema || this.#clockChecks?.hasReplacements === true))
      this.#clockChecks?.beforeStatement(first)
    if (this.#functions === undefined || first === undefined) this.#prepareSchema(use, kind)
    else this.#functions.beforeStatement(first, () => this.#prepareSchema(use, kind))
  }

  #prepareSchema(use: Use, { parsed, changesSchema, changesStatistics }: StatementKind): void {
    const rules = this.#rules
    if (
      parsed[0] !== undefined &&
      (changesSchema || (changesStatistics && rules.reloadsStatistics))
    ) {
      this.#writer?.beforeSchemaChange(rules, parsed[0])
      this.#noteSchemaChange(use)
    } else if (this.#writer?.beforeStatement(rules) === true) {
      use.changesSchema = true
      this.hasChangedSchema = true
    }
  }

  #run(
    statement: CompiledStatement,
    method: Method,
    mode: RowMode,
    given: readonly unknown[],
  ): unknown {
    if (statement.control !== null) return this.#control(statement, statement.control, method)
    if (method === 'iterate') return this.#rows(statement, mode, given)
    if (mode === runToEndMode) {
      this.#connection.exec(statement.sql)
      return { changes: 0, lastInsertRowid: 0 }
    }
    const prepared = statement.shared(mode)
    if (method === 'get') return plainRow(prepared.get(...given), mode)
    if (method === 'all') {
      // What every replica runs must not depend on the heap of one.
      return this.#isLocal
        ? allRows(statement.iterate(prepared, mode, given), mode)
        : prepared.all(...given).map((row) => plainRow(row, mode))
    }
    const { changes, lastInsertRowid: id } = prepared.run(...given)
    if (!this.#rules.hasFullDriverApi)
      return { changes: Number(changes), lastInsertRowid: Number(id) }
    // Programs for `defineMachine` rely on a number, also where their connection reads BigInts.
    const isNumber =
      this.#use?.scope?.observer === undefined &&
      mode.bigInts !== true &&
      Number.isSafeInteger(Number(id))
    return {
      changes: statement.countsRows ? Number(changes) : 0,
      lastInsertRowid: isNumber ? Number(id) : id,
    }
  }

  /** Whether only this replica runs the current call. */
  get #isLocal(): boolean {
    const scope = this.#use?.scope
    return scope === null || scope?.observer !== undefined || scope?.runsOnce === true
  }

  #control(
    { sql: own }: CompiledStatement,
    control: TransactionControl,
    method: Method,
  ): RunResult {
    const use = this.#current()
    if (method !== 'run') throw new TypeError('this statement returns no rows; use run()')
    const isOwn = use.scope?.ownsTransactions === true
    const sql = isOwn ? own : (use.savepoints ??= new Savepoints()).translate(control)
    try {
      if (use.scope !== null) this.#connection.exec(sql)
    } catch (error) {
      this.hasFailedCommit = control.action === 'release' && outcomeOf(error) !== 'rejection'
      throw error
    }
    if (use.changesSchema || this.#mayUndoSchema(use)) this.forgetStatements()
    return { changes: 0, lastInsertRowid: 0 }
  }

  /** Whether a rollback may undo a change of the schema, which an earlier request of the transaction may have made. */
  #mayUndoSchema({ scope }: Use): boolean {
    return scope?.runsOnce === true && this.hasChangedSchema
  }

  #closeSavepoints(use: Use): void {
    const sql = use.savepoints?.closing ?? null
    closeIterators(use)
    if (sql !== null && use.scope !== null) this.#guard(() => this.#connection.exec(sql))
  }

  #controlOf(statement: Statement): TransactionControl | null {
    return this.#rules.hasFullDriverApi ? controlOf(statement) : null
  }

  #followSchema(): void {
    const use = this.#use
    if (use !== null && this.#authorizer?.takeSchemaChange() === true) this.#noteSchemaChange(use)
  }

  #noteSchemaChange(use: Use): void {
    use.changesSchema = true
    this.hasChangedSchema = true
    if (this.#rules.checksEachStatement) this.forgetStatements()
  }

  #parse(sql: string): Statement[] {
    const statements = [...statementsOf(sql, this.#rules)]
    for (const each of statements) {
      if (this.#controlOf(each) !== null) continue
      const { migration = null, scope = null } = this.#use ?? {}
      const isAuthorized = this.#authorizer !== null
      this.#authorizer?.check(each, { mayControl: scope?.ownsTransactions === true })
      if (migration !== null) migration.admit(each, { isAuthorized })
      else if (!isAuthorized) assertAllowed(each, this.#rules)
    }
    return statements
  }

  #checkStrings(statement: Statement): void {
    if (this.#use?.scope === null || this.#authorizer !== null) return
    assertStringsAllowed(statement, this.#rules, (sql) => {
      try {
        this.#connection.prepare(sql)
        return false
      } catch (error) {
        if (outcomeOf(error) !== 'rejection') throw error
        return messageOf(error).endsWith('syntax error')
      }
    })
  }

  #rows(
    compiled: CompiledStatement,
    mode: RowMode,
    given: readonly unknown[],
  ): IterableIterator<unknown> {
    // A reused statement may differ from a new one after a change of the schema, under the rules of old logs.
    const statement = this.#isLocal ? compiled.borrow(mode) : compiled.unshared(mode)
    let durationMs = 0
    const source = { rows: compiled.iterate(statement, mode, given), statement }
    const iterators = (this.#current().iterators ??= new Set()).add(source)
    const step = (): IteratorResult<unknown> => {
      try {
        return source.rows.next()
      } catch (error) {
        // With `node:sqlite`, the next write would read its remaining rows, and fail with this error. Old logs replay that.
        if (this.#isLocal) rows.return?.()
        throw error
      }
    }
    const rows: IterableIterator<unknown> = {
      [Symbol.iterator]: () => rows,
      next: () => {
        const startMs = statementStartMs()
        const next = this.#guard(step)
        durationMs = noteStatement(compiled.sql, startMs, durationMs)
        if (next.done !== true) return { done: false, value: plainRow(next.value, mode) }
        // The driver's iterator could still step or reset the statement, which the next one may have by then.
        source.rows = noRows.values()
        if (iterators.delete(source)) compiled.giveBack(mode, statement)
        return finished
      },
      return: () => {
        source.rows.return?.()
        iterators.delete(source)
        return finished
      },
    }
    return rows
  }

  /** Reads the remaining rows of open iterators before a write. better-sqlite3 would refuse the write, and with `node:sqlite` it is
   *  undefined whether they see it. */
  #bufferIterators({ iterators }: Use): void {
    if (!this.#rules.buffersIterators || iterators === null) return
    for (const source of iterators)
      source.rows = Array.from({ [Symbol.iterator]: () => source.rows }).values()
    iterators.clear()
  }

  #current(): Use {
    const use = this.#use
    if (use === null)
      throw new TypeError(
        'the database was used outside a command or query, or in another one; do not keep db, a statement or drizzle(db) between calls',
      )
    // SQLite may have rolled the transaction back, and would commit the next statement by itself.
    if (use.fault !== null) throw use.fault
    return use
  }

  #guard<Value>(run: (use: Use) => Value): Value {
    const use = this.#current()
    try {
      return run(use)
    } catch (error) {
      throw this.#classified(use, error)
    }
  }

  /** Notes an error that is a fault of this replica. */
  #classified(use: Use, error: unknown): unknown {
    // An error may have rolled the transaction back.
    if (this.#mayUndoSchema(use)) this.forgetStatements()
    const refusal = this.#authorizer?.takeRefusal() ?? null
    if (refusal !== null) return refusal
    if (resultCodeOf(error) === 'SQLITE_LOCKED') this.wasBlocked = true
    const outcome = outcomeOf(error)
    // Such as an attempt to write in a query. No other replica has to get the same error.
    if (outcome === 'rejection' || (outcome === 'failure' && isAlone(use) && !isFileError(error)))
      return error
    use.fault = this.#faultOf(error)
    return use.fault
  }
}

/** Whether no replica runs the SQL of this call again. */
const isAlone = ({ scope }: Use): boolean => scope === null || scope.runsOnce === true

const isSingleUse = ({ parsed, control }: CompiledStatement): boolean =>
  control === null &&
  /^(PRAGMA|BEGIN|COMMIT|END|ROLLBACK|SAVEPOINT|RELEASE)$/.test(parsed[0]?.tokens[0]?.word ?? '')

function closeIterators({ iterators }: Use): void {
  if (iterators !== null) for (const { rows } of iterators) rows.return?.()
}

const noRows: readonly unknown[] = []
const finished = Object.freeze({ done: true, value: undefined } as const)

/** Named parameters come in an object, whose order does not count. */
function bindingsOf(parameter: unknown): unknown {
  const isNamed = typeof parameter === 'object' && parameter !== null && !isBytes(parameter)
  if (!isNamed) return parameter
  return Object.entries(parameter)
    .filter(([, value]) => typeof value !== 'object' || isBytes(value))
    .sort(([a], [b]) => (a < b ? -1 : 1))
}
