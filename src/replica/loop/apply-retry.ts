import { ApplyDeferred } from '../../apply/packed-methods.js'
import { backoffMs } from '../../base/backoff.js'
import type { ClustorError } from '../../base/errors.js'

const pauseMsMin = 10
const pauseMsMax = 500
/** An attempt blocks the event loop, so the pause after it is at least so many times as long. */
const restFactor = 10

/** Repeats a batch that the machine's storage cannot take for now. The replica keeps storing entries and voting meanwhile. */
export class ApplyRetry {
  #error: ClustorError | null = null
  #cancel: ((error: ClustorError) => void) | null = null

  /** Why the machine is waiting; null while it is not. */
  get error(): ClustorError | null {
    return this.#error
  }

  readonly run = async <Results>(
    first: ApplyDeferred,
    attempt: () => Results | Promise<Results>,
  ): Promise<Results> => {
    this.#error = first
    for (let pauseMs = pauseMsMin; ;) {
      await this.#pause(pauseMs)
      const startMs = performance.now()
      try {
        this.#error = null
        return await attempt()
      } catch (error) {
        if (!(error instanceof ApplyDeferred)) throw error
        this.#error = error
      }
      pauseMs = Math.max(
        backoffMs({ msMin: pauseMs, msMax: pauseMsMax }, 1),
        restFactor * (performance.now() - startMs),
      )
    }
  }

  stop(error: ClustorError): void {
    this.#error = null
    this.#cancel?.(error)
  }

  #pause(durationMs: number): Promise<void> {
    return new Promise((resolve, reject) => {
      const timer = setTimeout(resolve, durationMs)
      this.#cancel = (error) => {
        clearTimeout(timer)
        reject(error)
      }
    })
  }
}
