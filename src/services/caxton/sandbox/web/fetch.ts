import './abort.js'
import { Headers } from 'headers-polyfill'
import type { FetchAnswer } from '../guest/bridge.js'
import { chunkBytes } from './blob.js'
import { Body, consume, duplicate } from './body.js'
import { bridge, install } from './install.js'

const redirectStatuses = [301, 302, 303, 307, 308]
const emptyStatuses = [204, 205, 304]
const redirectsMax = 20

type Init = RequestInit & { readonly retry?: unknown; readonly timeoutMs?: unknown }

/** Some HTTP libraries pass on an option of theirs that has the same name. */
const isOwnRetry = (given: unknown): boolean =>
  given === false ||
  ['attempts', 'delayMs', 'delayMsMax'].some((name) => name in (Object(given) as object))

class Request extends Body {
  readonly url: string
  readonly method: string
  readonly signal: AbortSignal
  readonly redirect: RequestRedirect
  /** As in `ctx.fetch`. */
  readonly retry: unknown
  readonly timeoutMs: unknown
  readonly [Symbol.toStringTag] = 'Request'

  constructor(input: Request | URL | string, init: Init | null = null) {
    const base = input instanceof Request ? input : undefined
    const body = init?.body ?? base?.[duplicate]() ?? null
    super(body, init?.headers ?? base?.headers)
    this.url = input instanceof Request ? input.url : new URL(input).href
    const method = init?.method ?? base?.method ?? 'GET'
    this.method = /^(delete|get|head|options|post|put)$/i.test(method)
      ? method.toUpperCase()
      : method
    this.signal = init?.signal ?? base?.signal ?? new AbortController().signal
    this.redirect = init?.redirect ?? base?.redirect ?? 'follow'
    this.retry = isOwnRetry(init?.retry) ? init?.retry : base?.retry
    this.timeoutMs = init?.timeoutMs ?? base?.timeoutMs
    if (body !== null && ['GET', 'HEAD'].includes(this.method))
      throw new TypeError(`a ${this.method} request cannot have a body`)
  }

  clone(): Request {
    return new Request(this)
  }
}

class Response extends Body {
  readonly status: number
  readonly statusText: string
  readonly type = 'default'
  readonly url = ''
  readonly redirected = false
  readonly [Symbol.toStringTag] = 'Response'

  static json(value: unknown, init: ResponseInit = {}): Response {
    const headers = new Headers(init.headers)
    if (!headers.has('content-type')) headers.set('content-type', 'application/json')
    return new Response(JSON.stringify(value), { ...init, headers })
  }

  constructor(body?: unknown, { status = 200, statusText = '', headers }: ResponseInit = {}) {
    super(body, headers)
    this.status = status
    this.statusText = statusText
  }

  get ok(): boolean {
    return this.status >= 200 && this.status < 300
  }

  clone(): Response {
    const { url, redirected } = this
    return Object.assign(new Response(this[duplicate](), this), { url, redirected })
  }
}

/** A call of the journal, as `ctx.fetch` makes it. */
interface Hop {
  readonly url: string
  readonly method: string
  readonly headers: Readonly<Record<string, string>>
  readonly body: string | null
  readonly base64?: string
}

/** Each redirect is a call of its own, so the node checks its host too. */
async function fetch(input: Request | URL | string, init?: Init): Promise<Response> {
  const request = new Request(input, init)
  const content = await request[consume]()
  let hop: Hop = {
    url: request.url,
    method: request.method,
    headers: Object.fromEntries(request.headers),
    ...(content instanceof Uint8Array
      ? { body: null, base64: bridge.toBase64(content) }
      : { body: content }),
  }
  for (let count = 0; count <= redirectsMax; count += 1) {
    const response = await send(hop, request)
    const location = redirectStatuses.includes(response.status) && response.headers.get('location')
    if (typeof location !== 'string' || request.redirect === 'manual')
      return Object.assign(response, { url: hop.url, redirected: count > 0 })
    if (request.redirect === 'error') throw new TypeError(`fetch failed: ${hop.url} redirects`)
    hop = follow(hop, response.status, new URL(location, hop.url))
  }
  throw new TypeError(`fetch failed: more than ${redirectsMax} redirects from ${request.url}`)
}

function follow(hop: Hop, status: number, target: URL): Hop {
  const dropsBody = status === 303 ? hop.method !== 'HEAD' : status < 303 && hop.method === 'POST'
  const isForeign = target.origin !== new URL(hop.url).origin
  const isKept = ([name]: [string, string]): boolean =>
    !(dropsBody && name.startsWith('content-')) &&
    !(isForeign && /^((proxy-)?authorization|cookie)$/.test(name))
  const headers = Object.fromEntries(Object.entries(hop.headers).filter(isKept))
  const url = target.href
  return dropsBody ? { url, method: 'GET', headers, body: null } : { ...hop, url, headers }
}

function send(hop: Hop, { signal, retry, timeoutMs }: Request): Promise<Response> {
  return new Promise((resolve, reject) => {
    signal.throwIfAborted()
    let arriving: ArrivingBody | undefined
    const cancel = bridge.call(
      { op: 'fetch', ...hop, binary: true, retry, timeoutMs: bridge.timeoutOf?.(timeoutMs) },
      {
        resolve(value) {
          signal.removeEventListener('abort', abort)
          const answer = value as FetchAnswer
          if (arriving !== undefined) {
            arriving.end(answer.body ?? '')
            return
          }
          const isEmpty = emptyStatuses.includes(answer.status) || hop.method === 'HEAD'
          const content = answer.body ?? bridge.fromBase64(answer.base64 ?? '')
          resolve(responseOf(answer, isEmpty ? null : content))
        },
        reject(cause) {
          signal.removeEventListener('abort', abort)
          const message = cause.message.replace(/^(fetch failed: )?/, 'fetch failed: ')
          const isInterruption = ['CancelledError', 'LimitError', 'TimeoutError'].includes(
            cause.name,
          )
          reject(isInterruption ? cause : new TypeError(message, { cause }))
        },
        onPart(part) {
          if (arriving === undefined) {
            arriving = new ArrivingBody()
            resolve(responseOf(part, arriving.stream))
          }
          arriving.add(part.body ?? '')
        },
      },
    )
    function abort(): void {
      cancel()
      arriving?.fail(signal.reason)
      reject(signal.reason as Error)
    }
    signal.addEventListener('abort', abort, { once: true })
  })
}

/** The body of a response that comes in parts. */
class ArrivingBody {
  /** Undefined once the reader has cancelled the stream. */
  #controller: ReadableStreamDefaultController<Uint8Array> | undefined
  readonly stream = new ReadableStream<Uint8Array>({
    start: (controller): void => {
      this.#controller = controller
    },
    cancel: (): void => {
      this.#controller = undefined
    },
  })

  add(text: string): void {
    const bytes = new TextEncoder().encode(text)
    for (let offset = 0; offset < bytes.length; offset += chunkBytes)
      this.#controller?.enqueue(bytes.slice(offset, offset + chunkBytes))
  }

  end(text: string): void {
    this.add(text)
    this.#controller?.close()
  }

  fail(reason: unknown): void {
    this.#controller?.error(reason)
  }
}

function responseOf(answer: FetchAnswer, body: unknown): Response {
  const { status, statusText = '', headers, cookies = [] } = answer
  const response = new Response(body, { status, statusText, headers })
  if (!('content-type' in headers)) response.headers.delete('content-type')
  if (cookies.length > 0) response.headers.delete('set-cookie')
  for (const cookie of cookies) response.headers.append('set-cookie', cookie)
  return response
}

install({ fetch, Headers, Request, Response })
