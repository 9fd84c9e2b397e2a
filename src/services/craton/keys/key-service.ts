/** HTTP calls to a cloud key service, with a deadline and retries. */
import { setTimeout } from 'node:timers/promises'
import { CratonError } from '../core/errors.js'

export const callTimeoutMs = 10_000
/** Before each retry of a temporary failure, unless the service asks for more. */
const pausesMs = [250, 1000]

/** A JSON object whose fields have not been checked. */
export type ServiceAnswer = Readonly<Record<string, unknown>>

/** Checks an answer and takes what is needed from it. @throws an Error that says what is wrong. */
export type ReadAnswer<Value> = (answer: ServiceAnswer) => Value

/** @throws unavailable, whose cause has the HTTP `status` if the service refused. */
export async function callKeyService<Value>(
  url: string,
  call: RequestInit,
  read: ReadAnswer<Value>,
): Promise<Value> {
  for (let attempt = 0; ; attempt += 1) {
    let pauseMs = pausesMs[attempt]
    try {
      const response = await fetch(url, { ...call, signal: AbortSignal.timeout(callTimeoutMs) })
      const { ok, status, headers } = response
      const text = await response.text()
      if (ok) return read(objectIn(text))
      const askedMs = retryAfterMs(headers.get('retry-after'))
      const isTemporary = status >= 500 || [408, 429].includes(status)
      // A request is waiting for this call, so a long pause is left to its client.
      const mayRetry = isTemporary && askedMs <= callTimeoutMs
      pauseMs = mayRetry && pauseMs !== undefined ? Math.max(pauseMs, askedMs) : undefined
      const asked = askedMs > 0 ? ` (retry after ${Math.ceil(askedMs / 1000)} s)` : ''
      const refusal = new Error(`it answered ${status}${asked}: ${text.slice(0, 300)}`)
      throw Object.assign(refusal, { status })
    } catch (error) {
      if (pauseMs === undefined) throw unusable(`at ${new URL(url).host}`, error)
      await setTimeout(pauseMs)
    }
  }
}

/** The error does not quote the text, which may hold a key. */
function objectIn(text: string): ServiceAnswer {
  try {
    const found: unknown = JSON.parse(text)
    if (typeof found === 'object' && found !== null) return found as ServiceAnswer
  } catch {
    // It is reported below.
  }
  throw new Error('its answer is not a JSON object; check the address and any proxy')
}

/** Seconds or a date (RFC 9110 §10.2.3); 0 for anything else. */
function retryAfterMs(header: string | null): number {
  if (header === null) return 0
  const waitMs = /^\d+$/.test(header) ? 1000 * Number(header) : Date.parse(header) - Date.now()
  return waitMs > 0 ? waitMs : 0
}

export function textIn(answer: ServiceAnswer, field: string): string {
  const value = answer[field]
  if (typeof value === 'string' && value !== '') return value
  throw new Error(`its answer has no "${field}"; check the address and any proxy`)
}

/** A field in either alphabet of base64. */
export function bytesIn(answer: ServiceAnswer, field: string): Buffer {
  const text = textIn(answer, field)
  if (/^[\w+/-]{2,}={0,2}$/.test(text)) return Buffer.from(text, 'base64')
  throw new Error(`"${field}" in its answer is not base64`)
}

/** The HTTP status behind a failure of `callKeyService`. */
export const statusOf = (error: unknown): number | undefined =>
  ((error as Error).cause as { status?: number } | undefined)?.status

export function unusable(key: string, cause: unknown): CratonError {
  const message = `the master key ${key} cannot be used: ${describe(cause)}`
  return new CratonError('unavailable', message, {}, { cause })
}

/** `fetch` says only "fetch failed"; the reason is in its causes. */
function describe(error: unknown): string {
  let text = ''
  for (
    let each = error, depth = 0;
    each instanceof Error && depth < 5;
    each = each.cause, depth++
  ) {
    // An AggregateError of failed connections has only a code.
    const part = each.message || String((each as NodeJS.ErrnoException).code)
    if (!text.includes(part)) text += text === '' ? part : `: ${part}`
  }
  return text || String(error)
}
