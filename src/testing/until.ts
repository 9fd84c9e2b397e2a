import { setTimeout as pause } from 'node:timers/promises'

import { Backoff } from '../base/backoff.js'
import { ClustorError } from '../base/errors.js'
import { keysOf, warnUnknown } from '../options/check.js'

export interface UntilOptions {
  /** What is waited for, for the error. Default: the source of the function. */
  readonly what?: string
  /** Default: 90,000. */
  readonly timeoutMs?: number
  /** Whether to go on after the function has thrown this error; if not, `until` rejects with it. Default: always. */
  readonly retryIf?: (error: unknown) => boolean
}

const untilKeys = keysOf<UntilOptions>({ what: 0, timeoutMs: 0, retryIf: 0 })

/** Calls a function until it returns something other than false, null or undefined, and resolves with that.
 *  A call that throws counts as false: a node that is still starting refuses connections. If the function changes
 *  something, name the expected errors with `retryIf`, so that a real failure is not hidden.
 *  @throws (rejects) ERR_TIMEOUT, whose cause is the last error that the function threw. */
export async function until<Value>(
  look: () => Value | Promise<Value>,
  options: UntilOptions = {},
): Promise<Exclude<Value, false | null | undefined>> {
  warnUnknown('until', options, untilKeys)
  const { what = String(look), timeoutMs = 90_000, retryIf = () => true } = options
  const endMs = performance.now() + timeoutMs
  let cause: unknown
  const backoff = new Backoff({ msMin: 5, msMax: 100 })
  for (;;) {
    try {
      const seen: unknown = await look()
      if ((seen ?? false) !== false) return seen as Exclude<Value, false | null | undefined>
    } catch (error) {
      if (!retryIf(error)) throw error
      cause = error
    }
    if (performance.now() >= endMs) {
      // Not every test runner prints the cause of an error.
      const last = cause instanceof Error ? `; its last error: ${cause.message}` : ''
      throw new ClustorError('ERR_TIMEOUT', `waited ${timeoutMs} ms for ${what}${last}`, { cause })
    }
    await pause(backoff.next())
  }
}
