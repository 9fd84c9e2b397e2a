/** Writes the MessagePack of the most frequent key-value messages: the same bytes as msgpackr, in a fraction of its time, because
 *  the shape and the size are known beforehand. Each function takes an offset and returns the one after what it wrote. */

/** Strings up to this length are first tried as ASCII, without a call into the runtime. */
const shortTextLengthMax = 32

export const fixedArray = 0x90

/** An integer from 0 to 2^53 - 1. */
export function writePosition(bytes: Buffer, offset: number, value: number): number {
  if (value < 0x80) return writeHead(bytes, offset, value, 0, 0)
  if (value < 0x100) return writeHead(bytes, offset, 0xcc, value, 1)
  if (value < 0x1_0000) return writeHead(bytes, offset, 0xcd, value, 2)
  if (value < 2 ** 32) return writeHead(bytes, offset, 0xce, value, 4)
  bytes[offset] = 0xcb
  return bytes.writeDoubleBE(value, offset + 1)
}

export function positionBytes(value: number): number {
  if (value < 0x100) return value < 0x80 ? 1 : 2
  if (value < 2 ** 32) return value < 0x1_0000 ? 3 : 5
  return 9
}

/** The length of a string in UTF-8. */
export function utf8Bytes(text: string): number {
  if (text.length > shortTextLengthMax) return Buffer.byteLength(text)
  for (let at = 0; at < text.length; at++) {
    if (text.charCodeAt(at) >= 0x80) return Buffer.byteLength(text)
  }
  return text.length
}

/** The bytes of an encoded string of at most 65,535 UTF-8 bytes. */
export const textBytes = (byteCount: number): number =>
  byteCount + (byteCount < 0x20 ? 1 : byteCount < 0x100 ? 2 : 3)

/** @param byteCount `utf8Bytes(text)`, at most 65,535. */
export function writeText(bytes: Buffer, offset: number, text: string, byteCount: number): number {
  const start =
    byteCount < 0x20
      ? writeHead(bytes, offset, 0xa0 | byteCount, 0, 0)
      : writeLength(bytes, offset, 0xd9, byteCount)
  if (byteCount !== text.length || byteCount > shortTextLengthMax) bytes.write(text, start)
  else for (let at = 0; at < byteCount; at++) bytes[start + at] = text.charCodeAt(at)
  return start + byteCount
}

/** The bytes of an encoded byte string. */
export const binaryBytes = (byteCount: number): number =>
  byteCount + (byteCount < 0x100 ? 2 : byteCount < 0x1_0000 ? 3 : 5)

export function writeBinary(bytes: Buffer, offset: number, value: Uint8Array): number {
  const start = writeLength(bytes, offset, 0xc4, value.length)
  bytes.set(value, start)
  return start + value.length
}

/** @param type that of a length of one byte; those of two and four bytes follow it. */
function writeLength(bytes: Buffer, offset: number, type: number, length: number): number {
  if (length < 0x100) return writeHead(bytes, offset, type, length, 1)
  if (length < 0x1_0000) return writeHead(bytes, offset, type + 1, length, 2)
  return writeHead(bytes, offset, type + 2, length, 4)
}

/** A type byte and a big-endian integer of `width` bytes. */
function writeHead(
  bytes: Buffer,
  offset: number,
  type: number,
  value: number,
  width: number,
): number {
  bytes[offset] = type
  for (let at = 1; at <= width; at++) bytes[offset + at] = value >>> (8 * (width - at))
  return offset + 1 + width
}
