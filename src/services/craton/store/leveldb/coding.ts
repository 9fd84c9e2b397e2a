/** The encodings in LevelDB's files. */

/** Reads values in turn. Every method throws RangeError at the end of the bytes. */
export class Decoder {
  readonly #bytes: Buffer
  #offset = 0

  constructor(bytes: Buffer) {
    this.#bytes = bytes
  }

  get isAtEnd(): boolean {
    return this.#offset >= this.#bytes.length
  }

  /** An unsigned little-endian integer. */
  fixed(byteCount: number): number {
    this.#offset += byteCount
    return this.#bytes.readUIntLE(this.#offset - byteCount, byteCount)
  }

  varint(): number {
    for (let value = 0, factor = 1; ; factor *= 128) {
      const byte = this.fixed(1)
      value += (byte & 127) * factor
      if (byte < 128) return value
    }
  }

  take(byteCount: number): Buffer {
    this.#offset += byteCount
    if (this.#offset > this.#bytes.length) throw new RangeError('the bytes end too early')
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
  const output = Buffer.alloc(input.varint())
  for (let end = 0; !input.isAtEnd;) {
    const tag = input.fixed(1)
    const [kind, argument] = [tag & 3, tag >>> 2]
    if (kind === 0) {
      const byteCount = 1 + (argument < 60 ? argument : input.fixed(argument - 59))
      end += input.take(byteCount).copy(output, end)
      continue
    }
    const byteCount = kind === 1 ? 4 + (argument & 7) : 1 + argument
    const distance =
      kind === 1 ? ((argument >>> 3) << 8) | input.fixed(1) : input.fixed(kind === 2 ? 2 : 4)
    // A copy may overlap its own result.
    for (const stop = end + byteCount; end < stop; end += 1)
      output[end] = output[end - distance] as number
  }
  return output
}
