import { unescape } from 'node:querystring'
import { messageOf } from '../errors.js'
import type { HttpAnswer } from '../http-request.js'
import { send } from '../http-request.js'
import type { Message } from './messages.js'
import type { Endpoint } from './secret-files.js'

/** What a request to a sink came to. */
export type Outcome =
  | { readonly kind: 'accepted' }
  /** The receiver objects to the content, and would do so again. */
  | { readonly kind: 'refused'; readonly reason: string; readonly isTooLarge: boolean }
  /** The receiver is down, busy or misconfigured: the same events may pass later. */
  | { readonly kind: 'failed'; readonly reason: string; readonly retryAfterMs: number | null }

/** Any other 4xx, such as 401 or 404, concerns every event alike: setting them aside would lose all alerts. */
const contentRefusals = new Set([400, 409, 413, 422])
const hints: Readonly<Record<number, string>> = {
  401: 'check the headers of the sink',
  403: 'check the headers of the sink',
  404: 'check the url of the sink',
  415: 'a receiver of single CloudEvents needs mode: structured',
}
const silenceMsMax = 5_000
const requestMsMax = 30_000
/** A mistaken `Retry-After` must not hold alerts back for days. */
const retryAfterMsMax = 3_600_000
const responseBytesMax = 4_096
const quotedCharactersMax = 200

/** Posts one message. The reasons name the receiver by its origin, because the rest of a URL may be secret. */
export async function post(
  endpoint: Endpoint,
  { url, type, body }: Message,
  signal: AbortSignal,
): Promise<Outcome> {
  const { origin } = new URL(url)
  let answer: HttpAnswer
  try {
    answer = await send(url, {
      method: 'POST',
      headers: { ...endpoint.headers, 'content-type': type },
      body,
      tls: endpoint.ca === null ? undefined : { ca: endpoint.ca },
      signal,
      timeoutMs: silenceMsMax,
      deadlineMs: requestMsMax,
      responseBytesMax,
    })
  } catch (error) {
    // The error for a name with several addresses has a code and no message.
    const cause = messageOf(error) || String((error as NodeJS.ErrnoException).code)
    return { kind: 'failed', reason: `request to ${origin} failed: ${cause}`, retryAfterMs: null }
  }
  const { status, retryAfter } = answer
  if (status < 300) return { kind: 'accepted' }
  const reason = `${origin} answered ${status}`
  const retryAfterMs = parseRetryAfter(retryAfter, Date.now())
  // RFC 9110 §15.5.14: a 413 with Retry-After is temporary.
  if (contentRefusals.has(status) && (status !== 413 || retryAfterMs === null)) {
    return { kind: 'refused', reason: reason + quote(answer, endpoint), isTooLarge: status === 413 }
  }
  const hint = status < 400 ? 'redirects are not followed' : hints[status]
  return { kind: 'failed', reason: hint ? `${reason}; ${hint}` : reason, retryAfterMs }
}

/** Reads seconds or an HTTP date (RFC 9110 §10.2.3). @returns milliseconds to wait; null for an absent or invalid header. */
export function parseRetryAfter(header: string | null, nowMs: number): number | null {
  if (header === null || !/^(\d+(\.\d+)?$|[A-Z][a-z]{2})/.test(header)) return null
  const waitMs = /^\d/.test(header) ? Number(header) * 1_000 : Date.parse(header) - nowMs
  return Number.isNaN(waitMs) ? null : Math.min(Math.max(waitMs, 0), retryAfterMsMax)
}

/** The start of a response, without the credentials that the receiver may have echoed. */
function quote({ body }: HttpAnswer, { url, headers }: Endpoint): string {
  const { username, password, pathname, search, searchParams } = new URL(url)
  const parts = [username, password, ...pathname.split('/'), ...search.split(/[?&=]/)]
  const basic = Buffer.from(unescape(`${username}:${password}`)).toString('base64')
  const secrets = [...parts, basic, ...searchParams.values(), ...Object.values(headers)]
    .flatMap((value) => value.split(' '))
    .filter((word) => word.length >= 8 || (word !== '' && word === password))
  const text = secrets
    .reduce((rest, secret) => rest.replaceAll(secret, 'REDACTED'), body)
    .replaceAll(/[\s\p{Cc}]+/gu, ' ')
    .trim()
  return text === '' ? '' : `: ${text.slice(0, quotedCharactersMax)}`
}
