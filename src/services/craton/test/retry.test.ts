import test from 'ava'
import { retry } from '../client/retry.js'
import { CratonError } from '../core/errors.js'

/** Fails with each outcome in turn, and then with a rate limit that ends the attempts. */
async function outcomeAfter(outcomes: string[]): Promise<unknown> {
  const call = (): Promise<never> => {
    const outcome = outcomes.shift()
    const code = outcome === undefined ? 'rate_limited' : 'unavailable'
    const fields = { outcome: outcome ?? 'not-applied', retry_after_ms: 0 }
    return Promise.reject(new CratonError(code, 'no answer', fields))
  }
  const options = { isIdempotent: true, reportsRateLimit: true, retryMs: Infinity }
  return retry(call, options).catch((error: unknown) => (error as CratonError).fields['outcome'])
}

test('a call has an unknown outcome if any of its attempts has one', async (t) => {
  t.is(await outcomeAfter(['unknown', 'not-applied']), 'unknown')
  t.is(await outcomeAfter(['not-applied', 'not-applied']), 'not-applied')
})
