/** Replaces SQLite's clock and random source with those of the command. */
import { createHash } from 'node:crypto'

import type { WriteScope } from '../../machine/storage/storage.js'
import type { SqliteConnection } from '../driver/connection.js'
import { dateFunctionNames, DateFunctions } from './date-functions.js'
import { RandomStream } from './random-stream.js'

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
  #keywords: keyof typeof declarations | null = null
  #stream: RandomStream | null = null

  constructor(ports: FunctionPorts) {
    const { writer, calendar, scope, onClockRead } = ports
    this.#ports = ports
    const dates = new DateFunctions({
      calendar,
      rules: () => scope().rules,
      now: () => {
        onClockRead()
        return this.#now()
      },
      onTimeZone: refuseTimeZone,
    })
    for (const name of dateFunctionNames) dates.define(writer, name)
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

function refuseTimeZone(modifier: string): never {
  throw new TypeError(
    `a command cannot use the modifier ${modifier}: the time zone differs between replicas`,
  )
}

function blobBytesOf(count: unknown): number {
  const bytes = Math.max(1, Math.trunc(Number(count)) || 0)
  if (bytes <= randomBytesMax) return bytes
  throw new RangeError(`randomblob gives at most ${randomBytesMax} bytes in a command`)
}
