/** Checks of values that come from the user's code, which may be plain JavaScript. */
import { allocateBytes, isBuffer, placeBytes } from './bytes.js'
import { ClustorError } from './errors.js'
import type { LogIndex } from './ids.js'

/** A proposal or a query request. A string stands for its UTF-8 bytes. */
export type Payload = Uint8Array | ArrayBuffer | string

const tagOf = (value: unknown): string => Object.prototype.toString.call(value).slice(8, -1)

/** Also true for a Uint8Array of another realm, such as a test runner's sandbox. */
export const isBytes = (value: unknown): value is Uint8Array =>
  value instanceof Uint8Array || (ArrayBuffer.isView(value) && tagOf(value) === 'Uint8Array')

/** The bytes of a payload, which may share its memory.
 *  @param name of the argument, for the error. @throws ERR_INVALID_ARGUMENT for any other type. */
export function payloadBytes(payload: unknown, name: string): Uint8Array {
  if (payload instanceof Uint8Array) return payload
  if (typeof payload === 'string') return Buffer.from(payload)
  if (isBytes(payload)) return Buffer.from(payload.buffer, payload.byteOffset, payload.length)
  if (tagOf(payload) === 'ArrayBuffer') return Buffer.from(payload as ArrayBuffer)
  throw invalidArgument(name, payload, 'a Uint8Array, an ArrayBuffer or a string')
}

/** A copy in a Buffer if the original is one, otherwise in a plain Uint8Array. */
export function copyBytes(bytes: Uint8Array): Uint8Array {
  if (!isBuffer(bytes)) return new Uint8Array(bytes)
  const copy = allocateBytes(bytes.length)
  placeBytes(copy, 0, bytes)
  return copy
}

/** Whether a value can be a log index, a sequence number or an epoch. */
export const isPosition = (value: unknown): value is number =>
  Number.isSafeInteger(value) && (value as number) >= 0

/** @param name of the argument, for the error. @throws ERR_INVALID_ARGUMENT unless `isPosition`. */
export function checkedPosition(value: unknown, name: string): LogIndex {
  if (isPosition(value)) return value as LogIndex
  throw invalidArgument(name, value, 'an integer from 0 to 2^53 - 1')
}

/** @param expected what to pass instead, such as "a string". */
export const invalidArgument = (name: string, value: unknown, expected: string): ClustorError =>
  new ClustorError('ERR_INVALID_ARGUMENT', `${name} is ${describeValue(value)}; pass ${expected}`, {
    fields: { argument: name },
  })

/** Names a value in an error message. Strings and objects may hold the user's data, so only their type is given. */
export function describeValue(value: unknown): string {
  if (value === null || value === undefined) return String(value)
  if (typeof value === 'number') return `the number ${value}`
  const type = typeof value === 'object' ? tagOf(value).replace(/^Object$/, 'object') : typeof value
  return `${/^[aeio]/i.test(type) ? 'an' : 'a'} ${type}`
}
