/** What a command or query answers: a list of tokens. It begins with null and holds the result, or with an error code and holds a
 *  `Failure`. */
import { ClustorError, errorCodes, isError } from '../base/errors.js'
import type { ErrorCode } from '../base/errors.js'
import { bodyBytesMax } from '../transport/wire/frame-types.js'
import { packTokens, unpackTokens } from './tokens.js'
import type { Token } from './tokens.js'
import { readValue } from './value-reader.js'
import { ValueTooLarge, writeValue } from './value-writer.js'

interface Failure {
  readonly message: string
  /** The name and the properties of the error that the handler threw. */
  readonly thrown?: Readonly<Record<string, unknown>>
}

/** What fits into a frame of the client protocol. */
const replyBytesMax = bodyBytesMax - 1024
const limit = { bytesMax: replyBytesMax }
const messageLengthMax = 4096

/** @throws UnsupportedValue; a RangeError when it is too large. */
export const encodeResult = (result: unknown): Uint8Array => packResult(resultTokens(result))

/** The first half of `encodeResult`. */
export const resultTokens = (result: unknown): Token[] =>
  writeValue([null], result, 'result', limit)

/** The second half. */
export function packResult(tokens: readonly Token[]): Uint8Array {
  const reply = packTokens(tokens)
  if (reply.length <= replyBytesMax) return reply
  throw new RangeError(`the result has ${reply.length} bytes, and the limit is ${replyBytesMax}`)
}

export const encodeFailure = (code: ErrorCode, message: string): Uint8Array =>
  packTokens(writeValue([code], { message }, 'error'))

/** The message, the name and those properties of an error that can be encoded. The stack differs between replicas and is left out. */
export function encodeRejection(error: unknown): Uint8Array {
  const source = typeof error === 'object' && error !== null ? error : { message: String(error) }
  const text: unknown = (source as Partial<Error>).message
  const message = typeof text === 'string' ? text.slice(0, messageLengthMax) : 'rejected'
  const name = isError(error) ? error.name : 'Error'
  const properties = Object.entries(source).filter(([key, value]) => {
    return key !== 'stack' && isEncodable(value)
  })
  const reply = (thrown: Failure['thrown']): Uint8Array =>
    packTokens(writeValue(['ERR_REJECTED'], { message, thrown }, 'error', limit))
  try {
    const whole = reply({ ...Object.fromEntries(properties), name, message })
    if (whole.length <= replyBytesMax) return whole
  } catch (cause) {
    if (!(cause instanceof ValueTooLarge)) throw cause
  }
  return reply({ name })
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
  const { message, thrown } = value as Failure
  const isKnown = typeof code === 'string' && Object.hasOwn(errorCodes, code)
  throw new ClustorError(isKnown ? (code as ErrorCode) : 'ERR_INTERNAL', message, {
    outcome: code === 'ERR_RESULT_GONE' ? 'unknown' : 'not-applied',
    fields: { name },
    cause: thrown && Object.defineProperties(new Error(), Object.getOwnPropertyDescriptors(thrown)),
  })
}

function isEncodable(value: unknown): boolean {
  try {
    writeValue([], value, 'error', limit)
    return true
  } catch (cause) {
    return cause instanceof ValueTooLarge
  }
}
