import { createHash } from 'node:crypto'

import { describeValue, isBytes } from '../../base/values.js'
import { seedOf } from '../entries/entries.js'
import type { Write } from '../entries/recorded-entry.js'
import type { WriteObserver } from '../storage/storage.js'

/** The time and the random values of SQL in one call. Reads are not replayed, so each write has a random source of its own. */
export class StatementContext {
  readonly now: number
  readonly #payload: Uint8Array
  #position: number | null = null
  #draws = 0

  constructor(payload: Uint8Array, now: number) {
    this.#payload = payload
    this.now = now
  }

  /** @param position of the write that runs next, among those of the call; null for a read. */
  select(position: number | null): void {
    this.#position = position
    this.#draws = 0
  }

  random(): number {
    if (this.#position === null) return Math.random()
    const hash = createHash('sha256').update(seedOf(this.#payload))
    return hash.update(`sql ${this.#position} ${this.#draws++}`).digest().readUIntBE(0, 6) / 2 ** 48
  }
}

/** Collects the statements with which one command writes. */
export class WriteRecorder implements WriteObserver {
  readonly writes: Write[] = []
  readonly #context: StatementContext
  #bytesLeft: number

  constructor(context: StatementContext, bytesMax: number) {
    this.#context = context
    this.#bytesLeft = bytesMax
  }

  /** Whether the writes cannot fit into an entry. Those that pass may still be too large. */
  get isOverflowing(): boolean {
    return this.#bytesLeft < 0
  }

  before(sql: string, given: readonly unknown[]): readonly unknown[] {
    const parameters = given.map((parameter) => this.#copyParameter(parameter, sql))
    this.#bytesLeft -= 4
    if (this.isOverflowing) throw new RangeError('the command writes too much for one entry')
    this.#context.select(this.writes.length)
    return parameters
  }

  after(sql: string, parameters: readonly unknown[], outcome: number | null | 'not-run'): void {
    this.#context.select(null)
    if (outcome !== 'not-run') this.writes.push([sql, outcome, ...parameters])
  }

  #copyParameter(parameter: unknown, sql: string): unknown {
    if (Array.isArray(parameter)) return Array.from(parameter, (value) => this.#copyValue(value))
    if (typeof parameter !== 'object' || parameter === null) return this.#copyValue(parameter)
    const prototype: unknown = Object.getPrototypeOf(parameter)
    if (prototype !== null && prototype !== Object.prototype) return this.#copyValue(parameter)
    // The values that the statement does not name stay out of the log.
    const isNamed = (name: string): boolean =>
      /^[$:@?]/.test(name) || ['$', ':', '@', '?'].some((prefix) => sql.includes(prefix + name))
    return Object.fromEntries(
      Object.entries(parameter).map(([name, value]) => [
        name,
        isNamed(name) ? this.#copyNamed(value) : null,
      ]),
    )
  }

  /** Its name may be only the beginning of another, so the driver decides whether an object is an error. */
  #copyNamed(value: unknown): unknown {
    return Object(value) === value && !ArrayBuffer.isView(value) ? {} : this.#copyValue(value)
  }

  #copyValue(value: unknown): unknown {
    if (ArrayBuffer.isView(value)) {
      this.#bytesLeft -= value.byteLength
      return Buffer.from(
        isBytes(value) ? value : new Uint8Array(value.buffer, value.byteOffset, value.byteLength),
      )
    }
    if (Object(value) === value || typeof value === 'symbol') {
      throw new TypeError(
        `SQLite can bind only numbers, strings, BigInts, bytes and null, not ${describeValue(value)}`,
      )
    }
    this.#bytesLeft -= typeof value === 'string' ? value.length : 1
    return value
  }
}
