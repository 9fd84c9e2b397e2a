import { setTimeout as pause } from 'node:timers/promises'

import { ClustorError } from '../../base/errors.js'
import { nodeClosed } from '../common/node-closed.js'

const lookMs = 50

/** Polls until a condition holds.
 *  @param limits.signal aborts when the node closes.
 *  @throws ERR_TIMEOUT with what it still waits for; ERR_CLOSED. */
export async function until(
  holds: () => boolean | Promise<boolean>,
  { timeoutMs, signal }: { readonly timeoutMs: number; readonly signal: AbortSignal },
  whatIsMissing: () => string | Promise<string>,
): Promise<void> {
  const endMs = performance.now() + timeoutMs
  while (!(await holds())) {
    if (signal.aborted) throw nodeClosed()
    if (performance.now() > endMs) {
      const message = `${await whatIsMissing()} after ${timeoutMs} ms; the operation continues in the background`
      throw new ClustorError('ERR_TIMEOUT', message, { outcome: 'unknown' })
    }
    await pause(lookMs)
  }
}
