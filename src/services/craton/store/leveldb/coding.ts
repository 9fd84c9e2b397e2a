/** The encodings in LevelDB's files. */

/** Reads values in turn. Every method throws RangeError at the end of the bytes. */
export class Decoder {
  readonly #bytes: Buffer
  #offset: number

  constructor(bytes: Buffer, offset = 0) {
    this.#bytes = bytes
    this.#offset = offset
  }

  get offset(): number {
    return this.#offset
  }

  get isAtEnd(): boolean {
    return this.#offset >= this.#bytes.length
  }

  /** An unsigned little-endian integer. */
  fixed(byteCount: number): number {
    this.#offset += byteCount
    return this.#bytes.readUIntLE(this.#offset - byteCount, byteCount)
  }

  byte(): number {
    this.skip(1)
    return this.#bytes[this.#offset - 1] as number
  }

  varint(): number {
    for (let value = 0, factor = 1; ; factor *= 128) {
      const byte = this.byte()
      value += (byte & 127) * factor
      if (byte < 128) return value
    }
  }

  skip(byteCount: number): void {
    this.#offset += byteCount
    if (this.#offset > this.#bytes.length) throw new RangeError('the bytes end too early')
  }

  take(byteCount: number): Buffer {
    this.skip(byteCount)
    return this.#bytes.subarray(this.#offset - byteCount, this.#offset)
  }
}

/** Row n has the CRC-32C of each byte followed by n zeros, so that four bytes take one step. */
const crcTable = new Int32Array(4 * 256)
const crcAt = (index: number): number => crcTable[index] as number
for (let index = 0; index < crcTable.length; index += 1) {
  let crc = index < 256 ? index : crcAt(index - 256)
  for (let bit = 0; bit < 8; bit += 1) crc = (crc >>> 1) ^ (crc & 1 ? 0x82f63b78 : 0)
  crcTable[index] = crc
}

/** CRC-32C, masked as LevelDB stores it. */
export function checksumOf(bytes: Buffer): number {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  let crc = -1
  let offset = 0
  for (const last = bytes.length - 4; offset <= last; offset += 4) {
    crc ^= view.getInt32(offset, true)
    crc =
      crcAt(768 + (crc & 255)) ^
      crcAt(512 + ((crc >>> 8) & 255)) ^
      crcAt(256 + ((crc >>> 16) & 255)) ^
      crcAt(crc >>> 24)
  }
  for (; offset < bytes.length; offset += 1)
    crc = crcAt((crc ^ view.getUint8(offset)) & 255) ^ (crc >>> 8)
  return (((~crc >>> 15) | (~crc << 17)) + 0xa282ead8) >>> 0
}

/** Decompresses a Snappy block whose checksum has been verified. */
export function uncompress(compressed: Buffer): Buffer {
  const input = new Decoder(compressed)
  const output = Buffer.allocUnsafe(input.varint())
  for (let end = 0; !input.isAtEnd;) {
    const tag = input.byte()
    const kind = tag & 3
    const argument = tag >>> 2
    if (kind === 0) {
      const byteCount = 1 + (argument < 60 ? argument : input.fixed(argument - 59))
      // Most literals are short, and a loop is then faster than `copy`.
      for (let from = input.offset, stop = end + byteCount; end < stop; end += 1, from += 1)
        output[end] = compressed[from] as number
      input.skip(byteCount)
      continue
    }
    const byteCount = kind === 1 ? 4 + (argument & 7) : 1 + argument
    const low = input.byte()
    const high = kind === 1 ? argument >>> 3 : kind === 2 ? input.byte() : input.fixed(3)
    const distance = low + 256 * high
    // A copy may overlap its own result.
    for (const stop = end + byteCount; end < stop; end += 1)
      output[end] = output[end - distance] as number
  }
  return output
}
