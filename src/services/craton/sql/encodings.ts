// Client encodings. The databases speak UTF-8 only, so the session converts: PGlite cannot load PostgreSQL's own conversions.
import { isAscii } from 'node:buffer'
import { frame, frameHeadBytes, sqlError, typeOf, unsupported } from './frames.js'

/** PostgreSQL's names of single-byte encodings, with their labels in the Encoding Standard. */
const labels = new Map([
  ['LATIN1', 'latin1'],
  ['LATIN2', 'iso-8859-2'],
  ['LATIN9', 'iso-8859-15'],
  ['KOI8R', 'koi8-r'],
  ['WIN866', 'ibm866'],
  ...[0, 1, 2, 3, 4, 5, 6, 7].map((n) => [`WIN125${n}`, `windows-125${n}`] as const),
])
const aliases = new Map([
  ['UNICODE', 'UTF8'],
  ['SQLASCII', 'SQL_ASCII'],
  ['ISO88591', 'LATIN1'],
  ['ISO88592', 'LATIN2'],
  ['ISO885915', 'LATIN9'],
])
const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

export class Encoding {
  readonly name: string
  /** The character of each byte; null when nothing is converted. */
  readonly #characters: string | null
  readonly #bytes = new Map<string, number>()

  /** @throws sql_unsupported for an encoding that is not converted here. */
  constructor(given: string) {
    const plain = given
      .toUpperCase()
      .replace(/[^A-Z\d]/g, '')
      .replace('WINDOWS', 'WIN')
    this.name = aliases.get(plain) ?? plain
    const label = labels.get(this.name)
    if (label === undefined && !['UTF8', 'SQL_ASCII'].includes(this.name)) {
      const known = ['UTF8', 'SQL_ASCII', ...labels.keys()].join(', ')
      throw unsupported(`client_encoding "${given}" is not supported; use one of ${known}`)
    }
    this.#characters = label === undefined ? null : charactersOf(label)
    for (let byte = 0; byte < (this.#characters?.length ?? 0); byte += 1)
      this.#bytes.set(this.#characters?.[byte] ?? '', byte)
  }

  get converts(): boolean {
    return this.#characters !== null
  }

  /** @throws sql_failed for bytes that are no text in this encoding. */
  decode(bytes: Buffer): string {
    const characters = this.#characters
    if (characters !== null && !isAscii(bytes))
      return Array.from(bytes, (byte) => characters[byte]).join('')
    try {
      return utf8.decode(bytes)
    } catch {
      throw sqlError('22021', 'invalid byte sequence for encoding "UTF8"')
    }
  }

  /** A message of the database as the client reads it. @throws sql_failed for a value that has no equivalent in this encoding. */
  convert(message: Buffer): Buffer {
    if (!this.converts) return message
    const type = typeOf(message)
    const body = message.subarray(frameHeadBytes)
    if (type === 'H' && body[0] === 1) throw this.binaryRefused()
    if (type === 'd') return frame(type, this.#encode(body))
    if ('ENS'.includes(type)) return frame(type, this.#encode(body, '?'))
    if (type !== 'D' && type !== 'T') return message
    const parts = [body.subarray(0, 2)]
    for (let at = 2; at < body.length;) {
      const end = type === 'T' ? body.indexOf(0, at) : at + 4 + Math.max(0, body.readInt32BE(at))
      if (type === 'T') {
        if (body[end + 18] === 1) throw this.binaryRefused()
        parts.push(this.#encode(body.subarray(at, end)), body.subarray(end, end + 19))
      } else {
        const value = this.#encode(body.subarray(at + 4, end))
        const length = Buffer.from(body.subarray(at, at + 4))
        if (value.length > 0) length.writeInt32BE(value.length)
        parts.push(length, value)
      }
      at = type === 'T' ? end + 19 : end
    }
    return frame(type, ...parts)
  }

  binaryRefused(): Error {
    return unsupported(`binary values need client_encoding UTF8, not ${this.name}`)
  }

  #encode(bytes: Buffer, substitute?: string): Buffer {
    if (isAscii(bytes)) return bytes
    return Buffer.from(
      Array.from(bytes.toString(), (character) => {
        const byte = this.#bytes.get(character) ?? substitute?.charCodeAt(0)
        if (byte !== undefined) return byte
        const code = (character.codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(4, '0')
        throw sqlError('22P05', `character U+${code} has no equivalent in encoding "${this.name}"`)
      }),
    )
  }
}

function charactersOf(label: string): string {
  const all = Buffer.from(Array.from({ length: 256 }, (_, byte) => byte))
  // The Encoding Standard takes `latin1` for Windows-1252.
  if (label === 'latin1') return all.toString('latin1')
  return new TextDecoder(label).decode(all)
}
