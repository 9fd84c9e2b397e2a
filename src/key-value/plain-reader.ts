/** Reads the MessagePack of the key-value machine: arrays of nil, booleans, integers from 0 to 2^53 - 1, strings and bytes.
 *
 *  A library's decoder decides by what the process is: how deep it follows nested arrays depends on the stack that is left, and whether a
 *  byte order mark or broken UTF-8 survives on whether its native part was installed. Replicas that decide differently lose writes.
 *  So everything here is decided by the bytes alone. */
import { isUtf8 } from 'node:buffer'

import { isBuffer, viewOf } from '../base/bytes.js'

/** An answer holds an array of rows, and each row is an array. */
const depthMax = 3

/** For each length, room for the characters of a short ASCII string: making one from these saves a call into the runtime. */
const shortTexts = Array.from({ length: 25 }, (_, length) => Array.from({ length }, () => 0))

/** The value that the bytes hold, no more and no less; undefined when they hold anything else. */
export function readPlain(bytes: Uint8Array): unknown {
  const reader = new PlainReader(bytes)
  try {
    const value = reader.value(1)
    return reader.isAtEnd ? value : undefined
  } catch (error) {
    if (error === malformed) return undefined
    throw error
  }
}

/** Thrown by the reader alone, and caught above. */
const malformed = new Error('malformed')

class PlainReader {
  readonly #bytes: Buffer
  #offset = 0

  constructor(bytes: Uint8Array) {
    this.#bytes = isBuffer(bytes) ? bytes : viewOf(bytes, 0, bytes.length)
  }

  get isAtEnd(): boolean {
    return this.#offset === this.#bytes.length
  }

  value(depth: number): unknown {
    const head = this.#bytes[this.#skip(1)] ?? 0
    if (head <= 0x7f) return head
    if (head >= 0x90 && head <= 0x9f) return this.#array(head & 0x0f, depth)
    if (head >= 0xa0 && head <= 0xbf) return this.#text(head & 0x1f)
    return this.#longValue(head, depth)
  }

  #longValue(head: number, depth: number): unknown {
    switch (head) {
      case 0xc0:
        return null
      case 0xc2:
        return false
      case 0xc3:
        return true
      case 0xc4:
      case 0xc5:
      case 0xc6:
        return this.#take(this.#uint(1 << (head - 0xc4)))
      case 0xcb:
        return asPosition(this.#bytes.readDoubleBE(this.#skip(8)))
      case 0xcc:
      case 0xcd:
      case 0xce:
        return this.#uint(1 << (head - 0xcc))
      case 0xcf:
        return asPosition(Number(this.#bytes.readBigUInt64BE(this.#skip(8))))
      case 0xd9:
      case 0xda:
      case 0xdb:
        return this.#text(this.#uint(1 << (head - 0xd9)))
      case 0xdc:
      case 0xdd:
        return this.#array(this.#uint(1 << (head - 0xdb)), depth)
      default:
        throw malformed
    }
  }

  #array(count: number, depth: number): unknown[] {
    // Every element takes a byte at least, so a count above what is left is a lie.
    if (depth > depthMax || count > this.#bytes.length - this.#offset) throw malformed
    const values = new Array<unknown>(count)
    for (let at = 0; at < count; at++) values[at] = this.value(depth + 1)
    return values
  }

  #text(byteCount: number): string {
    const start = this.#skip(byteCount)
    return this.#shortAscii(start, byteCount) ?? this.#utf8(start)
  }

  #shortAscii(start: number, byteCount: number): string | null {
    const codes = shortTexts[byteCount]
    if (codes === undefined) return null
    for (let at = 0; at < byteCount; at++) {
      const code = this.#bytes[start + at] ?? 0
      if (code >= 0x80) return null
      codes[at] = code
    }
    return String.fromCharCode(...codes)
  }

  #utf8(start: number): string {
    const text = this.#bytes.toString('utf8', start, this.#offset)
    // Broken UTF-8 becomes U+FFFD, which a text may also hold rightly.
    if (text.includes('\uFFFD') && !isUtf8(this.#bytes.subarray(start, this.#offset))) {
      throw malformed
    }
    return text
  }

  #take(byteCount: number): Buffer {
    const start = this.#skip(byteCount)
    return viewOf(this.#bytes, start, this.#offset)
  }

  #uint(width: number): number {
    let value = 0
    for (let at = this.#skip(width); at < this.#offset; at++) {
      value = value * 0x100 + (this.#bytes[at] ?? 0)
    }
    return value
  }

  /** @returns the offset before it. */
  #skip(byteCount: number): number {
    const start = this.#offset
    if (byteCount > this.#bytes.length - start) throw malformed
    this.#offset = start + byteCount
    return start
  }
}

/** A float 64 is how some encoders write integers from 2^32 up. */
function asPosition(value: number): number {
  if (Number.isSafeInteger(value) && value >= 0) return value
  throw malformed
}
