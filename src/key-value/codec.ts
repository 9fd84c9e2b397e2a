/** The bytes of the built-in key-value machine: commands, results, queries and answers, each one msgpack array whose first
 *  element says which. docs/reference/entry-format.md, "Key-value machine". Decoders check everything: these bytes come from clients. */
import { Packr } from 'msgpackr'

import { allocateBytes, viewOf } from '../base/bytes.js'
import { ClustorError } from '../base/errors.js'
import { checkedPosition, invalidArgument, isBytes } from '../base/values.js'
import { lend, lentBytesMin } from '../os/lent-bytes.js'
import { readPlain } from './plain-reader.js'
import {
  binaryBytes,
  fixedArray,
  positionBytes,
  textBytes,
  utf8Bytes,
  writeBinary,
  writePosition,
  writeText,
} from './plain-writer.js'

/** Longest key, UTF-8 bytes. Part of the replicated rules: every replica must decide alike. */
export const keyBytesMax = 1024
/** Longest value, bytes. Part of the replicated rules. */
export const valueBytesMax = 1024 * 1024
/** Most rows of one scan answer; a longer scan continues after the last key it got. */
export const scanRowsMax = 2_000
/** A scan answer ends early at this many key and value bytes, so that it fits a wire frame. */
export const scanBytesMax = 2 * 1024 * 1024

/** Changes. A version is the log index of the last write of a key; 0 means that there is no such key. */
export type KeyValueCommand =
  | { readonly kind: 'put'; readonly key: string; readonly value: Uint8Array }
  | { readonly kind: 'delete'; readonly key: string }
  | {
      readonly kind: 'compare-and-set'
      readonly key: string
      /** The version the key must have; 0: it must not exist. */
      readonly expectedVersion: number
      /** The value to set, or null to delete. */
      readonly value: Uint8Array | null
    }

/** What a command did. */
export interface KeyValueResult {
  /** `done`: it took effect. `version-differs`: compare-and-set found another version and changed nothing.
   *  `refused`: the bytes are no valid command (malformed or over a limit) and nothing changed. */
  readonly outcome: 'done' | 'version-differs' | 'refused'
  /** The key's version before the command; 0: it did not exist. */
  readonly previousVersion: number
  /** The key's version after the command; 0: it does not exist. */
  readonly version: number
}

/** A range of keys in ascending order (UTF-16 code units, as JavaScript compares strings): `prefix`, or from
 *  (inclusive, default the first) to (exclusive, default none). */
export interface KeyRange {
  /** Only keys that start with this; `from` and `to` narrow the range further. */
  readonly prefix?: string
  /** The inclusive lower bound. Default: the first key. */
  readonly from?: string
  /** The exclusive upper bound. Default: none. */
  readonly to?: string
}

export type KeyValueQuery =
  | { readonly kind: 'get'; readonly key: string }
  | { readonly kind: 'scan'; readonly range: KeyRange; readonly limit: number }
  | { readonly kind: 'count'; readonly range: KeyRange }

export interface KeyValueRow {
  /** At most 1,024 bytes in UTF-8. */
  readonly key: string
  /** At most 1 MiB; always bytes, even if it was written as a string. */
  readonly value: Uint8Array
  /** The log index of the last write to the key. */
  readonly version: number
}

export type KeyValueAnswer =
  | { readonly kind: 'get'; readonly row: KeyValueRow | null }
  /** `more`: the limit cut the scan off; continue from the last key followed by U+0000. */
  | { readonly kind: 'scan'; readonly rows: readonly KeyValueRow[]; readonly more: boolean }
  | { readonly kind: 'count'; readonly count: number }
  | { readonly kind: 'refused'; readonly reason: string }

const tags = {
  put: 1,
  delete: 2,
  'compare-and-set': 3,
  get: 1,
  scan: 2,
  count: 3,
  refused: 0,
} as const
const outcomes = ['done', 'version-differs', 'refused'] as const
const packr = new Packr({ useRecords: false, moreTypes: false, variableMapSize: true })

/** The MessagePack of an array that `unpackArray` reads back. */
export const packArray = (fields: readonly unknown[]): Uint8Array => packr.pack(fields)

/** @throws ERR_TOO_LARGE for a key over keyBytesMax or a value over valueBytesMax. */
export function encodeCommand(command: KeyValueCommand): Uint8Array {
  assertKey(command.key)
  switch (command.kind) {
    case 'put':
      assertValue(command.value)
      return encodeKeyed(tags.put, command.key, command.value)
    case 'delete':
      return encodeKeyed(tags.delete, command.key, null)
    case 'compare-and-set':
      if (command.value !== null) assertValue(command.value)
      return packr.pack([
        tags['compare-and-set'],
        command.key,
        checkedPosition(command.expectedVersion, 'expectedVersion'),
        command.value,
      ])
  }
}

/** `encodeCommand` of a put, in lent memory if it is large. */
export function lendPut(key: string, value: Uint8Array): Uint8Array {
  assertKey(key)
  assertValue(value)
  return encodeKeyed(tags.put, key, value, value.length < lentBytesMin ? allocateBytes : lend)
}

/** Whether `bytes[start, end)` is a valid put in its usual form, with an ASCII key of at most 255 bytes. It allocates nothing. False
 *  says nothing about its validity. */
export function isPlainPut(bytes: Uint8Array, start = 0, end = bytes.length): boolean {
  const keyHead = bytes[start + 2] ?? 0
  const isShortKey = keyHead >= 0xa0 && keyHead <= 0xbf
  if (bytes[start] !== fixedArray + 3 || bytes[start + 1] !== tags.put) return false
  if (!isShortKey && keyHead !== 0xd9) return false
  let offset = start + (isShortKey ? 3 : 4)
  const keyEnd = offset + (isShortKey ? keyHead - 0xa0 : (bytes[start + 3] ?? 0))
  for (; offset < keyEnd; offset++) if ((bytes[offset] ?? 0x80) >= 0x80) return false
  const first = bytes[keyEnd + 1] ?? 0
  if (bytes[keyEnd] === 0xc4) return keyEnd + 2 + first === end
  return bytes[keyEnd] === 0xc5 && keyEnd + 3 + first * 0x100 + (bytes[keyEnd + 2] ?? 0) === end
}

/** @returns null when the bytes are no valid command: a machine must answer that, not throw. */
export function decodeCommand(bytes: Uint8Array): KeyValueCommand | null {
  const [tag, key, third, fourth] = unpackArray(bytes)
  if (!isKey(key)) return null
  switch (tag) {
    case tags.put:
      return isValue(third) ? { kind: 'put', key, value: third } : null
    case tags.delete:
      return { kind: 'delete', key }
    case tags['compare-and-set']:
      if (!isPosition(third) || !(fourth === null || isValue(fourth))) return null
      return { kind: 'compare-and-set', key, expectedVersion: third, value: fourth }
    default:
      return null
  }
}

export function encodeResult({ outcome, previousVersion, version }: KeyValueResult): Uint8Array {
  const bytes = allocateBytes(2 + positionBytes(previousVersion) + positionBytes(version))
  bytes[0] = fixedArray + 3
  bytes[1] = outcomes.indexOf(outcome)
  writePosition(bytes, writePosition(bytes, 2, previousVersion), version)
  return bytes
}

/** @throws ERR_PROTOCOL when the bytes are no result. */
export function decodeResult(bytes: Uint8Array): KeyValueResult {
  const [tag, previousVersion, version] = unpackArray(bytes)
  const outcome = typeof tag === 'number' ? outcomes[tag] : undefined
  if (outcome === undefined || !isPosition(previousVersion) || !isPosition(version)) {
    throw new ClustorError('ERR_PROTOCOL', 'invalid key-value result')
  }
  return { outcome, previousVersion, version }
}

/** `decodeResult` of `bytes[start, end)`. The usual result is read in place. */
export function decodeResultAt(bytes: Buffer, start: number, end: number): KeyValueResult {
  const middle = start + 2 + integerBytes(bytes[start + 2])
  const isDone = bytes[start] === fixedArray + 3 && bytes[start + 1] === 0
  if (!isDone || middle + integerBytes(bytes[middle]) !== end) {
    return decodeResult(viewOf(bytes, start, end))
  }
  const previousVersion = readInteger(bytes, start + 2, middle)
  return { outcome: 'done', previousVersion, version: readInteger(bytes, middle, end) }
}

/** The length of an integer below 2^32, by its first byte. Any other value is longer than a frame. */
const integerBytes = (head = 0xc1): number =>
  head < 0x80 ? 1 : head >= 0xcc && head <= 0xce ? 1 + (1 << (head - 0xcc)) : 1 << 28

function readInteger(bytes: Buffer, start: number, end: number): number {
  let value = 0
  for (let at = end - start > 1 ? start + 1 : start; at < end; at++) {
    value = value * 0x100 + (bytes[at] ?? 0)
  }
  return value
}

/** @throws ERR_TOO_LARGE for a key over keyBytesMax. */
export function encodeQuery(query: KeyValueQuery): Uint8Array {
  switch (query.kind) {
    case 'get':
      assertKey(query.key)
      return encodeKeyed(tags.get, query.key, null)
    case 'scan':
      return packr.pack([tags.scan, ...rangeFields(query.range), query.limit])
    case 'count':
      return packr.pack([tags.count, ...rangeFields(query.range)])
  }
}

/** @returns null when the bytes are no valid query. */
export function decodeQuery(bytes: Uint8Array): KeyValueQuery | null {
  const [tag, second, third, fourth, fifth] = unpackArray(bytes)
  if (tag === tags.get) return isKey(second) ? { kind: 'get', key: second } : null
  const range = decodeRange(second, third, fourth)
  if (range === null) return null
  if (tag === tags.count) return { kind: 'count', range }
  return tag === tags.scan && isPosition(fifth) ? { kind: 'scan', range, limit: fifth } : null
}

export function encodeAnswer(answer: KeyValueAnswer): Uint8Array {
  switch (answer.kind) {
    case 'get':
      return answer.row === null ? packr.pack([tags.get, null]) : encodeFound(answer.row)
    case 'scan':
      return packr.pack([tags.scan, answer.rows.map(rowFields), answer.more])
    case 'count':
      return packr.pack([tags.count, answer.count])
    case 'refused':
      return packr.pack([tags.refused, answer.reason])
  }
}

function encodeFound({ key, value, version }: KeyValueRow): Uint8Array {
  const keyBytes = utf8Bytes(key)
  const rowBytes = textBytes(keyBytes) + binaryBytes(value.length) + positionBytes(version)
  const bytes = allocateBytes(3 + rowBytes)
  bytes[0] = fixedArray + 2
  bytes[1] = tags.get
  bytes[2] = fixedArray + 3
  writePosition(bytes, writeBinary(bytes, writeText(bytes, 3, key, keyBytes), value), version)
  return bytes
}

/** @throws ERR_PROTOCOL when the bytes are no answer. */
export function decodeAnswer(bytes: Uint8Array): KeyValueAnswer {
  const [tag, second, third] = unpackArray(bytes)
  if (tag === tags.refused && typeof second === 'string') return { kind: 'refused', reason: second }
  if (tag === tags.count && isPosition(second)) return { kind: 'count', count: second }
  if (tag === tags.get) return { kind: 'get', row: second === null ? null : decodeRow(second) }
  if (tag === tags.scan && Array.isArray(second)) {
    return { kind: 'scan', rows: second.map(decodeRow), more: third === true }
  }
  throw notAnAnswer()
}

/** `[tag, key, value]`, or `[tag, key]` without a value. */
function encodeKeyed(
  tag: number,
  key: string,
  value: Uint8Array | null,
  allocate = allocateBytes,
): Uint8Array {
  const keyBytes = utf8Bytes(key)
  const valueBytes = value === null ? 0 : binaryBytes(value.length)
  const bytes = allocate(2 + textBytes(keyBytes) + valueBytes)
  bytes[0] = fixedArray + (value === null ? 2 : 3)
  bytes[1] = tag
  const offset = writeText(bytes, 2, key, keyBytes)
  if (value !== null) writeBinary(bytes, offset, value)
  return bytes
}

export function rowFields(row: KeyValueRow): readonly unknown[] {
  return [row.key, row.value, row.version]
}

export function decodeRow(fields: unknown): KeyValueRow {
  if (!Array.isArray(fields)) throw notAnAnswer()
  const [key, value, version] = fields as unknown[]
  if (!isKey(key) || !isValue(value) || !isPosition(version)) throw notAnAnswer()
  return { key, value, version }
}

const notAnAnswer = () => new ClustorError('ERR_PROTOCOL', 'invalid key-value response')

export function rangeFields(range: KeyRange): readonly unknown[] {
  if (typeof range !== 'object') throw invalidArgument('range', range, '{ prefix } or { from, to }')
  return [range.prefix ?? null, range.from ?? null, range.to ?? null]
}

export function decodeRange(prefix: unknown, from: unknown, to: unknown): KeyRange | null {
  const range: { prefix?: string; from?: string; to?: string } = {}
  if (typeof prefix === 'string') range.prefix = prefix
  else if (prefix !== null) return null
  if (typeof from === 'string') range.from = from
  else if (from !== null) return null
  if (typeof to === 'string') range.to = to
  else if (to !== null) return null
  return range
}

export function unpackArray(bytes: Uint8Array): readonly unknown[] {
  const value = readPlain(bytes)
  return Array.isArray(value) ? value : []
}

const isPosition = (value: unknown): value is number =>
  typeof value === 'number' && Number.isSafeInteger(value) && value >= 0

// A string of n UTF-16 units has between n and 3n UTF-8 bytes: most keys are decided without encoding them.
export const isKey = (value: unknown): value is string =>
  typeof value === 'string' &&
  (value.length * 3 <= keyBytesMax || Buffer.byteLength(value) <= keyBytesMax)

const isWellFormed = (text: string): boolean =>
  utf8Bytes(text) === text.length || !/\p{Surrogate}/u.test(text)

export const isValue = (value: unknown): value is Uint8Array =>
  value instanceof Uint8Array && value.length <= valueBytesMax

export function assertKey(key: string): void {
  if (typeof key !== 'string') throw invalidArgument('key', key, 'a string')
  if (!isWellFormed(key)) {
    const message = 'a key holds half of a surrogate pair, which UTF-8 cannot carry'
    throw new ClustorError('ERR_INVALID_ARGUMENT', message)
  }
  const valid: boolean = isKey(key)
  if (valid) return
  throw new ClustorError('ERR_TOO_LARGE', `a key has at most ${keyBytesMax} UTF-8 bytes`, {
    fields: { limitBytes: keyBytesMax, keyBytes: Buffer.byteLength(key) },
  })
}

export function assertValue(value: Uint8Array): void {
  if (!isBytes(value)) throw invalidArgument('value', value, 'a Uint8Array')
  if (value.length <= valueBytesMax) return
  throw new ClustorError(
    'ERR_TOO_LARGE',
    `the value has ${value.length} bytes, at most ${valueBytesMax} are allowed`,
    { fields: { limitBytes: valueBytesMax, valueBytes: value.length } },
  )
}
