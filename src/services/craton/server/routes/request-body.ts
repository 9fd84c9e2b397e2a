/** Turns the bytes of a request into JSON values and events, without changing any of them. */
import { isUtf8 } from 'node:buffer'
import { checkBodyFields } from 'clustor/service'
import type { FastifyRequest } from 'fastify'
import { CratonError } from '../../core/errors.js'
import type { JsonLimits } from '../../core/json.js'
import { parseJson } from '../../core/json.js'
import type { Config } from '../config/config.js'
import type { AppendRequest } from '../events/writer.js'
import { eventsMax, tooLarge, tooManyEvents } from '../events/writer.js'

type Limits = Config['limits']

/** Requests other than appends: about a million values, or 12 MiB of text. */
const otherLimits: JsonLimits = {
  eventDepth: 0,
  eventsMax: Infinity,
  eventBytesMax: Infinity,
  bytesMax: 2 * 1024 * 1024,
  refuse: () => new CratonError('limit_exceeded', 'the request has too many JSON values'),
}

/** The body as a JSON object. @throws invalid_request, limit_exceeded. */
export function readBody(request: FastifyRequest): Record<string, unknown> {
  const body = readObject(request, otherLimits)
  checkBodyFields(request, body)
  return body
}

/** Our own body, or CloudEvents: one, a batch, or one whose attributes are headers. @throws invalid_request, limit_exceeded. */
export function readAppend(request: FastifyRequest, limits: Limits): AppendRequest {
  const type = request.headers['content-type'] ?? ''
  const parse = (eventDepth: number): unknown =>
    parseJson(textOf(request), appendLimits(limits, eventDepth))
  if (/^application\/cloudevents-batch\+json/i.test(type)) return { events: parse(1) }
  if (/^application\/cloudevents\+json/i.test(type)) return { events: [parse(0)] }
  if (request.headers['ce-specversion'] === undefined) {
    const body = readObject(request, appendLimits(limits, 2))
    // The writer refuses other fields of the body, and those of an event are its extension attributes.
    checkBodyFields(request, { cursor: body['cursor'] })
    return body
  }
  const attributes = Object.entries(request.headers)
    .filter(([name]) => name.startsWith('ce-'))
    .map(([name, value]) => [name.slice(3), decodeHeader(name, String(value))])
  const data = readData(request, type, () => parse(0))
  return {
    events: [{ ...(Object.fromEntries(attributes) as object), datacontenttype: type, ...data }],
  }
}

function appendLimits(limits: Limits, eventDepth: number): JsonLimits {
  const { max_record_size: eventBytesMax, max_batch_size: bytesMax } = limits
  const refuse: JsonLimits['refuse'] = (limit, event) => {
    if (limit === 'events') return tooManyEvents()
    return limit === 'event'
      ? tooLarge(`event ${event}`, 'max_record_size', eventBytesMax)
      : tooLarge('the append', 'max_batch_size', bytesMax)
  }
  return { eventDepth, eventsMax, eventBytesMax, bytesMax, refuse }
}

function readObject(request: FastifyRequest, limits: JsonLimits): Record<string, unknown> {
  const text = textOf(request)
  const body = text === '' ? {} : parseJson(text, limits)
  if (typeof body !== 'object' || body === null || Array.isArray(body)) {
    throw new CratonError('invalid_request', 'the body must be a JSON object')
  }
  return body as Record<string, unknown>
}

/** The data of an event in binary mode. `curl -d` and `fetch` label JSON as a form or as plain text unless told otherwise. */
function readData(request: FastifyRequest, type: string, parse: () => unknown): object {
  const bytes = bytesOf(request)
  if (bytes.length === 0) return {}
  if (/^$|^[^;]*[/+]json\s*(;|$)/i.test(type)) return { data: parse() }
  if (!isUtf8(bytes)) return { data_base64: bytes.toString('base64') }
  const text = bytes.toString()
  if (/^\s*[[{]/.test(text) && /[\]}]/.test(text.trimEnd().slice(-1))) {
    try {
      return { data: parse() }
    } catch (error) {
      if (!((error as Error).cause instanceof SyntaxError)) throw error
    }
  }
  const isText = /^text\/|^[^;]*[/+](xml|yaml|x-www-form-urlencoded)\s*(;|$)/i.test(type)
  return isText ? { data: text } : { data_base64: bytes.toString('base64') }
}

/** Node.js reads headers as Latin-1, which garbles UTF-8 that is not percent-encoded. */
function decodeHeader(name: string, value: string): string {
  const isRawUtf8 = /[\x80-\xff]/.test(value) && isUtf8(Buffer.from(value, 'latin1'))
  try {
    if (!isRawUtf8) return decodeURIComponent(value)
  } catch {
    // Refused below.
  }
  const message = `the header ${name} is not percent-encoded UTF-8; write % as %25 and ü as %C3%BC`
  throw new CratonError('invalid_request', message)
}

const bytesOf = ({ body }: FastifyRequest): Buffer =>
  Buffer.isBuffer(body) ? body : Buffer.alloc(0)

function textOf(request: FastifyRequest): string {
  const bytes = bytesOf(request)
  if (isUtf8(bytes)) return bytes.toString()
  const message =
    'the body is not valid UTF-8; convert it from its encoding, such as Latin-1 or Shift JIS'
  throw new CratonError('invalid_request', message)
}
