/** Little-endian integers in the bytes of commands, messages and snapshots. Positions are below 2^53 (docs/explanation/architecture.md, "Numbers, not
 *  BigInt"), and stand in 64 bits: two halves, since a BigInt is an object on the hot path. Whoever reads has looked at the length. */

export function writeUint64(bytes: Uint8Array, offset: number, value: number): void {
  writeUint32(bytes, offset, value >>> 0)
  writeUint32(bytes, offset + 4, Math.floor(value / 2 ** 32))
}

/** Foreign bytes may hold more than `Number.MAX_SAFE_INTEGER`: look. */
export function readUint64(bytes: Uint8Array, offset: number): number {
  return readUint32(bytes, offset) + readUint32(bytes, offset + 4) * 2 ** 32
}

export function writeUint32(bytes: Uint8Array, offset: number, value: number): void {
  bytes[offset] = value
  bytes[offset + 1] = value >>> 8
  bytes[offset + 2] = value >>> 16
  bytes[offset + 3] = value >>> 24
}

export function readUint32(bytes: Uint8Array, offset: number): number {
  const low =
    (bytes[offset] ?? 0) | ((bytes[offset + 1] ?? 0) << 8) | ((bytes[offset + 2] ?? 0) << 16)
  return low + (bytes[offset + 3] ?? 0) * 2 ** 24
}
