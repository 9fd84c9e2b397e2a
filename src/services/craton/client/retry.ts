/** Which failed calls are repeated, and for how long. */
import { setTimeout } from 'node:timers/promises'
import { CratonError } from '../core/errors.js'

export interface RetryOptions {
  /** A second execution has no further effect, so the call is repeated even if its outcome is unknown. */
  readonly isIdempotent: boolean
  /** Throws `rate_limited` instead of waiting, so that a caller who polls can slow down. */
  readonly reportsRateLimit?: boolean
  /** Counted from the first failure. */
  readonly retryMs?: number | undefined
  readonly signal?: AbortSignal | undefined
}

/** Long enough for an election, or the restart of a single node. */
const retryMsDefault = 15_000
export const retryPauseMs = 100

/** Repeats a call while it fails for a transient reason, and repeating it is safe. */
export async function retry<Value>(
  call: () => Promise<Value>,
  { isIdempotent, reportsRateLimit = false, retryMs = retryMsDefault, signal }: RetryOptions,
): Promise<Value> {
  let mayHaveEffect = false
  for (let deadlineMs: number | undefined; ;) {
    try {
      return await call()
    } catch (error) {
      if (!(error instanceof CratonError)) throw error
      const { code, fields } = error
      const isSafe = isIdempotent || fields['outcome'] === 'not-applied'
      const mayRetry =
        code === 'rate_limited' ? !reportsRateLimit : code === 'unavailable' && isSafe
      deadlineMs ??= performance.now() + retryMs
      if (!mayRetry || performance.now() >= deadlineMs)
        throw mayHaveEffect ? withUnknownOutcome(error) : error
      mayHaveEffect ||= fields['outcome'] === 'unknown'
      await setTimeout(Number(fields['retry_after_ms'] ?? retryPauseMs), undefined, { signal })
    }
  }
}

/** The error of the last attempt says nothing about an earlier one, which may still take effect. */
function withUnknownOutcome(error: CratonError): CratonError {
  const { code, message, fields, cause } = error
  const isTransient = code === 'unavailable' || code === 'rate_limited'
  if (!isTransient && fields['outcome'] !== 'not-applied') return error
  return new CratonError(code, message, { ...fields, outcome: 'unknown' }, { cause })
}
