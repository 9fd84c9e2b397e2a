/** Replaces SQLite's clock and random source with those of the command. */
import { createHash } from 'node:crypto'

import { isBytes } from '../../base/values.js'
import type { WriteScope } from '../../machine/storage/storage.js'
import type { SqliteConnection } from '../driver/connection.js'
import { prepareOwn } from '../driver/own-statement.js'
import { RandomStream } from './random-stream.js'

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
/** By keyword, its part of `YYYY-MM-DD HH:MM:SS`. */
const keywords = { current_date: [0, 10], current_time: [11, 19], current_timestamp: [0, 19] }
const randomBytesMax = 1024 * 1024

interface FunctionPorts {
  readonly writer: SqliteConnection
  /** A connection that keeps the built-in functions. It does the arithmetic. */
  readonly calendar: SqliteConnection
  readonly scope: () => WriteScope
  /** Called when a date function is about to read the clock. */
  readonly onClockRead: () => void
}

/** An index may use only functions that are declared deterministic, and SQLite calls those once for constant arguments. */
const declarations = {
  constant: { deterministic: true, varargs: true },
  varying: { deterministic: false, varargs: true },
}

export class AmbientFunctions {
  /** How often SQL has read the clock. */
  clockReadCount = 0
  /** How often SQL has drawn a random value. */
  randomDrawCount = 0
  readonly #ports: FunctionPorts
  readonly #statements = new Map<string, ReturnType<SqliteConnection['prepare']>>()
  #keywords: keyof typeof declarations | null = null
  #stream: RandomStream | null = null

  constructor(ports: FunctionPorts) {
    const { writer } = ports
    this.#ports = ports
    for (const name of Object.keys(timePositions)) {
      writer.function(name, declarations.constant, (...given: unknown[]) =>
        this.#evaluate(name, given),
      )
    }
    this.declareKeywords('varying')
    writer.function('random', declarations.varying, () => {
      this.randomDrawCount += 1
      return this.#stream?.integer() ?? this.#randomBytes(8).readBigInt64LE()
    })
    writer.function('randomblob', declarations.varying, (count: unknown) => {
      this.randomDrawCount += 1
      return this.#randomBytes(blobBytesOf(count))
    })
  }

  /** SQLite's own `CURRENT_TIMESTAMP` is computed once for a statement, yet refused in an index. A replacement can have only one
   *  of these properties at a time: `constant` gives the first, and `varying` the second. */
  declareKeywords(kind: keyof typeof declarations): void {
    if (this.#keywords === kind) return
    for (const [keyword, range] of Object.entries(keywords)) {
      this.#ports.writer.function(keyword, declarations[kind], () =>
        this.#now()
          .replace('T', ' ')
          .slice(...range),
      )
    }
    this.#keywords = kind
  }

  /** Reads are not replayed, so no statement may continue the random stream of another. */
  beginStatement(): void {
    this.#stream = null
  }

  #evaluate(name: string, given: readonly unknown[]): unknown {
    const { calendar, scope, onClockRead } = this.#ports
    const isDecoded = given.some(hidesText) && scope().rules.guardsClock
    const values = withoutClock(name, isDecoded ? given.map(asSqliteReads) : given, () => {
      onClockRead()
      return this.#now()
    })
    const sql = `SELECT ${name}(${values.map(() => '?').join()}) AS value`
    const statement = this.#statements.get(sql) ?? prepareOwn(calendar, sql)
    this.#statements.set(sql, statement)
    const { value } = statement.get(...values) as { value: unknown }
    // A driver turns every number into a REAL.
    if (name !== 'unixepoch' || !Number.isInteger(value)) return value
    const isReal =
      values.some((each) => wordOf(each).startsWith('subsec')) && scope().rules.keepsSubsecondsReal
    return isReal ? value : BigInt(value as number)
  }

  #now(): string {
    this.clockReadCount += 1
    return new Date(this.#ports.scope().context.now).toISOString()
  }

  #randomBytes(count: number): Buffer {
    if (this.#stream !== null) return this.#stream.bytes(count)
    const { context, rules } = this.#ports.scope()
    const seed = `${context.random()} ${context.random()}`
    if (!rules.streamsRandomBytes)
      return createHash('shake256', { outputLength: count }).update(seed).digest()
    this.#stream = new RandomStream(seed)
    return this.#stream.bytes(count)
  }
}

/** SQLite also finds the word `now` in a blob, and before a NUL character. */
const hidesText = (value: unknown): value is string | Uint8Array =>
  typeof value === 'string' ? value.includes('\0') : isBytes(value)

const asSqliteReads = (value: unknown): unknown =>
  hidesText(value) ? Buffer.from(value).toString().split('\0')[0] : value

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
