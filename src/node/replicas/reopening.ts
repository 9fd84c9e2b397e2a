/** Paces the attempts to open one replica again, and remembers its failures. */
import type { ClustorError } from '../../base/errors.js'

const delayMsMin = 100
const delayMsMax = 5_000
/** A replica that has not failed for this long starts over with the shortest delay, and campaigns like any other. */
export const probationMs = 60_000

export class Reopening {
  #last: { readonly error: ClustorError; readonly atMs: number } | null = null
  #count = 0
  #timer: NodeJS.Timeout | undefined

  /** The latest failure, and how many there were in a row; null once `probationMs` have passed without one. */
  get recent(): { readonly error: ClustorError; readonly count: number } | null {
    const last = this.#last
    const isRecent = last !== null && performance.now() - last.atMs < probationMs
    return isRecent ? { error: last.error, count: this.#count } : null
  }

  get isScheduled(): boolean {
    return this.#timer !== undefined
  }

  schedule(error: ClustorError, reopen: () => void): void {
    const earlierCount = this.recent?.count ?? 0
    this.#last = { error, atMs: performance.now() }
    this.#count = earlierCount + 1
    this.cancel()
    const run = (): void => {
      this.#timer = undefined
      reopen()
    }
    this.#timer = setTimeout(run, Math.min(delayMsMin * 2 ** earlierCount, delayMsMax)).unref()
  }

  cancel(): void {
    clearTimeout(this.#timer)
    this.#timer = undefined
  }
}
