import { ClustorError } from '../base/errors.js'

interface Waiter {
  readonly mayProceed: () => boolean
  readonly resolve: () => void
}

/** Callers that wait for the log to make progress. They proceed in the order in which they came. */
export class Waiters {
  readonly #waiting = new Set<Waiter>()

  get isEmpty(): boolean {
    return this.#waiting.size === 0
  }

  /** Resolves at the first `wake` at which this caller is first in line and `mayProceed` holds.
   *  @throws (rejects) ERR_ABORTED. */
  wait(signal: AbortSignal | undefined, mayProceed = (): boolean => true): Promise<void> {
    return new Promise((resolve, reject) => {
      throwIfAborted(signal)
      const abort = (): void => {
        this.#waiting.delete(waiter)
        reject(abortedError(signal?.reason))
        this.wake()
      }
      const waiter: Waiter = {
        mayProceed,
        resolve: () => {
          signal?.removeEventListener('abort', abort)
          resolve()
        },
      }
      signal?.addEventListener('abort', abort, { once: true })
      this.#waiting.add(waiter)
    })
  }

  wake(): void {
    for (const waiter of this.#waiting) {
      if (!waiter.mayProceed()) return
      this.#waiting.delete(waiter)
      waiter.resolve()
    }
  }
}

export function throwIfAborted(signal: AbortSignal | undefined): void {
  if (signal?.aborted === true) throw abortedError(signal.reason)
}

const abortedError = (cause: unknown): ClustorError =>
  new ClustorError('ERR_ABORTED', 'the caller stopped waiting for the log', { cause })
