/** Memory for the results that sessions store. In Node's shared pool, each could keep 64 KiB of dead payloads alive. */
import { isBuffer, placeBytes, viewOf } from '../base/bytes.js'

const slabBytes = 8 * 1024

let slab = Buffer.alloc(0)
let usedBytes = 0

/** Uninitialized bytes that share their memory only with other stored results. */
export function allocateKept(byteCount: number): Buffer {
  if (byteCount > slabBytes / 2) return Buffer.allocUnsafeSlow(byteCount)
  if (usedBytes + byteCount > slab.length) {
    slab = Buffer.allocUnsafeSlow(slabBytes)
    usedBytes = 0
  }
  const start = usedBytes
  usedBytes += byteCount
  return viewOf(slab, start, usedBytes)
}

/** A copy in a Buffer if the original is one, otherwise in a plain Uint8Array. */
export function keepBytes(bytes: Uint8Array): Uint8Array {
  if (!isBuffer(bytes)) return new Uint8Array(bytes)
  const copy = allocateKept(bytes.length)
  placeBytes(copy, 0, bytes)
  return copy
}
