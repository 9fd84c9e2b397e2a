/** Calls the JavaScript functions of a statement twice, to find those that a replay would not get the same value from. */
import { isDeepStrictEqual } from 'node:util'

import type { SqlFunction } from '../driver/user-functions.js'
import { ResultRecorder } from './function-results.js'
import type { ResultRuns } from './function-results.js'

/** A statement repeats this many calls of each function, and then one in this many. That bounds the cost for a large write. */
const repeatedCallCount = 100
/** After this wait, a function that reads `Date.now()` gives another value. */
const clockTickMs = 2

export class RepeatedCalls {
  /** The names of the wrapped functions. */
  readonly names = new Set<string>()
  readonly #callCounts = new Map<string, number>()
  readonly #varying = new Set<string>()
  /** The functions that have been repeated after a tick of the clock. That blocks the thread, so it is done once for each. */
  readonly #ticked = new Set<string>()
  /** The functions whose results have been logged. They count as varying from then on. */
  readonly #logged = new Set<string>()
  readonly #results = new Map<string, ResultRecorder>()
  readonly #replayed: (name: string, computed: unknown) => unknown
  /** Null while no calls are repeated. */
  #countEffects: (() => number) | null = null

  /** @param replayed gives the result of a call outside a trial. */
  constructor(replayed: (name: string, computed: unknown) => unknown) {
    this.#replayed = replayed
  }

  wrap(name: string, implementation: SqlFunction): SqlFunction {
    this.names.add(name)
    return (...values) => {
      const countEffects = this.#countEffects
      if (countEffects === null) return this.#replayed(name, implementation(...values))
      if (this.#logged.has(name)) this.#varying.add(name)
      const value = this.#countCall(name)
        ? this.#callTwice(name, () => implementation(...values.map(copyOf)), countEffects)
        : implementation(...values)
      const results = this.#results.get(name) ?? new ResultRecorder()
      this.#results.set(name, results)
      results.add(value)
      return value
    }
  }

  /** @param countEffects grows when a function changes what later SQL sees. Such a call must not be repeated. */
  beginStatement(countEffects: () => number): void {
    this.#countEffects = countEffects
  }

  /** @returns the functions that have given two values for the same arguments, with all their results if those can be logged. */
  endStatement(): Map<string, ResultRuns | null> {
    const varying = new Map(
      Array.from(this.#varying, (name) => [name, this.#results.get(name)?.runs ?? null]),
    )
    this.#results.clear()
    this.#countEffects = null
    this.#callCounts.clear()
    this.#varying.clear()
    return varying
  }

  noteLogged(name: string): void {
    this.#logged.add(name)
  }

  /** Call it when a write is refused, so that the next attempt also finds a function that reads the clock. */
  noteRefusal(names: readonly string[]): void {
    for (const name of names) this.#ticked.delete(name)
  }

  #callTwice(name: string, call: () => unknown, countEffects: () => number): unknown {
    const effectCount = countEffects()
    // A function may change its arguments, or return the same buffer every time.
    const value = copyOf(call())
    // A function that returns nothing exists for its side effects.
    if (value === undefined || value === null || countEffects() !== effectCount) return value
    if (!this.#ticked.has(name)) waitForClockTick()
    this.#ticked.add(name)
    if (!gives(call, value)) this.#varying.add(name)
    return value
  }

  /** @returns whether to repeat this call. */
  #countCall(name: string): boolean {
    const count = this.#callCounts.get(name) ?? 0
    this.#callCounts.set(name, count + 1)
    return (
      !this.#varying.has(name) && (count < repeatedCallCount || count % repeatedCallCount === 0)
    )
  }
}

function gives(call: () => unknown, value: unknown): boolean {
  try {
    return isDeepStrictEqual(copyOf(call()), value)
  } catch {
    return false
  }
}

function copyOf(value: unknown): unknown {
  if (Buffer.isBuffer(value)) return Buffer.from(value)
  if (!ArrayBuffer.isView(value)) return value
  return new Uint8Array(value.buffer, value.byteOffset, value.byteLength).slice()
}

function waitForClockTick(): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, clockTickMs)
}
