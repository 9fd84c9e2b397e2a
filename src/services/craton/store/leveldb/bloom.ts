/** The filter block of a LevelDB table: a Bloom filter for each 2 KiB of the file, their offsets, the offset of that list, and the
 *  logarithm of those 2 KiB. */
import type { ByteKey } from './block.js'

/** False only if the data block at an offset lacks the key. */
export function mayContain(filters: Buffer, blockOffset: number, key: ByteKey): boolean {
  const list = filters.readUInt32LE(filters.length - 5)
  const slot = list + 4 * (blockOffset >>> filters.readUInt8(filters.length - 1))
  const start = filters.readUInt32LE(slot)
  // The last byte of a filter is its number of probes.
  const last = filters.readUInt32LE(slot + 4) - 1
  let hash = hashOf(key)
  const step = (hash >>> 17) | (hash << 15)
  for (let probes = filters.readUInt8(last); probes > 0; probes -= 1) {
    const bit = (hash >>> 0) % (8 * (last - start))
    if ((filters.readUInt8(start + (bit >>> 3)) & (1 << (bit & 7))) === 0) return false
    hash = (hash + step) | 0
  }
  return true
}

const multiplier = 0xc6a4a793
const seed = 0xbc9f1d34

function hashOf(key: ByteKey): number {
  let hash = seed ^ Math.imul(key.length, multiplier)
  for (let offset = 0; offset < key.length; offset += 4) {
    const byteCount = Math.min(4, key.length - offset)
    for (let byte = 0; byte < byteCount; byte += 1)
      hash = (hash + (key.charCodeAt(offset + byte) << (8 * byte))) | 0
    hash = Math.imul(hash, multiplier)
    hash ^= hash >>> (byteCount === 4 ? 16 : 24)
  }
  return hash
}
