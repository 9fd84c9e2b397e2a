/** Cuts the body of POST /append into records: JSON, lines of JSON, or a CloudEvent in any mode of its HTTP binding. */
import { isUtf8 } from 'node:buffer'
import { JsonSplitter, RecordError } from 'clustor/service'
import type { FastifyRequest } from 'fastify'
import { entryBytesMax } from '../cluster/routing.js'
import { isJsonType } from '../engine/event-data.js'
import { parseLine } from '../engine/event.js'
import { CeptraError } from '../errors.js'
import type { SentRecord } from './event-batch.js'
import { recordsMax } from './event-batch.js'
import { bytesOf, invalid, notUtf8 } from './request.js'

const lineFeed = 0x0a
const chunkBytes = 64 * 1024

/** @throws ERR_PAYLOAD_INVALID or ERR_LIMIT when the request as a whole cannot be read. */
export function* recordsOf(request: FastifyRequest): Generator<SentRecord> {
  const type = request.headers['content-type'] ?? ''
  const body = bytesOf(request)
  const records = isBinaryMode(request.headers)
    ? [fromHeaders(request, type)]
    : /ndjson|jsonl/.test(type)
      ? linesOf(body)
      : valuesOf(body)
  let count = 0
  for (const record of records) {
    count++
    yield record
  }
  if (count === 0) throw invalid('the request has no events')
  if (count > 1) return
  if (body.length > entryBytesMax) throw tooLarge()
  if (!isBinaryMode(request.headers) && !isUtf8(body)) throw notUtf8()
}

const tooLarge = (): CeptraError => new CeptraError('ERR_LIMIT', 'an event has at most 1 MiB')

/** CloudEvents HTTP binding §3: the content type chooses the mode, and a structured event may repeat its attributes in headers. */
const isBinaryMode = (headers: FastifyRequest['headers']): boolean =>
  headers['ce-id'] !== undefined &&
  !/^application\/cloudevents/i.test(headers['content-type'] ?? '')

/** A shipper drops a batch that is refused, so one bad log line must not spoil the others. */
const textOf = (bytes: Buffer): SentRecord =>
  isUtf8(bytes) ? bytes.toString().trim() : new RecordError('the event is not valid UTF-8')

function linesOf(body: Buffer): SentRecord[] {
  const isText = isUtf8(body)
  const text = body.toString(isText ? 'utf8' : 'latin1')
  const records: SentRecord[] = []
  let count = 0
  for (const [line] of text.matchAll(/[^\s][^\n]*/g)) {
    if (++count > recordsMax) continue
    records.push(isText ? line.trimEnd() : textOf(Buffer.from(line, 'latin1')))
  }
  if (count <= recordsMax) return records
  throw invalid(`the request has ${count} items; the most is ${recordsMax}`)
}

/** The elements of an array, or a sequence of objects. Their numbers keep their digits. */
function* valuesOf(sent: Buffer): Generator<SentRecord> {
  const body = sent.subarray(sent.toString('utf8', 0, 3) === '\ufeff' ? 3 : 0)
  const splitter = new JsonSplitter(entryBytesMax)
  for (let start = 0; start < body.length + chunkBytes; start += chunkBytes) {
    const chunk = body.subarray(start, start + chunkBytes)
    for (const value of chunk.length > 0 ? splitter.push(chunk) : splitter.end()) {
      if ('bytes' in value) yield oneLine(value.bytes)
      else if (value.isFatal !== true) yield new RecordError('the event is larger than 1 MiB')
      else if (value.position === 1 && body.length > entryBytesMax) throw tooLarge()
      else {
        throw invalid(
          `line ${value.lineNumber} of the request is ${value.problem}; send JSON objects, as an array or one on each line, plain or with gzip`,
        )
      }
    }
  }
}

/** In valid JSON, a line feed is white space between tokens. */
function oneLine(bytes: Buffer): SentRecord {
  const text = textOf(bytes)
  return typeof text === 'string' && bytes.includes(lineFeed) ? text.replaceAll('\n', ' ') : text
}

/** A CloudEvent in binary mode: attributes in headers, data in the body. */
function fromHeaders(request: FastifyRequest, type: string): string {
  const attributes = Object.entries(request.headers)
    .filter(([name]) => name.startsWith('ce-'))
    .map(([name, value]) => [name.slice(3), decodeHeader(name, String(value))] as const)
  const event = {
    specversion: '1.0',
    ...Object.fromEntries(attributes),
    ...(type !== '' && { datacontenttype: type }),
  }
  const body = bytesOf(request)
  if (body.length > entryBytesMax) throw tooLarge()
  if (!isUtf8(body)) return JSON.stringify({ ...event, data_base64: body.toString('base64') })
  const text = body.toString().trim()
  if (!isJsonType(type) || text === '') return JSON.stringify({ ...event, data: text })
  if (parseLine(text) === undefined)
    throw invalid(`the body is not JSON, although its type is ${type}`)
  return `${JSON.stringify(event).slice(0, -1)},"data":${text.replaceAll('\n', ' ')}}`
}

/** HTTP binding §3.1.3.2: a quoted string is unescaped first, then percent-decoded. */
function decodeHeader(name: string, value: string): string {
  const unquoted = /^"(.*)"$/.exec(value)?.[1]?.replaceAll(/\\(.)/g, '$1') ?? value
  try {
    return decodeURIComponent(unquoted)
  } catch {
    throw invalid(`the header ${name} is not percent-encoded UTF-8; write % as %25`)
  }
}
