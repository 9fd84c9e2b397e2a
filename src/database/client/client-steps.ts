/** Turns the arguments of a client's calls into steps. */
import { types } from 'node:util'

import { isBytes } from '../../base/values.js'
import { warnOnce } from '../../options/check.js'
import type { SqlValue, Step } from '../statements/steps.js'
import type { SqlClientParameters, SqlClientStatement, SqlTransactionMode } from './client-types.js'

const beginSql: Readonly<Record<string, string>> = {
  write: 'BEGIN IMMEDIATE',
  read: 'BEGIN READONLY',
  deferred: 'BEGIN DEFERRED',
}

/** @throws TypeError or RangeError for a parameter, as libSQL's client does. */
export function stepOf(
  statement: SqlClientStatement | readonly [string, SqlClientParameters?],
  args?: SqlClientParameters,
): Step {
  const given: unknown = statement
  if (Array.isArray(given)) return stepWith(given[0], given[1])
  if (typeof given !== 'object' || given === null) return stepWith(given, args)
  return stepWith(Reflect.get(given, 'sql'), Reflect.get(given, 'args'))
}

export function beginStep(mode: SqlTransactionMode): Step {
  const sql = Object.hasOwn(beginSql, mode) ? beginSql[mode] : undefined
  if (sql !== undefined) return { sql }
  throw new RangeError('the mode of a transaction must be "write", "read" or "deferred"')
}

/** Each step runs only if the one before it has succeeded. */
export const chained = (steps: readonly Step[]): Step[] =>
  steps.map((step, at) => (at === 0 ? step : { ...step, condition: ['ok', at - 1] }))

/** The steps within `BEGIN` and `COMMIT`, followed by the `ROLLBACK` for a failure. */
export const asTransaction = (steps: readonly Step[], mode: SqlTransactionMode): Step[] => [
  ...chained([beginStep(mode), ...steps, { sql: 'COMMIT' }]),
  { sql: 'ROLLBACK', condition: ['not', ['ok', steps.length + 1]] },
]

function stepWith(sql: unknown, args: unknown): Step {
  if (typeof sql !== 'string')
    throw new TypeError('a statement must be its SQL text, or an object with sql and args')
  if (args === undefined || args === null) return { sql }
  if (Array.isArray(args)) return { sql, values: Array.from(args, sqlValueOf) }
  if (typeof args !== 'object')
    throw new TypeError('the parameters of a statement must be an array or an object')
  return { sql, named: Object.entries(args).map(([name, value]) => [name, sqlValueOf(value)]) }
}

/** Bytes are copied, because the statement runs later. */
function sqlValueOf(value: unknown): SqlValue {
  if (value === null || typeof value === 'string') return value
  if (typeof value === 'boolean') return value ? 1n : 0n
  if (typeof value === 'number') {
    if (Number.isFinite(value)) return value
    throw new RangeError(`a parameter is ${value}; only finite numbers can be stored`)
  }
  if (typeof value === 'bigint') {
    if (BigInt.asIntN(64, value) === value) return value
    throw new RangeError(`the parameter ${value} does not fit a 64-bit integer; pass it as text`)
  }
  if (typeof value !== 'object')
    throw new TypeError(`a parameter has the type ${typeof value}; pass null for a missing value`)
  if (isBytes(value)) return Buffer.from(value)
  if (types.isArrayBuffer(value)) return Buffer.from(new Uint8Array(value))
  if (types.isDate(value)) return sqlValueOf(value.getTime())
  if (ArrayBuffer.isView(value)) {
    warnOnce(
      `a parameter of the type ${value.constructor.name} is bound as text, as by libSQL's client; to bind its bytes, pass new Uint8Array(value.buffer, value.byteOffset, value.byteLength) (docs/guide/sql-libraries.md#extensions-and-vectors)`,
      'CLUSTOR_TYPED_ARRAY',
    )
  }
  // eslint-disable-next-line @typescript-eslint/no-base-to-string -- Libraries pass their decimals and URLs as objects.
  return sqlValueOf(String(value))
}
