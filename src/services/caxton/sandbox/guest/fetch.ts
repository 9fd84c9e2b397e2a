import type { FetchAnswer } from './bridge.js'
import { bytesOf, encodeText, fromBase64, toBase64 } from './bytes.js'
import { mode, toJson } from './values.js'

export interface FetchOptions {
  readonly method?: string
  readonly headers?: object
  readonly body?: unknown
  readonly retry?: unknown
}

/** The call for `ctx.fetch`. The order of its fields is part of its key in the journal. */
export function fetchCall(url: unknown, options: FetchOptions): object {
  const { method = 'GET', headers = {}, body = null, retry } = options
  const call = { op: 'fetch', url: String(url), method, headers, retry }
  if (body === null || typeof body === 'string')
    return mode.isStrict ? { ...strict(call), body } : { ...call, body }
  if (!mode.isStrict) return { ...call, body: JSON.stringify(body) }
  const bytes = bytesOf(body)
  if (bytes === null) return { ...strict(call), body: toJson(body) }
  return { ...strict(call), body: null, base64: toBase64(bytes) }
}

function strict(call: { readonly headers: object }): object {
  const { headers } = call
  const pairs = Symbol.iterator in headers ? (headers as Iterable<[string, string]>) : null
  return { ...call, headers: pairs === null ? headers : Object.fromEntries(pairs), binary: true }
}

/** What `ctx.fetch` resolves to. */
export function fetchResult({ status, headers, body, base64 = '' }: FetchAnswer): object {
  const text = (): string => {
    if (body !== undefined) return body
    throw new TypeError('the response body is not valid UTF-8; read it with bytes()')
  }
  const result = {
    status,
    headers,
    body,
    ok: status >= 200 && status < 300,
    text: () => Promise.resolve().then(() => withoutMark(text())),
    json: () => Promise.resolve().then(() => JSON.parse(withoutMark(text())) as unknown),
    bytes: () => Promise.resolve(body === undefined ? fromBase64(base64) : encodeText(body)),
  }
  return body === undefined ? Object.defineProperty(result, 'body', { get: text }) : result
}

const withoutMark = (text: string): string => (text.startsWith('\ufeff') ? text.slice(1) : text)
