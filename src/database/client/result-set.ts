/** Turns the outcome of a step into the result or the error of a client's call. */
import { numberOfCode } from '../../sqlite/driver/sql-errors.js'
import { isStepError } from '../statements/steps.js'
import type { SqlValue, StepError, StepOutcome, StepResult } from '../statements/steps.js'
import type { SqlClientRow, SqlClientValue, SqlResultSet } from './client-types.js'

/** The type in which a row has its integers. */
type IntMode = 'number' | 'bigint' | 'string'

export type RowFactory = (values: readonly SqlValue[], names: readonly string[]) => SqlClientRow

/** Makes libSQL's rows, which have their values by position and by name. */
export const namedRows =
  (intMode: IntMode): RowFactory =>
  (values, names) =>
    rowOf(values, names, intMode)

/** For a library that reads only by position. An array is much cheaper to make. */
export const positionalRows: RowFactory = (values) =>
  values.map((value) => clientValueOf(value, 'bigint')) as unknown as SqlClientRow

/** It has the name and the fields of libSQL's errors, by which libraries recognize them. */
export class SqlClientError extends Error {
  readonly code: string
  /** The extended code of a violated constraint, and otherwise the same as `code`. */
  readonly extendedCode: string
  /** SQLite's number for `extendedCode`. */
  readonly rawCode: number | undefined
  declare readonly statementIndex?: number

  /** @param statementIndex the position of the failed statement in its batch. */
  constructor({ code, extendedCode = code, message }: StepError, statementIndex?: number) {
    super(`${code}: ${message}`)
    this.name = statementIndex === undefined ? 'LibsqlError' : 'LibsqlBatchError'
    this.code = code
    this.extendedCode = extendedCode
    this.rawCode = numberOfCode(extendedCode)
    if (statementIndex !== undefined) this.statementIndex = statementIndex
  }
}

/** @throws SqlClientError */
export function assertSucceeded(outcomes: readonly StepOutcome[]): void {
  const error = outcomes.find(isStepError)
  if (error !== undefined) throw new SqlClientError(error)
}

/** @throws SqlClientError; RangeError for an integer that is no safe number. */
export function resultSetOf(
  outcome: StepOutcome | undefined,
  makeRow: RowFactory,
  statementIndex?: number,
): SqlResultSet {
  if (isStepError(outcome)) throw new SqlClientError(outcome, statementIndex)
  return new ResultSet(outcome ?? {}, makeRow)
}

class ResultSet implements SqlResultSet {
  columns: string[]
  columnTypes: string[]
  rows: SqlClientRow[]
  rowsAffected: number
  lastInsertRowid: bigint | undefined

  constructor(
    { columns = [], rows = [], changes = 0, lastRowId }: StepResult,
    makeRow: RowFactory,
  ) {
    this.columns = columns.map(([name]) => name)
    this.columnTypes = columns.map(([, type]) => type ?? '')
    this.rows = rows.map((values) => makeRow(values, this.columns))
    this.rowsAffected = changes
    this.lastInsertRowid = lastRowId
  }

  toJSON(): unknown {
    const { columns, columnTypes, rows, rowsAffected, lastInsertRowid } = this
    return {
      columns,
      columnTypes,
      rows: rows.map((row) => Array.from(row, jsonOf)),
      rowsAffected,
      lastInsertRowid: lastInsertRowid?.toString() ?? null,
    }
  }
}

/** Of columns with equal names, the first has the name. */
function rowOf(
  values: readonly SqlValue[],
  names: readonly string[],
  intMode: IntMode,
): SqlClientRow {
  const row = Object.defineProperty({}, 'length', { value: values.length }) as SqlClientRow
  for (const [position, name] of names.entries()) {
    const value = clientValueOf(values[position] ?? null, intMode)
    Object.defineProperty(row, position, { value })
    if (!(name in row)) row[name] = value
    else if (!Object.hasOwn(row, name))
      Object.defineProperty(row, name, {
        value,
        enumerable: true,
        writable: true,
        configurable: true,
      })
  }
  return row
}

function clientValueOf(value: SqlValue, intMode: IntMode): SqlClientValue {
  if (typeof value === 'object') return value && new Uint8Array(value).buffer
  if (typeof value !== 'bigint' || intMode === 'bigint') return value
  if (intMode === 'string') return value.toString()
  if (Number.isSafeInteger(Number(value))) return Number(value)
  throw new RangeError(
    `the statement has run, but its result ${value} is too large for a number; use the option intMode: 'bigint'`,
  )
}

function jsonOf(value: SqlClientValue): unknown {
  if (typeof value === 'bigint') return value.toString()
  return value instanceof ArrayBuffer ? Buffer.from(value).toString('base64') : value
}
