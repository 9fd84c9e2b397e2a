/** Limits how long a node that stops waits for its backup. All its partitions share one deadline. */
import { setTimeout as pause } from 'node:timers/promises'

import { ClustorError } from '../../base/errors.js'
import { asClustorError } from '../stop-errors.js'

/** An archive that has answered nothing for this long is unreachable. It leaves a margin, so that a stop is delayed by under two seconds. */
export const answerMsMax = 1_800

export class UploadDeadline {
  /** By the monotonic clock. */
  #endMs: number
  /** Null while the time runs. */
  #suspendedMs: number | null = null
  /** Set once the archive was unreachable. It is not tried again. */
  #outage: ClustorError | null = null

  constructor(timeoutMs: number) {
    this.#endMs = performance.now() + timeoutMs
  }

  get leftMs(): number {
    return this.#endMs - (this.#suspendedMs ?? performance.now())
  }

  /** The time until the next `run` does not count, because the program decides when `close` follows `drain`. */
  suspend(): void {
    this.#suspendedMs ??= performance.now()
  }

  /** Waits for an upload, which goes on if this call gives up.
   *  @param probe makes one small request, which tells a slow upload from an unreachable archive.
   *  @throws ERR_TIMEOUT, ERR_BACKUP_UNAVAILABLE; what the upload throws. */
  async run(upload: () => Promise<void>, probe: () => Promise<unknown>): Promise<void> {
    const nowMs = performance.now()
    this.#endMs += nowMs - (this.#suspendedMs ?? nowMs)
    this.#suspendedMs = null
    if (this.#outage !== null) throw this.#outage
    if (nowMs >= this.#endMs) throw timedOut()
    const ending = new AbortController()
    const failAfter = async (delayMs: number, error: () => ClustorError): Promise<never> => {
      await pause(delayMs, undefined, { signal: ending.signal })
      throw error()
    }
    const answered = Promise.race([probe(), failAfter(answerMsMax, silent)]).catch(
      (error: unknown) => {
        const failure = asClustorError(error)
        if (failure.code === 'ERR_BACKUP_UNAVAILABLE') this.#outage = failure
        throw failure
      },
    )
    try {
      const late = failAfter(this.#endMs - nowMs, timedOut)
      await Promise.race([Promise.all([upload(), answered]), late])
    } finally {
      ending.abort()
    }
  }
}

const timedOut = (): ClustorError =>
  new ClustorError('ERR_TIMEOUT', 'the upload did not end within shutdownTimeoutMs')

const silent = (): ClustorError =>
  new ClustorError('ERR_BACKUP_UNAVAILABLE', `the backup did not answer within ${answerMsMax} ms`)
