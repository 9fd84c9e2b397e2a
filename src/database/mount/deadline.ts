import { setTimeout as pause } from 'node:timers/promises'

import { ClustorError } from '../../base/errors.js'
import type { ErrorCode } from '../../base/errors.js'

const retryMs = 10
/** Besides the retryable ones and a replica's faults: the replica may be reopened, and the leader ends a long wait for the write lock. */
const transientCodes: readonly ErrorCode[] = ['ERR_CLOSED', 'ERR_ABORTED']

/** The time for which a blocked connection waits. */
export class Deadline {
  readonly #durationMs: number
  readonly #endMs: number
  readonly #closed: AbortSignal

  /** @param closed ends the time early. */
  constructor(durationMs: number, closed: AbortSignal) {
    this.#durationMs = durationMs
    this.#endMs = performance.now() + durationMs
    this.#closed = closed
  }

  get hasPassed(): boolean {
    return this.#closed.aborted || performance.now() >= this.#endMs
  }

  /** At least 1. */
  get leftMs(): number {
    return Math.max(1, Math.ceil(this.#endMs - performance.now()))
  }

  /** An earlier deadline, which leaves at least half of the time. */
  shortenedTo(durationMs: number): Deadline {
    return new Deadline(Math.min(durationMs, this.leftMs / 2), this.#closed)
  }

  /** @returns null if the time ends first. */
  race<Value>(promise: Promise<Value>): Promise<Value | null> {
    return new Promise((resolve, reject) => {
      const timer = setTimeout(resolve, this.leftMs, null).unref()
      promise.finally(() => clearTimeout(timer)).then(resolve, reject)
    })
  }

  /** Repeats an attempt through the failures that waiting can end. @throws the last failure. */
  async retry<Value>(attempt: () => Promise<Value>): Promise<Value> {
    for (;;) {
      try {
        return await attempt()
      } catch (error) {
        // A last attempt without time would replace the cause with a timeout.
        if (!this.#isWorthWaiting(error) || this.hasPassed || this.leftMs <= 3 * retryMs)
          throw error
      }
      await pause(retryMs)
    }
  }

  /** A replica that has been failing for longer than a call waits is not expected back within the next one. */
  #isWorthWaiting(error: unknown): boolean {
    if (!(error instanceof ClustorError)) return false
    if (Number(error.fields['failingMs'] ?? 0) >= this.#durationMs) return false
    return error.retryable || error.effect === 'fault' || transientCodes.includes(error.code)
  }
}
