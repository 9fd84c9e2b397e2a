import type { SqliteConnection } from './connection.js'

type Statement = ReturnType<SqliteConnection['prepare']>

/** Makes a statement of the engine return objects, even if its connection has the option `returnArrays` of `node:sqlite`. */
export function withObjectRows<Prepared extends object>(
  statement: Prepared & { setReturnArrays?(isOn: boolean): void },
): Prepared {
  statement.setReturnArrays?.(false)
  return statement
}

/** Compiles a statement whose rows the engine reads by their column names. */
export const prepareOwn = (connection: SqliteConnection, sql: string): Statement =>
  withObjectRows(connection.prepare(sql))
