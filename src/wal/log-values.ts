/** The named values of a log, as its metadata record stores them (docs/reference/wal-format.md, "Metadata"). */
import { types } from 'node:util'
import { ClustorError } from '../base/errors.js'
import { invalidArgument } from '../base/values.js'
import { checkedPayload, namedValues, type GivenValues } from './log-arguments.js'

/** Must equal kMetadataValuesBytesMax of native/wal/format/metadata.h. */
const valuesBytesMax = 16 * 1024
const nameBytesMax = 255
/** The length of the name in one byte, and that of the value in two. */
const headBytes = 3

/** @returns copies of the values. */
export function decodeValues(encoded: Uint8Array): Map<string, Uint8Array> {
  const bytes = Buffer.from(encoded)
  const values = new Map<string, Uint8Array>()
  for (let at = 0; at < bytes.length;) {
    const nameEnd = at + headBytes + bytes.readUInt8(at)
    const valueEnd = nameEnd + bytes.readUInt16LE(at + 1)
    values.set(bytes.toString('utf8', at + headBytes, nameEnd), bytes.subarray(nameEnd, valueEnd))
    at = valueEnd
  }
  return values
}

/** An empty change counts as none, so that it adds no metadata to a log. An invalid one is left for `changedValues` to refuse. */
export function changesValues(changes: GivenValues | undefined): boolean {
  if (changes === undefined) return false
  return !namedValues.includes(changes) || entriesOf(changes).length > 0
}

/** @returns the encoded values after the changes.
 *  @throws ERR_INVALID_ARGUMENT; ERR_TOO_LARGE. */
export function changedValues(encoded: Uint8Array, changes: GivenValues): Uint8Array {
  if (!namedValues.includes(changes)) {
    throw invalidArgument('values', changes, `${namedValues.name} of Uint8Array or null, by name`)
  }
  const values = decodeValues(encoded)
  for (const [name, value] of entriesOf(changes)) {
    checkName(name)
    if (value === null) values.delete(name)
    else values.set(name, checkedValue(name, value))
  }
  return encodeValues(values)
}

function encodeValues(values: ReadonlyMap<string, Uint8Array>): Uint8Array {
  let bytes = 0
  for (const [name, value] of values) bytes += headBytes + Buffer.byteLength(name) + value.length
  if (bytes > valuesBytesMax) {
    throw new ClustorError(
      'ERR_TOO_LARGE',
      `the log's values would take ${bytes} bytes, and ${valuesBytesMax} are allowed; nothing was stored. Keep larger data in entries`,
      { fields: { bytes, bytesMax: valuesBytesMax } },
    )
  }
  const encoded = Buffer.alloc(bytes)
  let at = 0
  for (const [name, value] of values) {
    at = encoded.writeUInt8(Buffer.byteLength(name), at)
    at = encoded.writeUInt16LE(value.length, at)
    at += encoded.write(name, at)
    encoded.set(value, at)
    at += value.length
  }
  return encoded
}

const entriesOf = (changes: GivenValues): (readonly [unknown, unknown])[] =>
  types.isMap(changes) ? [...changes] : Object.entries(changes)

function checkName(name: unknown): asserts name is string {
  const bytes = Buffer.from(typeof name === 'string' ? name : '')
  // A lone surrogate would come back as another character.
  if (bytes.length > 0 && bytes.length <= nameBytesMax && bytes.toString() === name) return
  throw invalidArgument('the name of a value', name, `1 to ${nameBytesMax} bytes of UTF-8`)
}

function checkedValue(name: string, value: unknown): Uint8Array {
  if (value instanceof Uint8Array) return checkedPayload(value)
  throw invalidArgument(`the value ${name}`, value, 'a Uint8Array, or null to remove it')
}
