import type { Framed, Splitter } from './records.js'
import { BoundedBytes } from './records.js'

const [lf, cr, space, quote, comma, backslash] = [10, 13, 32, 34, 44, 92]
const [openArray, closeArray, openObject, closeObject] = [91, 93, 123, 125]

/** Cuts a JSON array into its elements, or a sequence of objects into those. It only follows strings and brackets: `JSON.parse`
 *  checks each piece afterwards. */
export class JsonSplitter implements Splitter {
  readonly #value: BoundedBytes
  #lineNumber = 1
  #previous = 0
  #count = 0
  /** The line on which the current value starts; 0 between values. */
  #startLine = 0
  #depth = 0
  #isInArray = false
  #isInString = false
  #isEscaped = false

  /** Takes the size limit of one value; a longer value is returned as a `BadRecord`. */
  constructor(valueBytesMax: number) {
    this.#value = new BoundedBytes(valueBytesMax)
  }

  /** Returns the values that this chunk completes, and buffers an unfinished one. */
  push(chunk: Buffer): Framed[] {
    const values: Framed[] = []
    let start = 0
    for (let offset = 0; offset < chunk.length; offset += 1) {
      const byte = chunk[offset] ?? 0
      if (byte === cr || byte === lf) {
        if (this.#isInString) return [...values, this.#fatal('a string is never closed')]
        if (byte === cr || this.#previous !== cr) this.#lineNumber += 1
      }
      this.#previous = byte
      if (this.#startLine === 0) {
        if (this.#skips(byte)) continue
        if (!this.#isInArray && byte !== openObject)
          return [...values, this.#fatal('expected an array or an object')]
        this.#startLine = this.#lineNumber
        start = offset
      }
      if (!this.#endsValue(byte)) continue
      this.#value.add(chunk.subarray(start, byte === closeObject ? offset + 1 : offset))
      values.push(this.#value.take(this.#startLine, (this.#count += 1)))
      this.#startLine = 0
    }
    if (this.#startLine !== 0) this.#value.add(chunk.subarray(start))
    return values
  }

  /** Returns a fatal `BadRecord` if the input ended inside an array or object, else nothing. */
  end(): Framed[] {
    if (!this.#isInArray && this.#startLine === 0) return []
    this.#lineNumber = this.#startLine === 0 ? this.#lineNumber : this.#startLine
    return [this.#fatal(`the file ends inside an ${this.#isInArray ? 'array' : 'object'}`)]
  }

  /** Consumes the white space and punctuation between two values. */
  #skips(byte: number): boolean {
    if (byte !== (this.#isInArray ? closeArray : openArray)) return byte <= space || byte === comma
    this.#isInArray = !this.#isInArray
    return true
  }

  /** An object ends with its brace, any other element before the next comma or the end of the array. */
  #endsValue(byte: number): boolean {
    if (this.#isInString) {
      this.#isInString = this.#isEscaped || byte !== quote
      this.#isEscaped = !this.#isEscaped && byte === backslash
    } else if (byte === quote) this.#isInString = true
    else if (byte === openArray || byte === openObject) this.#depth += 1
    else if (this.#depth === 0) {
      if (byte === closeArray) this.#isInArray = false
      return byte === closeArray || byte === comma
    } else if (byte === closeArray || byte === closeObject) {
      this.#depth -= 1
      return this.#depth === 0 && byte === closeObject
    }
    return false
  }

  #fatal(cause: string): Framed {
    const place = { lineNumber: this.#lineNumber, position: this.#count + 1 }
    return { ...place, problem: `not JSON: ${cause}`, isFatal: true }
  }
}

/** Valid JSON without the white space between its tokens. Numbers keep their digits. */
export const compactJson = (text: string): string =>
  text.replaceAll(/("[^"\\]*(?:\\.[^"\\]*)*")|\s+/g, '$1')
