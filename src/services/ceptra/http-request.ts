import { request as requestPlain } from 'node:http'
import type { IncomingMessage } from 'node:http'
import { request as requestSecurely } from 'node:https'
import type { ConnectionOptions } from 'node:tls'

/** What to ask for. */
export interface HttpRequest {
  readonly method?: 'GET' | 'POST' | 'DELETE'
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: string
  /** Certificate, key and authorities; used for https alone. */
  readonly tls?: ConnectionOptions | undefined
  readonly signal?: AbortSignal
  /** How long the other side may be silent. */
  readonly timeoutMs?: number
  /** How long the whole exchange may take. */
  readonly deadlineMs?: number
  /** The response is cut off once it has this many bytes. */
  readonly responseBytesMax?: number
}

export interface HttpAnswer {
  readonly status: number
  /** Where else to ask; null when the answer does not say. */
  readonly location: string | null
  readonly retryAfter: string | null
  readonly body: string
}

/** One request, which shows a certificate where the address wants one. (`fetch` cannot.) */
export function send(url: string | URL, options: HttpRequest = {}): Promise<HttpAnswer> {
  const { body = '', tls, timeoutMs: timeout = 0, deadlineMs, responseBytesMax, ...given } = options
  const rest = { ...given, timeout }
  const isSecure = new URL(url).protocol === 'https:'
  return new Promise((resolve, reject) => {
    const outgoing = isSecure ? requestSecurely(url, { ...tls, ...rest }) : requestPlain(url, rest)
    outgoing.on('error', reject)
    outgoing.on('timeout', () => {
      if (timeout > 0) outgoing.destroy(new Error(`no answer for ${timeout} ms`))
    })
    if (deadlineMs !== undefined) {
      const expire = (): unknown =>
        outgoing.destroy(new Error(`no complete response within ${deadlineMs} ms`))
      const timer = setTimeout(expire, deadlineMs)
      outgoing.on('close', () => clearTimeout(timer))
    }
    outgoing.on('response', (response) => {
      const { statusCode: status = 0, headers } = response
      const { location = null, 'retry-after': retryAfter = null } = headers
      readBody(response, responseBytesMax).then((answer) => {
        resolve({ status, location, retryAfter, body: answer })
      }, reject)
    })
    outgoing.end(body)
  })
}

async function readBody(response: IncomingMessage, bytesMax = Infinity): Promise<string> {
  const chunks: Buffer[] = []
  let bytes = 0
  for await (const chunk of response as AsyncIterable<Buffer>) {
    chunks.push(chunk)
    bytes += chunk.length
    if (bytes >= bytesMax) break
  }
  return Buffer.concat(chunks).toString()
}

/** A refusal of the server, with its code. */
export class RequestError extends Error {
  readonly code: string
  readonly status: number
  readonly retryable: boolean

  constructor(status: number, { code, message }: RefusalBody) {
    super(message ?? `the server answered ${status}`)
    this.name = 'RequestError'
    this.code = code ?? 'ERR_INTERNAL'
    this.status = status
    this.retryable = status === 429 || status === 503
  }
}

/** The JSON of an answer. @throws RequestError for a refusal, and for what is no answer of a node. */
export function resultOf({ status, body }: HttpAnswer): unknown {
  if (status >= 300) throw new RequestError(status, refusalOf(body))
  try {
    return parse(body)
  } catch {
    throw new RequestError(502, {
      message: 'invalid JSON response; check that the address is a ceptra node',
    })
  }
}

const parse = (text: string): unknown => (text === '' ? null : JSON.parse(text))

interface RefusalBody {
  readonly code?: string
  readonly message?: string
}

/** Our own routes say code and message at the top, those of the engine within `error`. */
function refusalOf(body: string): RefusalBody {
  try {
    const value = parse(body) as (RefusalBody & { error?: RefusalBody | string }) | null
    return typeof value?.error === 'object' ? value.error : (value ?? {})
  } catch {
    return { message: body.slice(0, 200) }
  }
}
