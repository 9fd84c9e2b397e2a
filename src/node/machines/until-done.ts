import { setTimeout as pause } from 'node:timers/promises'

import { ClustorError } from '../../base/errors.js'
import type { CallOptions } from '../../transport/wire/call-options.js'

const retryMs = 20

/** Repeats an attempt until it returns true, through failures that waiting can end. */
export async function untilDone(
  partition: string,
  { timeoutMs, signal, closing }: CallOptions & { readonly closing: AbortSignal },
  attempt: () => Promise<boolean>,
): Promise<void> {
  let obstacle = 'its replicas are not running, or have no version of the machine in common'
  let end: (error: unknown) => void = () => undefined
  const ended = new Promise<never>((_resolve, reject) => (end = reject))
  const listening = new AbortController()
  const abort = (): void =>
    end(
      closing.aborted
        ? closing.reason
        : new ClustorError('ERR_ABORTED', 'the caller aborted replicate'),
    )
  for (const each of [closing, signal]) each?.addEventListener('abort', abort, listening)
  if (closing.aborted || signal?.aborted === true) abort()
  const timeOut = (): void =>
    end(
      new ClustorError(
        'ERR_TIMEOUT',
        `partition ${partition} is not ready after ${timeoutMs} ms: ${obstacle}`,
      ),
    )
  // A longer timeout would fire at once.
  const timer = (timeoutMs ?? Infinity) < 2 ** 31 ? setTimeout(timeOut, timeoutMs) : undefined
  const failed = (error: unknown): false => {
    if (!(error instanceof ClustorError)) throw error
    // A rollback, a repair or a verdict closes the replica, and opens another.
    const isReopening = error.code === 'ERR_CLOSED' && !closing.aborted
    // The node's own session has belonged to an earlier partition of this name, or to a history before a rollback.
    const isNewHistory = error.code === 'ERR_HISTORY_CHANGED'
    if (!error.retryable && !isReopening && !isNewHistory) throw error
    obstacle = error.message
    return false
  }
  try {
    while (!(await Promise.race([ended, attempt().catch(failed)]))) await pause(retryMs)
  } finally {
    clearTimeout(timer)
    listening.abort()
  }
}
