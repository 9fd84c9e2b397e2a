/** Decides whether a failed call is tried again, and when. */
import { hashOf } from '../base/hash.js'
import { isRecord } from '../base/json.js'
import type { RetryPolicy } from '../state/types.js'

/** The pauses add up to 14 minutes. */
export const defaultRetry: RetryPolicy = { attempts: 20, delayMs: 1_000, delayMsMax: 60_000 }

/** Each attempt is an entry of the journal. */
const attemptsMax = 1_000
const retryAfterMsMax = 24 * 3_600_000
const jitterShare = 0.1

/** `false` stands for one attempt. */
export type RetryOption = false | Partial<RetryPolicy>

export const retryOptionHelp = `false, or positive integers for attempts (at most ${attemptsMax}), delayMs and delayMsMax`

export const isRetryOption = (given: unknown): given is RetryOption =>
  given === false ||
  (isRecord(given) &&
    Number(given.attempts ?? 1) <= attemptsMax &&
    Object.entries(given).every(
      ([name, value]) =>
        Object.hasOwn(defaultRetry, name) && Number.isSafeInteger(value) && Number(value) > 0,
    ))

export const withRetryOption = (policy: RetryPolicy, given: RetryOption = {}): RetryPolicy => ({
  ...policy,
  ...(given === false ? { attempts: 1 } : given),
})

/** A failure that another attempt would meet again, such as a host that was not granted. */
export class PermanentError extends Error {}

/** A failure for which the server has named a pause. */
export class BusyError extends Error {
  retryAfter: string | undefined
}

/** 501 says that the server does not know the request. */
export const isTransientStatus = (status: number): boolean =>
  status === 408 || status === 429 || (status >= 500 && status !== 501)

interface Failure {
  /** Counts from 1. */
  readonly attempt: number
  /** Spreads the retries of different steps. */
  readonly key: string
  readonly now: number
  /** The header `Retry-After`: seconds, or a date. */
  readonly retryAfter?: string | undefined
}

/** @returns the time of the next attempt, or null after the last one. */
export function nextAttemptAt(policy: RetryPolicy, failure: Failure): number | null {
  const { attempt, key, now, retryAfter = '' } = failure
  if (attempt >= policy.attempts) return null
  const backoffMs = Math.min(policy.delayMs * 2 ** (attempt - 1), policy.delayMsMax)
  const jitter = 1 + (jitterShare * hashOf(`${attempt} ${key}`)) / 2 ** 32
  // Every form of an HTTP date has a time of day; `Date.parse` would also take "-5" for one.
  const askedMs = retryAfter.includes(':')
    ? Date.parse(retryAfter) - now
    : 1_000 * Number(retryAfter)
  return now + Math.ceil(Math.max(backoffMs * jitter, Math.min(askedMs || 0, retryAfterMsMax)))
}
