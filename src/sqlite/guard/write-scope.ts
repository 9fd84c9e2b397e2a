import type { Rules } from '../../machine/storage/rules.js'
import type { WriteScope } from '../../machine/storage/storage.js'
import type { CompiledStatement, RowMode } from '../driver/compiled-statement.js'
import type { LogResults, TrialKind } from './function-guard.js'
import type { Method, StatementRunner } from './user-database.js'

/** What one transaction on SQLite runs with. */
export interface SqlWriteScope extends WriteScope {
  /** Set where the leader of a database runs a call. */
  readonly observer?: WriteInterceptor | undefined
  /** Set where a statement log tries SQL that every replica will run again. */
  readonly trial?: TrialKind
  /** Set in a trial whose entry may carry the results of functions that vary. */
  readonly logResults?: LogResults | undefined
  /** Set where logged writes run again. @returns the logged result of a function's next call, or else `computed`. */
  readonly loggedResult?: (name: string, computed: unknown) => unknown
  /** Set where the log carries pages, so that no other replica runs this SQL. */
  readonly runsOnce?: true
  /** With `runsOnce`, `BEGIN` and `COMMIT` are the connection's own, instead of savepoints. */
  readonly ownsTransactions?: boolean
}

/** Runs each statement that may write, so that it can record it. */
export interface WriteInterceptor {
  /** @returns what the command gets. */
  run(runner: Runner, rules: Rules, call: WriteCall): unknown
}

export type Runner = Pick<StatementRunner, 'compile' | 'call'>

/** A command's call of a statement. */
export interface WriteCall {
  readonly statement: CompiledStatement
  readonly method: Method
  readonly mode: RowMode
  readonly given: readonly unknown[]
}
