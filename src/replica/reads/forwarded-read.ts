import { setTimeout as pause } from 'node:timers/promises'

import { ClustorError } from '../../base/errors.js'
import type { ReadOptions } from './read-gate.js'

/** An election takes 150 to 300 ms, and what is added here is downtime. */
const retryMs = 10

/** Reads on any replica, and tries again until the deadline while no leader is known.
 *  @param options with the deadline in `timeoutMs`.
 *  @throws ERR_TIMEOUT; what `read` throws, except ERR_NOT_LEADER. */
export async function readWithRetries<Value>(
  read: (options: ReadOptions) => Promise<Value>,
  options: ReadOptions & { readonly timeoutMs: number },
): Promise<Value> {
  const deadlineMs = performance.now() + options.timeoutMs
  for (let { timeoutMs } = options; ;) {
    try {
      return await read({ ...options, timeoutMs, anywhere: true })
    } catch (cause) {
      if (!(cause instanceof ClustorError) || cause.code !== 'ERR_NOT_LEADER') throw cause
      await pause(retryMs)
      timeoutMs = deadlineMs - performance.now()
      if (timeoutMs > 0) continue
      throw new ClustorError('ERR_TIMEOUT', `timed out: ${cause.message}`, { cause })
    }
  }
}
