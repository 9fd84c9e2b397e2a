/** Paces the attempts to open one replica again, and remembers its failures. */
import { backoffMs } from '../../base/backoff.js'
import type { ClustorError } from '../../base/errors.js'

const delays = { msMin: 100, msMax: 5_000 }
/** The delay while somebody waits for the next attempt. */
const hastenedDelayMs = 250
/** A replica that has not failed for this long starts over with the shortest delay, and campaigns like any other. */
export const probationMs = 60_000

interface Attempt {
  readonly atMs: number
  readonly timer: NodeJS.Timeout
  readonly reopen: () => void
}

export class Reopening {
  #last: { readonly error: ClustorError; readonly atMs: number } | null = null
  #count = 0
  #next: Attempt | null = null
  #attemptMs = -Infinity
  #failedAttemptMs = -Infinity

  /** The latest failure, and how many there were in a row; null once `probationMs` have passed without one. */
  get recent(): { readonly error: ClustorError; readonly count: number } | null {
    const last = this.#last
    const isRecent = last !== null && performance.now() - last.atMs < probationMs
    return isRecent ? { error: last.error, count: this.#count } : null
  }

  /** When the last attempt that has failed began. */
  get failedAttemptMs(): number {
    return this.#failedAttemptMs
  }

  schedule(error: ClustorError, reopen: () => void): void {
    const earlierCount = this.recent?.count ?? 0
    this.#last = { error, atMs: performance.now() }
    this.#count = earlierCount + 1
    this.#failedAttemptMs = this.#attemptMs
    this.#runAt(this.#last.atMs + backoffMs(delays, earlierCount), reopen)
  }

  hasten(): void {
    if (this.#next === null || this.#last === null) return
    const atMs = this.#last.atMs + hastenedDelayMs
    if (atMs < this.#next.atMs) this.#runAt(atMs, this.#next.reopen)
  }

  cancel(): void {
    clearTimeout(this.#next?.timer)
    this.#next = null
  }

  #runAt(atMs: number, reopen: () => void): void {
    this.cancel()
    const run = (): void => {
      this.#next = null
      this.#attemptMs = performance.now()
      reopen()
    }
    const timer = setTimeout(run, Math.max(0, atMs - performance.now())).unref()
    this.#next = { atMs, timer, reopen }
  }
}
