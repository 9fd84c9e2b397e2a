/** Replaces SQLite's date functions with ones that take the current time from the engine. */
import { isBytes } from '../../base/values.js'
import type { Rules } from '../../machine/storage/rules.js'
import type { SqliteConnection } from '../driver/connection.js'
import { prepareOwn } from '../driver/own-statement.js'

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

export const dateFunctionNames = Object.keys(timePositions)

interface DatePorts {
  /** A connection that keeps the built-in functions. It does the arithmetic. */
  readonly calendar: SqliteConnection
  readonly rules: () => Rules
  /** The current time in ISO 8601. */
  readonly now: () => string
  /** Called before a function uses the modifier `localtime` or `utc`. */
  readonly onTimeZone: (modifier: string) => void
}

export class DateFunctions {
  readonly #ports: DatePorts
  readonly #statements = new Map<string, ReturnType<SqliteConnection['prepare']>>()

  constructor(ports: DatePorts) {
    this.#ports = ports
  }

  /** The replacement is declared deterministic, so that an index may use it. */
  define(connection: SqliteConnection, name: string): void {
    connection.function(name, { deterministic: true, varargs: true }, (...given: unknown[]) =>
      this.#evaluate(name, given),
    )
  }

  #evaluate(name: string, given: readonly unknown[]): unknown {
    const { calendar, rules } = this.#ports
    const isDecoded = given.some(hidesText) && rules().guardsClock
    const values = this.#withoutClock(name, isDecoded ? given.map(asSqliteReads) : given)
    const sql = `SELECT ${name}(${values.map(() => '?').join()}) AS value`
    const statement = this.#statements.get(sql) ?? prepareOwn(calendar, sql)
    this.#statements.set(sql, statement)
    const { value } = statement.get(...values) as { value: unknown }
    // A driver turns every number into a REAL.
    if (name !== 'unixepoch' || !Number.isInteger(value)) return value
    const isReal =
      values.some((each) => wordOf(each).startsWith('subsec')) && rules().keepsSubsecondsReal
    return isReal ? value : BigInt(value as number)
  }

  #withoutClock(name: string, given: readonly unknown[]): unknown[] {
    const { now, onTimeZone } = this.#ports
    const values = [...given]
    const positions = timePositions[name] ?? []
    const [first = 0] = positions
    if (values.length === first || /^subsec(ond)?$/.test(wordOf(values[first]))) {
      values.splice(first, 0, 'now')
    }
    for (const at of positions) if (wordOf(values[at]) === 'now') values[at] = now()
    const zone = values.slice(first + 1).find((value) => /^(localtime|utc)$/.test(wordOf(value)))
    if (zone !== undefined) onTimeZone(wordOf(zone))
    return values
  }
}

/** SQLite also finds the word `now` in a blob, and before a NUL character. */
const hidesText = (value: unknown): value is string | Uint8Array =>
  typeof value === 'string' ? value.includes('\0') : isBytes(value)

const asSqliteReads = (value: unknown): unknown =>
  hidesText(value) ? Buffer.from(value).toString().split('\0')[0] : value

const wordOf = (value: unknown): string => (typeof value === 'string' ? value.toLowerCase() : '')
