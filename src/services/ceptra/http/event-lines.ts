/** Reads the body of POST /append as one event on each line, in any mode of the CloudEvents HTTP binding. */
import { isUtf8 } from 'node:buffer'
import type { FastifyRequest } from 'fastify'
import { decodeData, isJsonType } from '../engine/event-data.js'
import { CeptraError, messageOf } from '../errors.js'
import { bodyOf, invalid, isBinaryMode } from './request.js'

/** More than fit into a request if they are events. Each other line would cost every replica a refusal. */
const linesMax = 100_000

/** The events of a request. */
export interface EventLines {
  /** An event with a problem is `null` here, which its partition refuses. */
  readonly lines: string[]
  /** Why, by position. */
  readonly problems: ReadonlyMap<number, string>
}

/** @throws ERR_PAYLOAD_INVALID when the request as a whole cannot be read. */
export function readEventLines(request: FastifyRequest): EventLines {
  let lines: string[]
  try {
    lines = linesOf(request)
  } catch (error) {
    if (error instanceof CeptraError) throw error
    throw invalid(
      `the request cannot be read (${messageOf(error)}); lines of JSON need the content type application/x-ndjson`,
    )
  }
  if (lines.length === 0) throw invalid('the request has no events')
  if (lines.length > linesMax)
    throw invalid(`the request has ${lines.length} items, too many to be JSON objects with an id`)
  const problems = new Map<number, string>()
  const decoded = lines.map((line, offset) => {
    const result = decodeData(line)
    if (typeof result === 'string') return result
    problems.set(offset, `the event ${result.problem}`)
    return 'null'
  })
  return { lines: decoded, problems }
}

function linesOf(request: FastifyRequest): string[] {
  const type = request.headers['content-type'] ?? ''
  if (isBinaryMode(request.headers)) return [JSON.stringify(fromHeaders(request, type))]
  const body = bodyOf(request).trim()
  if (body === '' || /ndjson|jsonl/.test(type))
    return body.split('\n').filter((line) => line.trim() !== '')
  return [JSON.parse(body) as unknown].flat().map((event) => JSON.stringify(event))
}

/** A CloudEvent in binary mode: attributes in headers, data in the body. */
function fromHeaders(request: FastifyRequest, type: string): object {
  const attributes = Object.entries(request.headers)
    .filter(([name]) => name.startsWith('ce-'))
    .map(([name, value]) => [name.slice(3), decodeHeader(name, String(value))] as const)
  const event = {
    specversion: '1.0',
    ...Object.fromEntries(attributes),
    ...(type !== '' && { datacontenttype: type }),
  }
  const { body } = request
  if (Buffer.isBuffer(body) && !isUtf8(body))
    return { ...event, data_base64: body.toString('base64') }
  const text = bodyOf(request).trim()
  return { ...event, data: isJsonType(type) && text !== '' ? (JSON.parse(text) as unknown) : text }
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
