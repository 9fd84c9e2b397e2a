/** The `db` of commands and queries. It has the methods of better-sqlite3 that libraries use, with either driver. */
import { isThenable } from '../../apply/machine-output.js'
import { defaultMode } from '../driver/compiled-statement.js'
import type { CompiledStatement, RowMode } from '../driver/compiled-statement.js'
import type { SqlColumn, SqlDatabase, SqlStatement } from '../../machine/storage/sql-database.js'

export type Method = 'run' | 'get' | 'all' | 'iterate'

/** What runs the SQL. */
export interface StatementRunner {
  compile(sql: string): CompiledStatement
  call(
    statement: CompiledStatement,
    method: Method,
    mode: RowMode,
    given: readonly unknown[],
  ): unknown
  exec(sql: string): void
  /** @throws TypeError in a command without the rule `hasFullDriverApi`, as it did when the log was written. */
  assertExtended(method: string): void
}

const connectionMethods = [
  'pragma',
  'function',
  'aggregate',
  'table',
  'loadExtension',
  'defaultSafeIntegers',
]

export function userDatabase(runner: StatementRunner): SqlDatabase {
  const prepare = (sql: string): SqlStatement => new UserStatement(runner, runner.compile(sql))
  const transaction = (work: (...given: unknown[]) => unknown): unknown => {
    runner.assertExtended('transaction')
    function run(this: unknown, ...given: unknown[]): unknown {
      prepare('BEGIN').run()
      try {
        const value = work.apply(this, given)
        if (isThenable(value)) {
          value.then(undefined, () => undefined)
          throw new TypeError('the function of a transaction must be synchronous')
        }
        prepare('COMMIT').run()
        return value
      } catch (error) {
        prepare('ROLLBACK').run()
        throw error
      }
    }
    return Object.assign(run, { default: run, deferred: run, immediate: run, exclusive: run })
  }
  const refused = connectionMethods.map((name): [string, () => never] => [
    name,
    () => {
      throw new TypeError(
        `call ${name}() in the function that opens the connection, not in a command or query`,
      )
    },
  ])
  const exec = (sql: string): void => runner.exec(sql)
  return Object.freeze({
    ...Object.fromEntries(refused),
    prepare,
    exec,
    transaction,
  }) as SqlDatabase
}

/** Limits the texts and blobs that `all` or `iterate` of a statement of `userDatabase` returns. See `limitedRows`. */
export function limitResult<Row>(
  statement: SqlStatement<Row>,
  bytesMax: number,
): SqlStatement<Row> {
  if (statement instanceof UserStatement) statement[setResultLimit](bytesMax)
  return statement
}

const setResultLimit = Symbol('setResultLimit')

class UserStatement implements SqlStatement {
  readonly #runner: StatementRunner
  readonly #statement: CompiledStatement
  #mode = defaultMode
  #bound: readonly unknown[] | null = null

  constructor(runner: StatementRunner, statement: CompiledStatement) {
    this.#runner = runner
    this.#statement = statement
  }

  // These are arrow functions, so that they can be passed as callbacks.
  readonly run = (...given: unknown[]): never => this.#call('run', given)
  readonly get = (...given: unknown[]): never => this.#call('get', given)
  readonly all = (...given: unknown[]): never => this.#call('all', given)
  readonly iterate = (...given: unknown[]): never => this.#call('iterate', given)

  get reader(): boolean {
    return this.columns().length > 0
  }

  columns(): SqlColumn[] {
    this.#runner.assertExtended('columns')
    return this.#statement.columns().map((column) => ({ ...column }))
  }

  bind(...given: unknown[]): this {
    this.#runner.assertExtended('bind')
    this.#bound = given
    return this
  }

  raw(isOn = true): this {
    return this.#shape('raw', isOn)
  }

  pluck(isOn = true): this {
    return this.#shape('pluck', isOn)
  }

  expand(isOn = true): this {
    return this.#shape('expand', isOn)
  }

  safeIntegers(isOn = true): this {
    this.#runner.assertExtended('safeIntegers')
    this.#mode = { ...this.#mode, bigInts: isOn }
    return this
  }

  setReturnArrays(isOn: boolean): void {
    this.raw(isOn)
    this.#mode = { ...this.#mode, hasObjectRows: !isOn }
  }

  setReadBigInts(isOn: boolean): void {
    this.safeIntegers(isOn)
  }

  [setResultLimit](resultBytesMax: number): void {
    this.#mode = { ...this.#mode, resultBytesMax }
  }

  #shape(shape: RowMode['shape'], isOn: boolean): this {
    this.#runner.assertExtended(shape)
    if (isOn || this.#mode.shape === shape)
      this.#mode = { ...this.#mode, shape: isOn ? shape : 'object' }
    return this
  }

  #call(method: Method, given: readonly unknown[]): never {
    if (this.#bound !== null && given.length > 0)
      throw new TypeError('this statement already has bound parameters')
    return this.#runner.call(this.#statement, method, this.#mode, this.#bound ?? given) as never
  }
}
