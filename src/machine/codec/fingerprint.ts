/** A 32-bit hash of what one command did. It detects accidents, not attacks, and is part of the format. */
import type { Token } from './tokens.js'

const float = new DataView(new ArrayBuffer(8))

/** The order in which facts are added does not count, so two statements of a command may change places. */
export class Fingerprint {
  value = 0

  /** Adds a list of tokens, or of other values. Of an object that is no array and no bytes, only the type counts. */
  add(fact: readonly Token[] | readonly unknown[]): void {
    this.value = (this.value + mixValue(1, fact)) >>> 0
  }

  /** Adds a write. The contents of an object are added separately, and only if the object is new. */
  addWrite(key: unknown, value: unknown): void {
    this.value = (this.value + mixScalar(mixScalar(2, key), value)) >>> 0
  }
}

/** One step of MurmurHash3's finalizer: for a given word it maps different hashes to different ones. */
export function mix(hash: number, word: number): number {
  const product = Math.imul(hash ^ word, 0x85ebca6b)
  return ((product ^ (product >>> 13)) + 0x6b43a9b5) | 0
}

/** Mixes a scalar, bytes or an array into a hash. */
export function mixValue(start: number, value: unknown): number {
  if (typeof value !== 'object' || value === null) return mixScalar(start, value)
  let hash = mix(start, 3)
  if (Array.isArray(value)) for (const item of value) hash = mixValue(hash, item)
  else if (ArrayBuffer.isView(value)) {
    const bytes = new Uint8Array(value.buffer, value.byteOffset, value.byteLength)
    for (const byte of bytes) hash = mix(hash, byte)
  }
  return hash
}

function mixScalar(hash: number, value: unknown): number {
  if (typeof value === 'string') return mixText(mix(hash, 4), value)
  if (typeof value === 'bigint') return mixText(mix(hash, 5), value.toString(16))
  if (typeof value === 'boolean') return mix(hash, value ? 6 : 7)
  if (typeof value !== 'number') return mix(hash, value === undefined ? 8 : value === null ? 9 : 10)
  // The bits of NaN differ between processors.
  if (Number.isNaN(value)) return mix(hash, 11)
  float.setFloat64(0, value)
  return mix(mix(hash, float.getInt32(0)), float.getInt32(4))
}

function mixText(start: number, text: string): number {
  let hash = start
  for (let at = 0; at < text.length; at++) hash = mix(hash, text.charCodeAt(at))
  return hash
}
