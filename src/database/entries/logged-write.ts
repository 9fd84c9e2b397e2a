/** The form in which a log records a writing statement: a statement log to replay it, and a page log to show it. */
import type { Rules } from '../../machine/storage/rules.js'
import { copyArguments } from '../../sqlite/driver/parameters.js'
import type { BoundStatement } from '../../sqlite/driver/parameters.js'
import type { ResultRuns } from '../../sqlite/guard/function-results.js'
import type { WriteCall } from '../../sqlite/guard/write-scope.js'

/** One writing statement in the log of a database. */
export interface LoggedWrite {
  /** Its text, or its number in the `StatementTable`. */
  statement: string | number
  /** Its row count, null if it has none, or its negated error code. */
  readonly outcome: number | null
  /** A hash of its last row id and of the rows that it returned; null if none was recorded. */
  readonly check: number | null
  /** Whether `values` has one SQL value for each parameter. Otherwise it has the arguments that the leader's driver got. */
  readonly isPortable: boolean
  readonly values: readonly unknown[]
  /** What each function that varies has returned during it. */
  results?: readonly FunctionResults[]
}

export type FunctionResults = readonly [name: string, runs: ResultRuns]

/** The driver itself interprets unusual arguments, so a program gets the values and the errors that its driver gives. */
export function loggedForm({ statement, given }: WriteCall, rules: Rules): BoundStatement {
  const { parameters, sql } = statement
  if (!rules.checksWrites) return { sql, values: copyArguments(sql, given) }
  const values = parameters.plainValues(given)
  if (values !== null) return { sql: parameters.portableSql, values }
  return parameters.fromEcho(statement.echo().all(...copyArguments(sql, given)))
}
