/** What a command or query answers: a list of tokens. It begins with null and holds the result, or with an error code and holds a
 *  `Failure`. */
import { ClustorError, errorCodes, isError } from '../../base/errors.js'
import type { ErrorCode } from '../../base/errors.js'
import { bodyBytesMax } from '../../transport/wire/frame-types.js'
import { packTokens, unpackTokens } from './tokens.js'
import type { Token } from './tokens.js'
import { readValue } from './value-reader.js'
import { ValueTooLarge, writeValue } from './value-writer.js'

type Thrown = Readonly<Record<string, unknown>>

interface Failure {
  readonly message: string
  /** The name and the properties of the error that the handler threw. */
  readonly thrown?: Thrown
  readonly causes?: readonly Thrown[]
}

/** What fits into a frame of the client protocol. */
const replyBytesMax = bodyBytesMax - 1024
const limit = { bytesMax: replyBytesMax }
const messageLengthMax = 4096
const causesMax = 8

/** @throws UnsupportedValue; a RangeError when it is too large. */
export const encodeResult = (result: unknown): Uint8Array => packResult(resultTokens(result))

/** Converts a result to the tokens of its reply. */
export const resultTokens = (result: unknown): Token[] =>
  writeValue([null], result, 'result', limit)

/** Encodes the tokens of a reply. @throws RangeError when it is too large. */
export function packResult(tokens: readonly Token[]): Uint8Array {
  const reply = packTokens(tokens)
  if (reply.length <= replyBytesMax) return reply
  throw new RangeError(`the result has ${reply.length} bytes, and the limit is ${replyBytesMax}`)
}

export const encodeFailure = (code: ErrorCode, message: string): Uint8Array =>
  packTokens(writeValue([code], { message }, 'error'))

/** The message, the name and those properties of an error that can be encoded.
 *  @param detail `causes` adds properties that are not enumerable, such as zod's `issues`, and the errors that caused it. `stack` also
 *  adds the stack, which differs between replicas. */
export function encodeRejection(error: unknown, detail?: 'causes' | 'stack'): Uint8Array {
  const thrown = describeThrown(error, detail)
  const { name, message } = thrown
  const causes: Thrown[] = []
  for (
    let last = error;
    detail && isError(last) && isError(last.cause) && causes.length < causesMax;
    last = last.cause
  ) {
    causes.push(describeThrown(last.cause, detail))
  }
  const reply = (failure: Failure): Uint8Array =>
    packTokens(writeValue(['ERR_REJECTED'], failure, 'error', limit))
  try {
    const whole = reply({ message, thrown, ...(causes.length > 0 && { causes }) })
    if (whole.length <= replyBytesMax) return whole
  } catch (cause) {
    if (!(cause instanceof ValueTooLarge)) throw cause
  }
  return reply({ message, thrown: { name } })
}

function describeThrown(
  error: unknown,
  detail?: 'causes' | 'stack',
): Thrown & { message: string; name: string } {
  const source = typeof error === 'object' && error !== null ? error : { message: String(error) }
  const text: unknown = (source as Partial<Error>).message
  const message = typeof text === 'string' ? text.slice(0, messageLengthMax) : 'rejected'
  const name = isError(error) ? error.name : 'Error'
  const properties = (
    detail === undefined ? Object.keys(source) : Object.getOwnPropertyNames(source)
  )
    .filter((key) => key !== 'stack' || detail === 'stack')
    .map((key): [string, unknown] => [key, Reflect.get(source, key)])
    .filter(([, value]) => isEncodable(value))
  return { ...Object.fromEntries(properties), name, message }
}

/** Each error has the next one as its cause. */
function errorOf([thrown, ...causes]: readonly Thrown[]): Error {
  const { stack, ...properties } = thrown ?? {}
  const error = causes.length === 0 ? new Error() : new Error('', { cause: errorOf(causes) })
  if (typeof stack === 'string') error.stack = stack
  return Object.defineProperties(error, Object.getOwnPropertyDescriptors(properties))
}

/** @param name of the command or query. @returns the result. @throws the failure. */
export function decodeReply(
  bytes: Uint8Array,
  name: string,
  start = 0,
  end = bytes.length,
): unknown {
  const tokens = unpackTokens(bytes, start, end)
  const value = readValue(tokens, 1, end - start)
  const [code] = tokens
  if (code === null) return value
  const { message, thrown, causes = [] } = value as Failure
  const isKnown = typeof code === 'string' && Object.hasOwn(errorCodes, code)
  throw new ClustorError(isKnown ? (code as ErrorCode) : 'ERR_INTERNAL', message, {
    outcome: code === 'ERR_RESULT_GONE' ? 'unknown' : 'not-applied',
    fields: { name },
    cause: thrown && errorOf([thrown, ...causes]),
  })
}

/** Whether the code of the replica that answered lacks the call. */
export function isUnknownCall(reply: Uint8Array): boolean {
  const [code] = unpackTokens(reply, 0, reply.length)
  return code === 'ERR_COMMAND_UNKNOWN' || code === 'ERR_NOT_DEPLOYED'
}

function isEncodable(value: unknown): boolean {
  try {
    writeValue([], value, 'error', limit)
    return true
  } catch (cause) {
    return cause instanceof ValueTooLarge
  }
}
