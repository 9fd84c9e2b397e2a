import type { IncomingHttpHeaders } from 'node:http'
import { HttpClient } from 'clustor/service'
import type { HttpRequest as Request } from 'clustor/service'

/** What to ask for. */
export interface HttpRequest extends Request {
  /** The response is cut off once it has this many bytes. */
  readonly responseBytesMax?: number
  /** Gets the headers of the response. */
  readonly onHeaders?: (headers: IncomingHttpHeaders) => void
}

export interface HttpAnswer {
  readonly status: number
  /** Where else to ask; null when the answer does not say. */
  readonly location: string | null
  readonly retryAfter: string | null
  readonly body: string
}

const client = new HttpClient()

/** Sends a request and reads the response. */
export async function send(url: string | URL, request: HttpRequest = {}): Promise<HttpAnswer> {
  const response = await client.request(url, request)
  request.onHeaders?.(response.headers)
  const { location = null, 'retry-after': retryAfter = null } = response.headers
  const body = await response.text(request.responseBytesMax)
  return { status: response.status, location, retryAfter, body }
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
