import { isUtf8 } from 'node:buffer'
import { gunzipSync } from 'node:zlib'
import type { FastifyInstance, FastifyReply, FastifyRequest, RouteShorthandOptions } from 'fastify'
import { ClustorError } from 'clustor'
import { isHttpUrl } from '../address.js'
import { parseLine } from '../engine/event.js'
import { CeptraError, messageOf } from '../errors.js'
import { RequestError } from '../http-request.js'

/** What a sender of events goes by, beside the code: whether to try again, and how. */
const reasons: Readonly<Record<string, string>> = {
  ERR_BUSY: 'TRANSIENT_BACKPRESSURE',
  ERR_DISK_FULL: 'TRANSIENT_BACKPRESSURE',
  ERR_ENCODING_UNSUPPORTED: 'PERMANENT_PAYLOAD',
  ERR_FROZEN: 'PERMANENT_EPOCH',
  ERR_ROUTING_EPOCH: 'PERMANENT_EPOCH',
  ERR_LIMIT: 'PERMANENT_PAYLOAD',
  ERR_PAYLOAD_INVALID: 'PERMANENT_PAYLOAD',
  ERR_NOT_LEADER: 'TRANSIENT_REDIRECT',
  ERR_NO_LEADER: 'TRANSIENT_REDIRECT',
}

/** Of the engine's errors, where neither 503 nor 409 is right or follows by itself. */
const statuses: Readonly<Record<string, number>> = {
  ERR_CERTIFICATE: 401,
  ERR_CLOSED: 503,
  ERR_FORBIDDEN: 403,
  ERR_INVALID_ARGUMENT: 400,
  ERR_NOT_FOUND: 404,
  ERR_TOO_LARGE: 413,
}

const tooLarge = (bytesMax: number): string =>
  `a request has at most ${bytesMax / 1024 ** 2} MiB, also after gzip is unpacked: send smaller batches`

/** Answers with the code, the reason and a sentence; 503 says: try again. */
export function sendError(error: unknown, request: FastifyRequest, reply: FastifyReply): unknown {
  const { status, code, message, retryable } = refusalOf(error, request)
  if (status === 503) reply.header('retry-after', '1')
  const reason = reasons[code] ?? (retryable ? 'TRANSIENT_RETRY' : undefined)
  return reply.status(status).send({ code, message, retryable, reason })
}

/** How an error is answered. */
export function refusalOf(
  given: unknown,
  { routeOptions }: FastifyRequest,
): ReturnType<typeof classify> & { message: string } {
  const isTooLarge = (given as { statusCode?: number }).statusCode === 413
  const error = isTooLarge ? new CeptraError('ERR_LIMIT', tooLarge(routeOptions.bodyLimit)) : given
  const { status, code, retryable } = classify(error)
  return { status, code, retryable, message: messageOf(error) }
}

function classify(error: unknown): { status: number; code: string; retryable: boolean } {
  if (error instanceof CeptraError || error instanceof RequestError) return error
  if (error instanceof ClustorError) {
    const { code, retryable } = error
    const status = statuses[code] ?? (retryable ? 503 : error.effect === 'refused' ? 409 : 500)
    return { code, status, retryable: status === 503 }
  }
  const { statusCode = 500, code = 'ERR_INTERNAL' } = error as {
    statusCode?: number
    code?: string
  }
  return { status: statusCode, code, retryable: false }
}

/** Routes that read. */
export const observer = { config: { role: 'observer' } }
/** Routes that change something, under the name that the audit log has for the call. */
export const operator = (call: string): RouteShorthandOptions => ({
  config: { role: 'operator', call },
})
export const admin = (call: string): RouteShorthandOptions => ({ config: { role: 'admin', call } })

export interface WithQuery {
  Querystring: Readonly<Record<string, string | undefined>>
}

/** The JSON object in a body. Every method throws ERR_PAYLOAD_INVALID naming the field. */
export class Fields {
  readonly #values: Readonly<Record<string, unknown>>

  /** @param known another field is refused: a misspelt `partition` would mean all partitions. */
  constructor(request: FastifyRequest, known: readonly string[]) {
    const values =
      typeof request.body === 'object' ? request.body : parseLine(bodyOf(request).trim() || '{}')
    if (typeof values !== 'object' || values === null)
      throw invalid('the body must be a JSON object')
    const odd = Object.keys(values).find((name) => !known.includes(name))
    if (odd !== undefined)
      throw invalid(`the body has no field ${odd}; there are ${known.join(', ')}`)
    this.#values = values as Record<string, unknown>
  }

  any(name: string): unknown {
    return this.#values[name]
  }

  text(name: string): string | undefined {
    const value = this.#values[name]
    if (value === undefined || typeof value === 'string') return value
    throw invalid(`${name} must be a string`)
  }

  number(name: string): number {
    return wholeNumber(name, this.#values[name])
  }

  texts(name: string): string[] {
    const value = this.#values[name] ?? []
    if (Array.isArray(value) && value.every((item) => typeof item === 'string')) return value
    throw invalid(`${name} must be a list of strings`)
  }

  urls(name: string): string[] {
    const urls = this.texts(name)
    if (urls.every(isHttpUrl)) return urls
    throw invalid(`${name} must begin with http:// or https://`)
  }
}

export function wholeNumber(name: string, value: unknown): number {
  const number = typeof value === 'string' && value !== '' ? Number(value) : value
  if (typeof number === 'number' && Number.isSafeInteger(number) && number >= 0) return number
  throw invalid(`${name} must be a whole number`)
}

export const invalid = (message: string): CeptraError =>
  new CeptraError('ERR_PAYLOAD_INVALID', message)

/** The body of a request; empty when it has none. */
export const bodyOf = ({ body }: FastifyRequest): string =>
  typeof body === 'string' || Buffer.isBuffer(body) ? body.toString() : ''

/** The body of a request to a route with `eventRoute`, unpacked. */
export const bytesOf = ({ body }: Pick<FastifyRequest, 'body'>): Buffer =>
  Buffer.isBuffer(body) ? body : Buffer.alloc(0)

/** Routes that take events. Vector sends batches of up to 10 MB, and drops one that is refused. */
export const eventRoute = {
  bodyLimit: 16 * 1024 * 1024,
  config: { role: 'client', takesEvents: true },
}

/** `limitBodies` counts the bytes that were sent, and gzip can make a thousand times as many. */
const unpackedBytesMax = 32 * 1024 * 1024
/** Some senders put their character set, transfer encoding or media type into `Content-Encoding`. */
const uncompressed =
  /^(|identity|none|utf-?8|(us-)?ascii|iso-8859-\d+|windows-\d+|binary|[78]bit|chunked|\w+\/.+)$/i

/** Hands over every body as text, whatever its type says. Below `/admin` it is JSON, whose fields the audit log records. Routes
 *  that take events get bytes. */
export function takeText(app: FastifyInstance): void {
  const unpacked = new Map<FastifyRequest, number>()
  const unpack = (request: FastifyRequest, sent: Buffer): Buffer | CeptraError => {
    const encoding = request.headers['content-encoding'] ?? ''
    if (!/^(x-)?gzip$/i.test(encoding)) {
      if (uncompressed.test(encoding)) return sent
      const message = `the content encoding ${JSON.stringify(encoding)} is not supported; use gzip or no compression`
      return new CeptraError('ERR_ENCODING_UNSUPPORTED', message)
    }
    if ([...unpacked.values()].reduce((sum, bytes) => sum + bytes, 0) > unpackedBytesMax) {
      return new CeptraError('ERR_BUSY', 'too many large requests are under way: send it again')
    }
    const bytes = gunzip(sent, request.routeOptions.bodyLimit)
    if (Buffer.isBuffer(bytes)) unpacked.set(request, bytes.length)
    return bytes
  }
  app.addHook('onSend', (request, _reply, _payload, done) => {
    unpacked.delete(request)
    done()
  })
  app.removeAllContentTypeParsers()
  app.addContentTypeParser('*', { parseAs: 'buffer' }, (request, sent: Buffer, done) => {
    if ('takesEvents' in request.routeOptions.config) {
      const bytes = unpack(request, sent)
      if (bytes instanceof CeptraError) done(bytes)
      else done(null, bytes)
    } else if (!isUtf8(sent)) done(notUtf8())
    else
      done(
        null,
        request.url.startsWith('/admin/') ? objectOrText(sent.toString()) : sent.toString(),
      )
  })
}

export const notUtf8 = (): CeptraError => invalid('the body is not valid UTF-8')

function gunzip(bytes: Buffer, maxOutputLength: number): Buffer | CeptraError {
  try {
    return gunzipSync(bytes, { maxOutputLength })
  } catch (error) {
    if (error instanceof RangeError) return new CeptraError('ERR_LIMIT', tooLarge(maxOutputLength))
    return invalid(`the body is not valid gzip (${messageOf(error)})`)
  }
}

function objectOrText(text: string): unknown {
  const value = parseLine(text)
  return typeof value === 'object' ? value : text
}
