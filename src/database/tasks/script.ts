/** Runs the SQL that an administrator has typed. */
import { isBytes } from '../../base/values.js'
import type { SqlDatabase, SqlStatement } from '../../machine/storage/sql-database.js'
import { ResultTooLarge } from '../../sqlite/driver/result-limit.js'
import { limitResult } from '../../sqlite/guard/user-database.js'
import { statementsOf } from '../../sqlite/driver/sql-statements.js'
import { newestRules } from '../../machine/storage/rules.js'

export type SqlValue = null | number | bigint | string | Uint8Array

export interface ScriptResult {
  /** The columns and rows come from the last statement that returns rows. An INTEGER is a BigInt. */
  readonly columns: readonly string[]
  readonly rows: readonly (readonly SqlValue[])[]
  /** The rows that the other statements have inserted, updated or deleted. */
  readonly changes: number
}

/** Leaves room for the encoding in a reply of 4 MiB. */
export const resultBytesMax = 3 * 1024 * 1024

export const resultTooLarge = (rowCount: number): RangeError =>
  new RangeError(
    `the result exceeds 3 MiB after ${rowCount} rows; add a LIMIT, or use clustor sql export`,
  )

export function runScript(database: SqlDatabase, sql: string): ScriptResult {
  let result: ScriptResult = { columns: [], rows: [], changes: 0 }
  for (const { text, tokens } of statementsOf(sql, newestRules)) {
    if (tokens.length === 0) continue
    const statement = database.prepare<SqlValue[]>(text)
    if (statement.reader) {
      const columns = statement.columns().map(({ name }) => name)
      result = { ...result, columns, rows: readRows(statement.raw().safeIntegers()) }
    } else if (tokens[0]?.word === 'PRAGMA') {
      // A pragma may work in steps although it has no columns.
      database.exec(text)
    } else {
      result = { ...result, changes: result.changes + statement.run().changes }
    }
  }
  return result
}

function readRows(statement: SqlStatement<SqlValue[]>): SqlValue[][] {
  const rows: SqlValue[][] = []
  let byteCount = 0
  try {
    for (const row of limitResult(statement, resultBytesMax).iterate()) {
      for (const value of row) {
        byteCount +=
          16 + (typeof value === 'string' || isBytes(value) ? Buffer.byteLength(value) : 0)
      }
      if (byteCount > resultBytesMax) throw resultTooLarge(rows.length)
      rows.push(row)
    }
  } catch (error) {
    throw error instanceof ResultTooLarge ? resultTooLarge(rows.length) : error
  }
  return rows
}
