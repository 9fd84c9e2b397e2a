/** MessagePack for short lists of nulls, unsigned integers and strings, which most commands and replies are. Setting msgpackr up for a
 *  buffer costs several times as much as reading such a list. The bytes are the same as msgpackr's. */
import { allocateBytes } from '../base/bytes.js'

const lengthMax = 15
const stringBytesMax = 0xffff
/** Up to this length a loop is faster than a call into Node.js. */
const loopBytesMax = 16

/** @param start bytes to leave free at the beginning. @returns null for any other list. */
export function packShortList(list: readonly unknown[], start: number): Buffer | null {
  if (list.length > lengthMax) return null
  let end = start + 1
  for (const item of list) {
    const bytes = sizeOf(item)
    if (bytes === 0) return null
    end += bytes
  }
  const target = allocateBytes(end)
  target[start] = 0x90 | list.length
  let at = start + 1
  for (const item of list) {
    if (typeof item === 'string') at = writeString(target, at, item)
    else if (typeof item === 'number') at = writeInteger(target, at, item)
    else target[at++] = 0xc0
  }
  return target
}

/** Reads `source[start, sourceEnd)`. @returns null for any other bytes. */
export function unpackShortList(
  source: Buffer,
  start: number,
  sourceEnd = source.length,
): (null | number | string)[] | null {
  const count = (source[start] ?? 0) - 0x90
  if (count < 0 || count > lengthMax) return null
  const list: (null | number | string)[] = []
  let at = start + 1
  while (list.length < count) {
    const head = source[at++] ?? 0xc1
    if (head < 0x80 || head === 0xc0) {
      list.push(head < 0x80 ? head : null)
      continue
    }
    const width = widths[head] ?? -1
    if (width < 0 || at + width > sourceEnd) return null
    let value = width === 0 ? head & 0x1f : 0
    for (const end = at + width; at < end; at++) value = value * 256 + (source[at] ?? 0)
    if (head >= 0xcc && head <= 0xce) list.push(value)
    else if (at + value > sourceEnd) return null
    else list.push(readString(source, at, (at += value)))
  }
  return at === sourceEnd ? list : null
}

/** By first byte, the width of the integer or the string length that follows; -1 for other types. */
const widths = new Int8Array(256).fill(-1).fill(0, 0xa0, 0xc0)
widths.set([1, 2, 4], 0xcc)
widths.set([1, 2], 0xd9)

/** 0 for an item that does not belong in a short list. Only ASCII strings do. */
function sizeOf(item: unknown): number {
  if (item === null) return 1
  if (typeof item === 'number') return item >>> 0 === item ? integerBytes(item) : 0
  if (typeof item !== 'string' || item.length > stringBytesMax || !isAscii(item)) return 0
  return item.length + (item.length < 0x20 ? 1 : item.length < 0x100 ? 2 : 3)
}

const integerBytes = (value: number): number =>
  value < 0x80 ? 1 : value < 0x100 ? 2 : value < 0x10000 ? 3 : 5

function isAscii(text: string): boolean {
  if (text.length > loopBytesMax) return Buffer.byteLength(text) === text.length
  for (let at = 0; at < text.length; at++) if (text.charCodeAt(at) >= 0x80) return false
  return true
}

function writeInteger(target: Buffer, at: number, value: number): number {
  const width = integerBytes(value) - 1
  target[at] = width === 0 ? value : 0xcc + (width >> 1)
  for (let byte = 0; byte < width; byte++) target[at + width - byte] = value >>> (8 * byte)
  return at + 1 + width
}

function writeString(target: Buffer, offset: number, text: string): number {
  const { length } = text
  let at = offset
  target[at++] = length < 0x20 ? 0xa0 | length : length < 0x100 ? 0xd9 : 0xda
  if (length >= 0x100) target[at++] = length >> 8
  if (length >= 0x20) target[at++] = length
  if (length > loopBytesMax) target.write(text, at, 'latin1')
  else for (let index = 0; index < length; index++) target[at + index] = text.charCodeAt(index)
  return at + length
}

function readString(source: Buffer, start: number, end: number): string {
  let text = ''
  for (let at = start; at < end; at++) {
    const byte = source[at] ?? 0
    // Concatenating beyond 12 characters would build a rope.
    if (byte >= 0x80 || end - start > 12) return source.toString('utf8', start, end)
    text += String.fromCharCode(byte)
  }
  return text
}
