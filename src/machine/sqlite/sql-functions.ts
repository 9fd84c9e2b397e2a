/** Replaces SQLite's clock and random source with those of the command. */
import { createHash } from 'node:crypto'

import type { WriteScope } from '../storage/storage.js'
import type { SqliteConnection } from './database-types.js'

/** By function, the positions of its time values. The modifiers follow them. */
const timePositions: Readonly<Record<string, readonly number[]>> = {
  date: [0],
  time: [0],
  datetime: [0],
  julianday: [0],
  unixepoch: [0],
  strftime: [1],
  timediff: [0, 1],
}
const keywords = { current_date: 'date', current_time: 'time', current_timestamp: 'datetime' }
const randomBytesMax = 1024 * 1024

/** @param calendar a connection that keeps the built-in functions. It does the arithmetic. */
export function replaceAmbientFunctions(
  connection: SqliteConnection,
  calendar: SqliteConnection,
  scope: () => WriteScope,
): void {
  const context = (): WriteScope['context'] => scope().context
  const statements = new Map<string, ReturnType<SqliteConnection['prepare']>>()
  const evaluate = (name: string, given: readonly unknown[]): unknown => {
    const values = withoutClock(name, given, () => new Date(context().now).toISOString())
    const sql = `SELECT ${name}(${values.map(() => '?').join()}) AS value`
    const statement = statements.get(sql) ?? calendar.prepare(sql)
    statements.set(sql, statement)
    const { value } = statement.get(...values) as { value: unknown }
    // A driver turns every number into a REAL.
    if (name !== 'unixepoch' || !Number.isInteger(value)) return value
    const isReal =
      values.some((each) => wordOf(each).startsWith('subsec')) && scope().rules.keepsSubsecondsReal
    return isReal ? value : BigInt(value as number)
  }
  const randomBytes = (count: number): Buffer =>
    createHash('shake256', { outputLength: count })
      .update(`${context().random()} ${context().random()}`)
      .digest()
  // An index may use only functions that are declared deterministic.
  const pure = { deterministic: true, varargs: true }
  const varying = { deterministic: false, varargs: true }
  for (const name of Object.keys(timePositions)) {
    connection.function(name, pure, (...given: unknown[]) => evaluate(name, given))
  }
  for (const [keyword, name] of Object.entries(keywords)) {
    connection.function(keyword, varying, () => evaluate(name, []))
  }
  connection.function('random', varying, () => randomBytes(8).readBigInt64LE())
  connection.function('randomblob', varying, (count: unknown) => randomBytes(blobBytesOf(count)))
}

function withoutClock(name: string, given: readonly unknown[], now: () => string): unknown[] {
  const values = [...given]
  const positions = timePositions[name] ?? []
  const [first = 0] = positions
  if (values.length === first || /^subsec(ond)?$/.test(wordOf(values[first]))) {
    values.splice(first, 0, 'now')
  }
  for (const at of positions) if (wordOf(values[at]) === 'now') values[at] = now()
  const zone = values.slice(first + 1).find((value) => /^(localtime|utc)$/.test(wordOf(value)))
  if (zone === undefined) return values
  throw new TypeError(
    `a command cannot use the modifier ${wordOf(zone)}: the time zone differs between replicas`,
  )
}

const wordOf = (value: unknown): string => (typeof value === 'string' ? value.toLowerCase() : '')

function blobBytesOf(count: unknown): number {
  const bytes = Math.max(1, Math.trunc(Number(count)) || 0)
  if (bytes <= randomBytesMax) return bytes
  throw new RangeError(`randomblob gives at most ${randomBytesMax} bytes in a command`)
}
