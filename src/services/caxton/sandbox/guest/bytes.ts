const alphabet = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/'
const padding = 0x3d
const chunkBytes = 8192

export function toBase64(bytes: Uint8Array): string {
  const codes = new Uint8Array(4 * Math.ceil(bytes.length / 3))
  for (let from = 0, to = 0; from < bytes.length; from += 3) {
    const bits = ((bytes[from] ?? 0) << 16) | ((bytes[from + 1] ?? 0) << 8) | (bytes[from + 2] ?? 0)
    for (let shift = 18; shift >= 0; shift -= 6)
      codes[to++] = alphabet.charCodeAt((bits >> shift) & 63)
  }
  codes.fill(padding, Math.ceil((4 * bytes.length) / 3))
  const chunks: string[] = []
  for (let offset = 0; offset < codes.length; offset += chunkBytes)
    chunks.push(String.fromCharCode(...codes.subarray(offset, offset + chunkBytes)))
  return chunks.join('')
}

export function fromBase64(text: string): Uint8Array<ArrayBuffer> {
  const values = new Uint8Array(128)
  for (let value = 0; value < 64; value += 1) values[alphabet.charCodeAt(value)] = value
  const end = text.indexOf('=', text.length - 2)
  const bytes = new Uint8Array(Math.floor((3 * (end === -1 ? text.length : end)) / 4))
  for (let from = 0, to = 0, bits = 0, count = 0; to < bytes.length; from += 1) {
    bits = (bits << 6) | (values[text.charCodeAt(from)] ?? 0)
    count += 6
    if (count < 8) continue
    count -= 8
    bytes[to++] = bits >> count
  }
  return bytes
}

/** @returns the bytes of a buffer or a view, and null for anything else. */
export function bytesOf(value: unknown): Uint8Array | null {
  if (value instanceof ArrayBuffer) return new Uint8Array(value)
  if (!ArrayBuffer.isView(value)) return null
  return new Uint8Array(value.buffer, value.byteOffset, value.byteLength)
}

/** Encodes well-formed text in UTF-8. */
export function encodeText(text: string): Uint8Array {
  const escaped = encodeURIComponent(text)
  const bytes = new Uint8Array(escaped.length)
  let end = 0
  for (let from = 0; from < escaped.length; from += escaped[from] === '%' ? 3 : 1) {
    bytes[end++] =
      escaped[from] === '%'
        ? parseInt(escaped.slice(from + 1, from + 3), 16)
        : escaped.charCodeAt(from)
  }
  return bytes.slice(0, end)
}
