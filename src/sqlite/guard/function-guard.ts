/** Refuses a call on a statement log if the user's SQL functions would make its replay differ from its trial:
 *
 *  - a write uses a function that gives another value when it is repeated, and its results cannot be logged;
 *  - a function writes within a read, which is not logged.
 *
 *  Only trials are checked. An entry of the log is never refused. */
import { newestRules } from '../../machine/storage/rules.js'
import { CallStopped, StorageFault } from '../../machine/storage/storage.js'
import { mayWrite } from '../driver/compiled-statement.js'
import type { DriverStatement } from '../driver/compiled-statement.js'
import type { SqliteConnection } from '../driver/connection.js'
import { prepareOwn } from '../driver/own-statement.js'
import { own } from '../driver/sql-errors.js'
import { quoteName, statementsOf, wordsOf } from '../driver/sql-statements.js'
import type { Statement } from '../driver/sql-statements.js'
import { functionsCalledBy, userFunctionsOf } from '../driver/user-functions.js'
import type { UserFunction } from '../driver/user-functions.js'
import type { ResultRuns } from './function-results.js'
import type { RepeatedCalls } from './repeated-calls.js'

export interface FunctionGuardPorts {
  readonly writer: SqliteConnection
  /** Has wrapped the writer's JavaScript functions. */
  readonly calls: RepeatedCalls
  /** Compiles a query on a read-only connection with the same functions. */
  readonly prepareQuery: (sql: string) => DriverStatement
  /** How often SQL on the writer has used its seeded random source. */
  readonly randomDrawCount: () => number
}

/** The log has only the writes of a call, but every statement of a migration. */
export type TrialKind = 'call' | 'migration'

/** Adds the results of a function to the log's last write. */
export type LogResults = (name: string, results: ResultRuns) => void

export class FunctionGuard {
  readonly #ports: FunctionGuardPorts
  /** The writes that use no varying function of an extension. A change of the schema compiles them anew. */
  readonly #checkedWrites = new WeakSet<Statement>()
  /** For each write, whether it discards the value of a function. */
  readonly #discards = new WeakMap<Statement, Map<string, boolean>>()
  #logResults: LogResults | undefined
  #functions: readonly UserFunction[] | null = null
  #counters: readonly DriverStatement[] = []
  #trial: TrialKind | null = null
  /** The last statement, if it is a write. */
  #write: Statement | null = null
  /** The reads since the last write. They are checked together, because their iterators may run in any order. */
  #reads: { readonly statements: Set<Statement>; readonly changeCount: number } | null = null

  constructor(ports: FunctionGuardPorts) {
    this.#ports = ports
  }

  get hasUserFunctions(): boolean {
    this.#functions ??= own(() => this.#load())
    const names = this.#functions.map(({ name }) => name)
    // Some builds of SQLite include its ICU extension.
    const bundled = names.includes('icu_load_collation') ? ['icu_load_collation', 'regexp'] : []
    return this.#ports.calls.names.size > 0 || names.some((name) => !bundled.includes(name))
  }

  /** @throws CallStopped; StorageFault; what the trial throws. */
  check<Value>(kind: TrialKind, trial: () => Value, logResults?: LogResults): Value {
    this.#functions ??= own(() => this.#load())
    if (this.#functions.length + this.#ports.calls.names.size === 0) return trial()
    this.#trial = kind
    this.#logResults = logResults
    try {
      return trial()
    } finally {
      this.#trial = null
      own(() => {
        this.#endWrite()
        this.#endReads()
      })
    }
  }

  /** Call it before each statement. @param setUp runs the engine's own SQL for that statement. @throws CallStopped */
  beforeStatement(statement: Statement, setUp: () => void): void {
    if (this.#trial === null) {
      setUp()
      return
    }
    const isWrite = mayWrite(statement)
    this.#endWrite()
    if (isWrite) this.#endReads()
    setUp()
    if (isWrite) this.#beginWrite(statement)
    else if (this.#trial === 'call') {
      this.#reads ??= { statements: new Set(), changeCount: this.#countChanges() }
      this.#reads.statements.add(statement)
    }
  }

  #load(): UserFunction[] {
    const { writer } = this.#ports
    const queries = ['SELECT total_changes()', 'PRAGMA schema_version']
    const functions = userFunctionsOf(writer)
    // A connection that may not list its functions may not run this pragma either.
    const allowed = functions.length > 0 ? queries : queries.slice(0, 1)
    this.#counters = allowed.map((sql) => prepareOwn(writer, sql))
    return functions
  }

  #beginWrite(statement: Statement): void {
    const { calls, randomDrawCount } = this.#ports
    if (!this.#checkedWrites.has(statement)) {
      this.#assertUnused(this.#varyingExtensionsOf(statement), statement)
      this.#checkedWrites.add(statement)
    }
    // better-sqlite3 runs no SQL within a function.
    const allowsNestedSql = this.#counters.some((counter) => 'setReadBigInts' in counter)
    this.#write = statement
    calls.beginStatement(() => (allowsNestedSql ? this.#countChanges() + randomDrawCount() : 0))
  }

  #endWrite(): void {
    const write = this.#write
    this.#write = null
    if (write === null) return
    const { calls } = this.#ports
    const unlogged: string[] = []
    for (const [name, results] of calls.endStatement()) {
      if (results === null || this.#logResults === undefined) unlogged.push(name)
      else if (!this.#isDiscarded(name, write)) {
        this.#logResults(name, results)
        calls.noteLogged(name)
      }
    }
    this.#assertUnused(unlogged, write)
  }

  /** A full-text index may also write during a read, but only what it has held back. So a read counts only if it calls a function. */
  #endReads(): void {
    const reads = this.#reads
    this.#reads = null
    if (reads === null || reads.changeCount === this.#countChanges()) return
    const called = [...reads.statements].flatMap(({ text }) =>
      functionsCalledBy(this.#ports.writer, text),
    )
    const suspects = this.#functions?.filter(({ name }) => called.includes(name)) ?? []
    if (suspects.length === 0) return
    throw refusal(
      `${suspects.map(({ name }) => `${name}()`).join(' or ')} has written within a SELECT, and that write would be lost`,
      'Call the function from an INSERT or UPDATE',
    )
  }

  /** The calls of an extension cannot be intercepted, so only a function that needs no arguments can be repeated. */
  #varyingExtensionsOf({ text, tokens }: Statement): string[] {
    const { writer, calls } = this.#ports
    const names = (this.#functions ?? [])
      .filter(({ name, mayGenerate }) => mayGenerate && !calls.names.has(name))
      .map(({ name }) => name)
    // A pragma may do its work while it is compiled.
    if (names.length === 0 || tokens[0]?.word === 'PRAGMA') return []
    const called = functionsCalledBy(writer, text)
    return names.filter((name) => called.includes(name) && this.#varies(name))
  }

  #varies(name: string): boolean {
    const call = `${quoteName(name)}()`
    try {
      return this.#ports.prepareQuery(`SELECT 1 WHERE ${call} IS NOT ${call}`).get() !== undefined
    } catch (error) {
      if (error instanceof StorageFault) throw error
      // The function writes, or needs an open transaction.
      return false
    }
  }

  #assertUnused(varyingNames: readonly string[], write: Statement): void {
    const name = varyingNames.find((each) => !this.#isDiscarded(each, write))
    if (name === undefined) return
    this.#ports.calls.noteRefusal(varyingNames)
    throw refusal(
      `${name}() gives another value when it is repeated, so each replica would store its own`,
      'Pass the value as a parameter',
    )
  }

  #isDiscarded(name: string, write: Statement): boolean {
    const known = this.#discards.get(write) ?? new Map<string, boolean>()
    const isDiscarded = known.get(name) ?? this.#onlyTriggersSelect(name, write)
    this.#discards.set(write, known.set(name, isDiscarded))
    return isDiscarded
  }

  /** Whether only steps of triggers such as `SELECT notify(new.id)` call a function. SQLite discards their values. */
  #onlyTriggersSelect(name: string, write: Statement): boolean {
    const schema = prepareOwn(
      this.#ports.writer,
      'SELECT sql FROM sqlite_schema WHERE sql NOT NULL',
    )
    const definitions = (schema.all() as { sql: string }[]).flatMap(({ sql }) => [
      ...statementsOf(sql, newestRules),
    ])
    const callers = [write, ...definitions]
      .flatMap((statement) => wordsOf(statement).split(/ (?:BEGIN|;) /))
      .filter((step) => step.replaceAll('"', '').includes(` ${name.toUpperCase()} (`))
    return callers.length > 0 && callers.every((step) => /^SELECT (?!.*\bRAISE \()/.test(step))
  }

  /** Grows with each finished statement that has changed rows or the schema. */
  #countChanges(): number {
    let count = 0
    for (const counter of this.#counters) count += Number(Object.values(counter.get() as object)[0])
    return count
  }
}

const refusal = (cause: string, remedy: string): CallStopped =>
  new CallStopped(
    'ERR_INVALID_ARGUMENT',
    `the SQL function ${cause} while the database logs statements. ${remedy}, or run clustor why to see what keeps the database from logging pages`,
  )
