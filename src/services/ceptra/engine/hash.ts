import { createHash } from 'node:crypto'
import { fieldsOf } from './event.js'

/** Spreads a text evenly over the whole numbers below 2^53. The same everywhere, and quick: two 32-bit hashes (FNV-1a with
 *  different seeds over UTF-16 units), each mixed until every bit depends on every other. */
export function spread(text: string): number {
  let high = 0x811c9dc5
  let low = 0x9e3779b9
  for (let position = 0; position < text.length; position++) {
    const unit = text.charCodeAt(position)
    high = Math.imul(high ^ unit, 0x01000193)
    low = Math.imul(low ^ unit, 0x85ebca6b)
  }
  return (mix(high) & 0x1fffff) * 2 ** 32 + mix(low ^ high)
}

/** 28 bits that tell payloads apart, whatever their white space and the order of their fields are. It finds mistakes, not attacks. */
export const fingerprintOf = (payload: unknown): number => hashValue(payload, 0) >>> 4

const double = new DataView(new ArrayBuffer(8))

function hashValue(value: unknown, seed: number): number {
  if (typeof value === 'string') return hashText(value, seed)
  if (typeof value === 'number') {
    double.setFloat64(0, value + 0)
    return mix(mix(seed ^ double.getInt32(0)) + double.getInt32(4)) | 0
  }
  if (typeof value !== 'object' || value === null) return hashText(String(value), ~seed)
  if (Array.isArray(value))
    return value.reduce<number>((hash, item) => hashValue(item, hash + 1), seed + 2)
  const fields = fieldsOf(value)
  let sum = seed
  for (const name in fields) sum = (sum + hashValue(fields[name], hashText(name, seed))) | 0
  return sum
}

function hashText(text: string, seed: number): number {
  let hash = seed ^ 0x811c9dc5
  for (let at = 0; at < text.length; at++) hash = Math.imul(hash ^ text.charCodeAt(at), 0x01000193)
  return mix(hash) | 0
}

/** The finalizer of MurmurHash3. */
function mix(value: number): number {
  let hash = value
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b)
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35)
  return (hash ^ (hash >>> 16)) >>> 0
}

/** The id of a derived event: the first 8 bytes of SHA-256 over its parts, each with its length before it. */
export function derivedId(parts: readonly (string | number)[]): string {
  const hash = createHash('sha256')
  for (const part of parts) {
    const text = String(part)
    hash.update(`${Buffer.byteLength(text)}:${text}`)
  }
  return hash.digest('hex').slice(0, 16)
}

/** FNV-1a, 64 bits, over the UTF-8 of a key. An event goes to the partition whose number is the hash modulo their count. */
export function keyHash(key: string): bigint {
  let high = 0xcbf29ce4
  let low = 0x84222325
  for (const byte of Buffer.from(key)) {
    low = (low ^ byte) >>> 0
    // The prime is 2^40 + 0x1b3, and both products are exact in a double.
    const product = low * 0x1b3
    high = (high * 0x1b3 + (low << 8) + Math.floor(product / 2 ** 32)) >>> 0
    low = product >>> 0
  }
  return (BigInt(high) << 32n) | BigInt(low)
}
