/** Reads and writes the messages of OTLP with the code that the OpenTelemetry project generates from its definitions. */
import { createRequire } from 'node:module'
import { parseExactJson } from 'clustor/service'
import type protobuf from 'protobufjs'
import { CeptraError, messageOf } from '../errors.js'

export type Signal = 'logs' | 'metrics'
export type Encoding = 'protobuf' | 'json'

interface MessageType {
  decode(reader: protobuf.Reader): unknown
  encode(message: unknown): protobuf.Writer
  fromObject(object: unknown): unknown
}

type Services = Record<Signal, { v1: Record<string, MessageType> }>

const signalNames = { logs: 'Logs', metrics: 'Metrics' } as const
/** An empty message takes two bytes on the wire and a hundred in memory, so the size of a body does not bound its cost. */
const messagesMax = 1_000_000
const openingBrace = 0x7b

// The generated code is large, and most nodes never need it.
const require = createRequire(import.meta.url)

function typeOf(
  signal: Signal,
  name: 'ServiceRequest' | 'ServiceResponse' | 'PartialSuccess',
): MessageType {
  const root = require('@opentelemetry/otlp-transformer/build/src/generated/root.js') as {
    opentelemetry: { proto: { collector: Services } }
  }
  return root.opentelemetry.proto.collector[signal].v1[
    `Export${signalNames[signal]}${name}`
  ] as MessageType
}

/** @throws ERR_PAYLOAD_INVALID, ERR_LIMIT */
export function decodeRequest(signal: Signal, encoding: Encoding, body: Buffer): unknown {
  const type = typeOf(signal, 'ServiceRequest')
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
  const field = signal === 'logs' ? 'rejectedLogRecords' : 'rejectedDataPoints'
  const response =
    errorMessage === '' ? {} : { partialSuccess: { [field]: String(rejected), errorMessage } }
  return encoding === 'json'
    ? jsonOf(response)
    : bytesOf(typeOf(signal, 'ServiceResponse'), response)
}

/** A `google.rpc.Status` without a code. Its message is field 2, as in a partial success. */
export const encodeStatus = (encoding: Encoding, message: string): Buffer =>
  encoding === 'json'
    ? jsonOf({ message })
    : bytesOf(typeOf('logs', 'PartialSuccess'), { errorMessage: message })

const jsonOf = (value: object): Buffer => Buffer.from(JSON.stringify(value))

const bytesOf = (type: MessageType, value: object): Buffer =>
  Buffer.from(type.encode(type.fromObject(value)).finish())

const tooMany = (): CeptraError =>
  new CeptraError(
    'ERR_LIMIT',
    'the request has too many records and attributes: send smaller batches',
  )

function parseJson(body: Buffer): unknown {
  let count = 0
  for (let at = body.indexOf(openingBrace); at >= 0; at = body.indexOf(openingBrace, at + 1)) {
    if (++count > messagesMax) throw tooMany()
  }
  const policy = { warn: () => undefined, roundsFractions: true }
  const { value } = parseExactJson(body.toString(), { lineNumber: 1, position: 1 }, policy)
  if (typeof value === 'object' && value !== null && !Array.isArray(value)) return value
  throw new Error('it is no JSON object')
}

/** Counts tags and lengths, of which each nested message has one pair and each of its strings another. */
function readerOf(body: Buffer): protobuf.Reader {
  const reader = (require('protobufjs/minimal') as typeof protobuf).Reader.create(body)
  const read = reader.uint32.bind(reader)
  let count = 0
  reader.uint32 = () => {
    if (++count > 4 * messagesMax) throw tooMany()
    return read()
  }
  return reader
}
