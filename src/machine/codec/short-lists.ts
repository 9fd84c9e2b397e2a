/** MessagePack for short lists of simple tokens, which most commands and replies are. Setting msgpackr up for a buffer costs several
 *  times as much as reading such a list. The bytes are the same as msgpackr's. */
import { allocateBytes, viewOf } from '../../base/bytes.js'

type Item = null | boolean | number | string | Buffer | [tag: number, argument: number | string]

const lengthMax = 255
const stringBytesMax = 0xffff
/** Up to this length a loop is faster than a call into Node.js. */
const loopBytesMax = 16

/** @param start bytes to leave free at the beginning. @returns null for any other list. */
export function packShortList(list: readonly unknown[], start: number): Buffer | null {
  const { length } = list
  if (length > lengthMax) return null
  let at = start + (length < 16 ? 1 : 3)
  let end = at
  // Lists have several element kinds, so V8 would allocate for each step of an iterator.
  for (let index = 0; index < length; index++) {
    const bytes = sizeOf(list[index])
    if (bytes === 0) return null
    end += bytes
  }
  const target = allocateBytes(end)
  if (length < 16) target[start] = 0x90 | length
  else writeThree(target, start, 0xdc, 0, length)
  for (let index = 0; index < length; index++) {
    const item = list[index] as Item
    if (typeof item === 'string') at = writeString(target, at, item)
    else if (typeof item === 'number') at = writeNumber(target, at, item)
    else if (typeof item === 'boolean') target[at++] = item ? 0xc3 : 0xc2
    else if (item === null) target[at++] = 0xc0
    else if (Array.isArray(item)) at = writeMarker(target, at, item[0], item[1])
    else at = writeBinary(target, at, item)
  }
  return target
}

/** Reads `source[start, sourceEnd)`. Bytes in the list are views of it. @returns null for any other bytes. */
export function unpackShortList(
  source: Buffer,
  start: number,
  sourceEnd = source.length,
): Item[] | null {
  const first = source[start] ?? 0
  const isFixed = first >> 4 === 9
  if (!isFixed && (first !== 0xdc || source[start + 1] !== 0)) return null
  const count = isFixed ? first & 0x0f : (source[start + 2] ?? 0)
  const list: Item[] = []
  let at = start + (isFixed ? 1 : 3)
  while (list.length < count) {
    const head = source[at++] ?? 0xc1
    const width = widths[head] ?? -1
    if (width < 0 || at + width > sourceEnd) return null
    let value = width === 0 ? head & 0x1f : 0
    for (const end = at + width; at < end; at++) value = value * 256 + (source[at] ?? 0)
    if (head === 0x92 && (value & 0x80e0) === 0x00a0) {
      // A marker with a short string, such as a BigInt.
      const end = at + (value & 0x1f)
      if (end > sourceEnd) return null
      list.push([value >> 8, readString(source, at, end)])
      at = end
    } else if (hasContents[head] === 0) {
      const item = head === 0xcb ? source.readDoubleBE(at - width) : itemOf(head, value, width)
      if (item === undefined) return null
      list.push(item)
    } else if (at + value > sourceEnd) return null
    else list.push((head === 0xc4 ? viewOf : readString)(source, at, (at += value)))
  }
  return at === sourceEnd ? list : null
}

/** By first byte, the width of the number or the length that follows; -1 for other types. */
const widths = new Int8Array(256).fill(-1, 0x80, 0xa0).fill(-1, 0xc5, 0xe0)
widths.set([2], 0x92)
widths.set([0, -1, 0, 0, 1], 0xc0)
widths.set([8, 1, 2, 4, -1, 1, 2, 4], 0xcb)
widths.set([1, 2], 0xd9)

/** 1 for the first byte of a string or of bytes. */
const hasContents = new Uint8Array(256).fill(1, 0xa0, 0xc0).fill(1, 0xc4, 0xc5).fill(1, 0xd9, 0xdb)

/** @param value the `width` bytes after the first, unsigned. @returns undefined for a marker with large numbers. */
function itemOf(head: number, value: number, width: number): Item | undefined {
  if (head < 0x80) return head
  if (head >= 0xe0) return head - 256
  if (head >= 0xd0)
    return width === 4 ? value | 0 : value - 2 * (value & (width === 1 ? 0x80 : 0x8000))
  if (head >= 0xcc) return value
  if (head === 0x92) return (value & 0x8080) === 0 ? [value >> 8, value & 0xff] : undefined
  return head === 0xc0 ? null : head === 0xc3
}

/** 0 for an item that does not belong in a short list. Of strings, only ASCII ones do. */
function sizeOf(item: unknown): number {
  if (typeof item === 'number') return numberBytes(item)
  if (typeof item === 'string') {
    if (item.length > stringBytesMax || !isAscii(item)) return 0
    return item.length + (item.length < 0x20 ? 1 : item.length < 0x100 ? 2 : 3)
  }
  if (typeof item === 'boolean' || item === null) return 1
  if (Array.isArray(item)) return item.length === 2 ? markerBytes(item[0], item[1]) : 0
  return item instanceof Buffer && item.length < 0x100 ? 2 + item.length : 0
}

function markerBytes(tag: unknown, argument: unknown): number {
  if (!isSmallCount(tag)) return 0
  if (typeof argument !== 'string') return isSmallCount(argument) ? 3 : 0
  return argument.length < 0x20 && isAscii(argument) ? 3 + argument.length : 0
}

const isSmallCount = (value: unknown): boolean =>
  typeof value === 'number' && value >= 0 && numberBytes(value) === 1

function numberBytes(value: number): number {
  if (value >>> 0 === value) return value < 0x80 ? 1 : value < 0x100 ? 2 : value < 0x10000 ? 3 : 5
  if (value >> 0 !== value) return 9
  return value < -0x8000 ? 5 : value < -0x80 ? 3 : value < -0x20 ? 2 : 1
}

function isAscii(text: string): boolean {
  if (text.length > loopBytesMax) return Buffer.byteLength(text) === text.length
  for (let at = 0; at < text.length; at++) if (text.charCodeAt(at) >= 0x80) return false
  return true
}

function writeThree(
  target: Buffer,
  at: number,
  head: number,
  second: number,
  third: number,
): number {
  target[at] = head
  target[at + 1] = second
  target[at + 2] = third
  return at + 3
}

function writeMarker(target: Buffer, at: number, tag: number, argument: number | string): number {
  if (typeof argument === 'number') return writeThree(target, at, 0x92, tag, argument)
  target[at] = 0x92
  target[at + 1] = tag
  return writeString(target, at + 2, argument)
}

function writeBinary(target: Buffer, at: number, bytes: Buffer): number {
  target[at] = 0xc4
  target[at + 1] = bytes.length
  target.set(bytes, at + 2)
  return at + 2 + bytes.length
}

function writeNumber(target: Buffer, at: number, value: number): number {
  const width = numberBytes(value) - 1
  if (width === 8) {
    target[at] = 0xcb
    return target.writeDoubleBE(value, at + 1)
  }
  const family = value < 0 ? 0xd0 : 0xcc
  target[at] = width === 0 ? value : family + (width >> 1)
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

/** Short strings by their hash. Most are property names, which V8 would otherwise build and look up again for each command. */
const recentStrings = new Array<string>(512).fill('')

function readString(source: Buffer, start: number, end: number): string {
  // Concatenating beyond 12 characters would build a rope.
  if (end - start > 12) return source.toString('utf8', start, end)
  let slot = 0
  for (let at = start; at < end; at++) {
    const byte = source[at] ?? 0
    if (byte >= 0x80) return source.toString('utf8', start, end)
    slot = (31 * slot + byte) & (recentStrings.length - 1)
  }
  const recent = recentStrings[slot] ?? ''
  if (recent.length === end - start && isAt(source, start, recent)) return recent
  let text = ''
  for (let at = start; at < end; at++) text += String.fromCharCode(source[at] ?? 0)
  recentStrings[slot] = text
  return text
}

function isAt(source: Buffer, start: number, text: string): boolean {
  for (let at = 0; at < text.length; at++)
    if (source[start + at] !== text.charCodeAt(at)) return false
  return true
}
