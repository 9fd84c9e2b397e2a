/** Writes a response in pieces, which leave the heap at once. As one string, a result would take several times its size there. */
import { escapeLineSeparators } from '../../base/json-line.js'
import { isBytes } from '../../base/values.js'
import type { SqlValue } from '../statements/steps.js'

/** A row, whose values are written as Hrana's. */
export class JsonRow {
  readonly values: readonly SqlValue[]

  constructor(values: readonly SqlValue[]) {
    this.values = values
  }
}

/** A multiple of 3, so that only the last piece of a blob has padding. */
const pieceLength = 48 * 1024

export class JsonWriter {
  /** Of the pieces that have left the heap. */
  byteCount = 0
  /** libSQL's server sends no padding, and its Go client reads a padded blob as NULL. */
  padsBase64 = false
  readonly #pieces: Buffer[] = []
  #text = ''

  /** Appends JSON text. */
  raw(text: string): void {
    this.#text += text
    if (this.#text.length > pieceLength) this.#flush()
  }

  value(value: unknown): void {
    if (typeof value !== 'object' || value === null) this.raw(JSON.stringify(value))
    else if (value instanceof JsonRow) this.#list(value.values, (each) => this.#sqlValue(each))
    else if (Array.isArray(value)) this.#list(value, (each) => this.value(each))
    else {
      let separator = '{'
      for (const [name, each] of Object.entries(value)) {
        this.raw(`${separator}"${name}":`)
        this.value(each)
        separator = ','
      }
      this.raw(separator === '{' ? '{}' : '}')
    }
  }

  finish(): string | Buffer {
    if (this.#pieces.length === 0) return escapeLineSeparators(this.#text)
    this.#flush()
    return Buffer.concat(this.#pieces)
  }

  #list<Item>(items: readonly Item[], write: (item: Item) => void): void {
    let separator = '['
    for (const item of items) {
      this.raw(separator)
      write(item)
      separator = ','
    }
    this.raw(separator === '[' ? '[]' : ']')
  }

  #sqlValue(value: SqlValue): void {
    if (value === null) this.raw('{"type":"null"}')
    else if (typeof value === 'bigint') this.raw(`{"type":"integer","value":"${value}"}`)
    else if (typeof value === 'number') this.raw(`{"type":"float","value":${floatOf(value)}}`)
    else {
      const isText = typeof value === 'string'
      this.raw(isText ? '{"type":"text","value":"' : '{"type":"blob","base64":"')
      // A surrogate pair that is cut becomes two escapes, which mean the same.
      for (let at = 0; at < value.length; at += pieceLength)
        this.raw(
          isText
            ? JSON.stringify(value.slice(at, at + pieceLength)).slice(1, -1)
            : this.#base64(value.subarray(at, at + pieceLength)),
        )
      this.raw('"}')
    }
  }

  #base64(bytes: Uint8Array): string {
    const text = Buffer.from(bytes).toString('base64')
    return this.padsBase64 ? text : text.slice(0, Math.ceil((4 * bytes.length) / 3))
  }

  #flush(): void {
    const piece = Buffer.from(escapeLineSeparators(this.#text))
    this.#pieces.push(piece)
    this.byteCount += piece.length
    this.#text = ''
  }
}

/** JSON has no infinity. A parser reads a number that is too large as infinity. */
const floatOf = (value: number): string =>
  Number.isFinite(value) ? String(value) : `${Math.sign(value)}e999`

export const hasBlob = (value: unknown): boolean =>
  typeof value === 'object' &&
  value !== null &&
  (isBytes(value) || Object.values(value).some(hasBlob))
