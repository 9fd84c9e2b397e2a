/** Reads and writes the messages of OTLP. */
import { createRequire } from 'node:module'
import { parseExactJson } from 'clustor/service'
import type protobuf from 'protobufjs'
import { CeptraError, messageOf } from '../errors.js'
import { otlpSchema } from './otlp-schema.js'

export type Signal = 'logs' | 'metrics'
export type Encoding = 'protobuf' | 'json'

const requestTypes = { logs: 'LogsRequest', metrics: 'MetricsRequest' } as const
/** An empty message takes two bytes on the wire and a hundred in memory, so the size of a body does not bound its cost. */
const messagesMax = 1_000_000
const openingBrace = 0x7b

/** The library is loaded at the first request, because most nodes never need it. */
const library = (): typeof protobuf =>
  createRequire(import.meta.url)('protobufjs') as typeof protobuf

let root: protobuf.Root | undefined

function typeOf(name: string): protobuf.Type {
  root ??= library().parse(otlpSchema).root
  return root.lookupType(name)
}

/** @throws ERR_PAYLOAD_INVALID, ERR_LIMIT */
export function decodeRequest(signal: Signal, encoding: Encoding, body: Buffer): unknown {
  const type = typeOf(requestTypes[signal])
  try {
    return encoding === 'json' ? type.fromObject(parseJson(body)) : type.decode(readerOf(body))
  } catch (cause) {
    if (cause instanceof CeptraError) throw cause
    const message = `the body is not an OTLP request with ${signal} in ${encoding}: ${messageOf(cause)}`
    throw new CeptraError('ERR_PAYLOAD_INVALID', message, { cause })
  }
}

/** A response with `partial_success`, unless the message is empty. */
export function encodeResponse(
  signal: Signal,
  encoding: Encoding,
  { rejected, errorMessage }: { rejected: number; errorMessage: string },
): Buffer {
  const jsonField = signal === 'logs' ? 'rejectedLogRecords' : 'rejectedDataPoints'
  const field = encoding === 'json' ? jsonField : 'rejected'
  const response =
    errorMessage === '' ? {} : { partialSuccess: { [field]: String(rejected), errorMessage } }
  return encoding === 'json' ? jsonOf(response) : bytesOf(typeOf('Response'), response)
}

/** A `google.rpc.Status` without a code. */
export const encodeStatus = (encoding: Encoding, message: string): Buffer =>
  encoding === 'json' ? jsonOf({ message }) : bytesOf(typeOf('Status'), { message })

const jsonOf = (value: object): Buffer => Buffer.from(JSON.stringify(value))

const bytesOf = (type: protobuf.Type, value: object): Buffer =>
  Buffer.from(type.encode(type.fromObject(value)).finish())

const tooMany = (): CeptraError =>
  new CeptraError(
    'ERR_LIMIT',
    'the request has too many records and attributes: send smaller batches',
  )

function parseJson(body: Buffer): object {
  let count = 0
  for (let at = body.indexOf(openingBrace); at >= 0; at = body.indexOf(openingBrace, at + 1)) {
    if (++count > messagesMax) throw tooMany()
  }
  const policy = { warn: () => undefined, roundsFractions: true }
  const { value } = parseExactJson(body.toString(), { lineNumber: 1, position: 1 }, policy)
  if (typeof value === 'object' && value !== null && !Array.isArray(value)) return value
  throw new Error('expected a JSON object')
}

/** Counts tags and lengths, of which each nested message has one pair and each of its strings another. A bucket of an
 *  exponential histogram can be a single byte, so those count too. */
function readerOf(body: Buffer): protobuf.Reader {
  const reader = library().Reader.create(body)
  let count = 0
  const counting =
    <Value>(read: () => Value) =>
    (): Value => {
      if (++count > 4 * messagesMax) throw tooMany()
      return read()
    }
  reader.tag = counting(reader.tag.bind(reader))
  reader.size = counting(reader.size.bind(reader))
  reader.uint64 = counting(reader.uint64.bind(reader))
  return reader
}
