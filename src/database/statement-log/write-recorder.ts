import { createHash } from 'node:crypto'

import { isBytes } from '../../base/values.js'
import { seedOf } from '../../machine/entries/entries.js'
import { textLengthMax } from './statement-table.js'
import type { Rules } from '../../machine/storage/rules.js'
import type { LogResults } from '../../sqlite/guard/function-guard.js'
import { playResults } from '../../sqlite/guard/function-results.js'
import type { Runner, WriteCall, WriteInterceptor } from '../../sqlite/guard/write-scope.js'
import { recordWrite } from './logged-writes.js'
import type { LoggedWrite } from '../entries/logged-write.js'

/** The time and the random values of SQL in one call. Reads are not replayed, so each write has a random source of its own. */
export class StatementContext {
  readonly now: number
  readonly #payload: Uint8Array
  #position: number | null = null
  #draws = 0
  #results: ReadonlyMap<string, Iterator<unknown>> | undefined

  constructor(payload: Uint8Array, now: number) {
    this.#payload = payload
    this.now = now
  }

  /** @param position of the write that runs next, among those of the call; null for a read.
   *  @param results those of a logged write. */
  select(position: number | null, results?: LoggedWrite['results']): void {
    this.#position = position
    this.#draws = 0
    this.#results = results && new Map(results.map(([name, runs]) => [name, playResults(runs)]))
  }

  /** See SqlWriteScope. */
  readonly loggedResult = (name: string, computed: unknown): unknown => {
    const logged = this.#results?.get(name)
    return logged === undefined ? computed : logged.next().value
  }

  random(): number {
    if (this.#position === null) return Math.random()
    const hash = createHash('sha256').update(seedOf(this.#payload))
    return hash.update(`sql ${this.#position} ${this.#draws++}`).digest().readUIntBE(0, 6) / 2 ** 48
  }
}

/** Collects the statements with which one command writes. */
export class WriteRecorder implements WriteInterceptor {
  readonly writes: LoggedWrite[] = []
  readonly #context: StatementContext
  #bytesLeft: number
  /** Null if the last statement has not begun. */
  #last: LoggedWrite | null = null

  constructor(context: StatementContext, bytesMax: number) {
    this.#context = context
    this.#bytesLeft = bytesMax
  }

  /** Whether the writes cannot fit into an entry. Those that pass may still be too large. */
  get isOverflowing(): boolean {
    return this.#bytesLeft < 0
  }

  run(runner: Runner, rules: Rules, call: WriteCall): unknown {
    return recordWrite(runner, this, rules, call)
  }

  readonly logResults: LogResults = (name, results) => {
    if (this.#last !== null) this.#last.results = [...(this.#last.results ?? []), [name, results]]
  }

  before(values: readonly unknown[]): void {
    this.#bytesLeft -= 4 + leastBytesOf(values)
    if (this.isOverflowing) throw new RangeError('the command writes too much for one entry')
    this.#context.select(this.writes.length)
  }

  after(write: LoggedWrite | null): void {
    this.#context.select(null)
    this.#last = write
    if (write === null) return
    this.writes.push(write)
    // The entry has a shorter text only if the `StatementTable` lacks it.
    const text = write.statement as string
    if (text.length > textLengthMax) this.#bytesLeft -= text.length
  }
}

function leastBytesOf(values: readonly unknown[]): number {
  let bytes = 0
  for (const value of values) {
    if (typeof value === 'string') bytes += value.length
    else if (typeof value !== 'object' || value === null) bytes += 1
    else bytes += isBytes(value) ? value.length : leastBytesOf(Object.values(value))
  }
  return bytes
}
