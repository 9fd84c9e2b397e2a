import { setTimeout as pause } from 'node:timers/promises'

import { ClustorError } from '../../base/errors.js'
import type { ErrorCode } from '../../base/errors.js'

const retryMs = 10
/** Besides the retryable ones and a replica's faults: the replica may be reopened, and the leader ends a long wait for the write lock. */
const transientCodes: readonly ErrorCode[] = ['ERR_CLOSED', 'ERR_ABORTED']

/** The time for which a blocked connection waits. */
export class Deadline {
  readonly durationMs: number
  readonly #endMs: number
  readonly #closed: AbortSignal

  /** @param closed ends the time early. */
  constructor(durationMs: number, closed: AbortSignal) {
    this.durationMs = durationMs
    this.#endMs = performance.now() + durationMs
    this.#closed = closed
  }

  get hasPassed(): boolean {
    return this.#closed.aborted || performance.now() >= this.#endMs
  }

  get elapsedMs(): number {
    return performance.now() - (this.#endMs - this.durationMs)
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
      const cancel = (): void => clearTimeout(timer)
      promise.then(resolve, reject)
      promise.then(cancel, cancel)
    })
  }

  /** Repeats an attempt through the failures that waiting can end.
   *  @param isWorthWaiting is asked after each of them. @throws the last failure. */
  async retry<Value>(
    attempt: () => Promise<Value>,
    isWorthWaiting = (): boolean => true,
  ): Promise<Value> {
    for (;;) {
      try {
        return await attempt()
      } catch (error) {
        // A last attempt without time would replace the cause with a timeout.
        if (!isTransient(error) || this.hasPassed || this.leftMs <= 3 * retryMs) throw error
        if (!isWorthWaiting()) throw error
      }
      await pause(retryMs)
    }
  }
}

const isTransient = (error: unknown): boolean =>
  error instanceof ClustorError &&
  (error.retryable || error.effect === 'fault' || transientCodes.includes(error.code))
