/** Views and small copies of bytes, for code that runs once per log entry. */

interface BufferSpecies {
  new (buffer: ArrayBufferLike, byteOffset: number, byteCount: number): Buffer
}

const NodeBuffer = Buffer

/** The constructor that `Buffer.prototype.subarray` calls once it has normalized its arguments, which takes most of its time. */
const BufferView = Reflect.get(NodeBuffer, Symbol.species) as BufferSpecies

/** `bytes.subarray(start, end)` as a Buffer. The caller ensures that `0 <= start <= end <= bytes.length`. */
export const viewOf = (bytes: Uint8Array, start: number, end: number): Buffer =>
  new BufferView(bytes.buffer, bytes.byteOffset + start, end - start)

/** `Buffer.allocUnsafe` and `Buffer.isBuffer`, without the lookups of the global `Buffer`, which is a getter, and of its method. */
export const allocateBytes: (byteCount: number) => Buffer = Buffer.allocUnsafe.bind(Buffer)
export const isBuffer = (value: unknown): value is Buffer => value instanceof NodeBuffer

/** Up to this length a loop is faster than a call of `set`. */
const loopBytesMax = 24

/** `target.set(source, offset)`. The caller ensures that the bytes fit. */
export function placeBytes(target: Uint8Array, offset: number, source: Uint8Array): void {
  const { length } = source
  if (length > loopBytesMax) target.set(source, offset)
  else for (let at = 0; at < length; at++) target[offset + at] = source[at] ?? 0
}

/** `source.copy(target, offset, start, end)`. The caller ensures that the bytes fit. */
export function placeRange(
  target: Uint8Array,
  offset: number,
  source: Buffer,
  start: number,
  end: number,
): void {
  if (end - start > loopBytesMax) source.copy(target, offset, start, end)
  else for (let at = start, to = offset; at < end; at++) target[to++] = source[at] ?? 0
}

export const wordsOf = (bytes: Uint8Array): DataView =>
  new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
