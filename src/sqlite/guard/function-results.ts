/** The values that a JavaScript function has returned during one statement, which a statement log carries if they vary. */
import { isBytes } from '../../base/values.js'

/** In the order of the calls. A clock gives the same value many times in a row. */
export type ResultRuns = readonly (readonly [value: unknown, count: number])[]

/** More than fits into an entry. */
const bytesMax = 32 * 1024 * 1024
const runBytes = 16

export class ResultRecorder {
  #runs: [value: unknown, count: number][] | null = []
  #byteCount = 0

  /** Null if there were too many, or one that SQLite does not take. */
  get runs(): ResultRuns | null {
    return this.#runs
  }

  add(result: unknown): void {
    if (this.#runs === null) return
    const value = result ?? null
    const last = this.#runs.at(-1)
    if (last !== undefined && Object.is(last[0], value)) {
      last[1] += 1
      return
    }
    this.#byteCount += runBytes + byteCountOf(value)
    if (this.#byteCount > bytesMax) this.#runs = null
    else this.#runs.push([isBytes(value) ? Buffer.from(value) : value, 1])
  }
}

function byteCountOf(value: unknown): number {
  if (typeof value === 'string' || isBytes(value)) return value.length
  return value === null || typeof value === 'number' || typeof value === 'bigint' ? 0 : Infinity
}

/** Another query plan may call a function more often. Every replica then repeats the last value. */
export function* playResults(runs: ResultRuns): Generator<unknown, never> {
  for (const [value, count] of runs) for (let left = count; left > 0; left--) yield value
  for (;;) yield runs.at(-1)?.[0]
}
