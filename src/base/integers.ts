/** Little-endian integers in the bytes of commands, messages and snapshots. Positions are below 2^53 (docs/explanation/architecture.md, "Numbers, not
 *  BigInt"), and stand in 64 bits: two halves, since a BigInt is an object on the hot path. Whoever reads has looked at the length. */

export function writeUint64(bytes: Uint8Array, offset: number, value: number): void {
  writeUint32(bytes, offset, value >>> 0)
  writeUint32(bytes, offset + 4, value >>> 0 === value ? 0 : Math.floor(value / 2 ** 32))
}

/** Foreign bytes may hold more than `Number.MAX_SAFE_INTEGER`: look. */
export function readUint64(bytes: Uint8Array, offset: number): number {
  const low = readUint32(bytes, offset)
  const high = readUint32(bytes, offset + 4)
  // The product would make a heap number of a small integer, and of every field that it is stored in.
  return high === 0 ? low : low + high * 2 ** 32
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

/** Whether the session stamp at `at` comes `distance` sequence numbers after the one at `first`. A stamp is three u64 on the wire and
 *  in the log: session, sequence and acknowledged sequence. False where the low half of the sequence wraps around. */
export const continuesStamp = (
  words: DataView,
  first: number,
  at: number,
  distance: number,
): boolean =>
  words.getUint32(at + 8, true) === words.getUint32(first + 8, true) + distance &&
  words.getInt32(at, true) === words.getInt32(first, true) &&
  words.getInt32(at + 4, true) === words.getInt32(first + 4, true) &&
  words.getInt32(at + 12, true) === words.getInt32(first + 12, true) &&
  words.getInt32(at + 16, true) === words.getInt32(first + 16, true) &&
  words.getInt32(at + 20, true) === words.getInt32(first + 20, true)
