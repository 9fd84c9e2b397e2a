/** A value as a flat list of tokens, in depth-first order: docs/reference/machine-format.md.
 *
 *  MessagePack alone would change values silently: it has no -0, no Set and no shared references, and its decoders rename the key
 *  `__proto__`. A flat list also needs no recursion, and can be cut anywhere, which lets a snapshot yield to the event loop. */
import { allocateBytes, isBuffer, viewOf } from '../../base/bytes.js'
import { decodePlain, encodePlain, encodePlainToCopy } from '../../transport/wire/control-codec.js'
import { packShortList, unpackShortList } from './short-lists.js'

/** A scalar that stands for itself, a piece of bytes, or a marker: `[tag]` or `[tag, argument]`. */
export type Token =
  | null
  | boolean
  | number
  | string
  | Uint8Array
  | readonly [tag: number, argument?: number | string | Uint8Array]

/** The first element of a marker. */
export const tags = {
  undefined: 0,
  negativeZero: 1,
  /** Argument: hexadecimal text, with a sign if negative. */
  bigint: 2,
  /** A string with an unpaired surrogate, which UTF-8 cannot hold. Argument: its UTF-16LE bytes. */
  utf16: 3,
  /** Argument: milliseconds since 1970. */
  date: 4,
  /** An object that came before. Argument: its position among all objects, from 0. */
  reference: 5,
  /** A missing element of an array. */
  hole: 6,
  /** The argument of this and the following tags is the number of items that follow; keys and values count separately. */
  array: 7,
  object: 8,
  objectWithoutPrototype: 9,
  map: 10,
  set: 11,
  /** The argument of this and the following tags is a byte count; pieces of bytes follow until it is reached. */
  buffer: 12,
  uint8Array: 13,
  arrayBuffer: 14,
} as const

export const isReference = (token: Token): boolean =>
  Array.isArray(token) && token[0] === tags.reference

/** @param start bytes to leave free at the beginning, for a header. */
export function packTokens(tokens: readonly Token[], start = 0): Buffer {
  const short = packShortList(tokens, start)
  if (short !== null) return short
  if (start === 0) return encodePlain(tokens)
  return Buffer.concat([allocateBytes(start), encodePlainToCopy(tokens)])
}

/** @throws ERR_PROTOCOL or a TypeError when `bytes[start, end)` are not a list in plain MessagePack. */
export function unpackTokens(bytes: Uint8Array, start = 0, end = bytes.length): readonly Token[] {
  const buffer = isBuffer(bytes) ? bytes : viewOf(bytes, 0, bytes.length)
  const tokens =
    unpackShortList(buffer, start, end) ?? decodePlain(buffer.subarray(start, end), Infinity)
  if (Array.isArray(tokens)) return tokens as Token[]
  throw new TypeError('expected a list of tokens')
}
