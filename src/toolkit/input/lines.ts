import type { Framed, Splitter } from './records.js'
import { BoundedBytes } from './records.js'

const [lineFeed, carriageReturn] = [10, 13]

/** Cuts at LF and CRLF, and with `lineEnds: 'any'` also at a lone CR. */
export class LineSplitter implements Splitter {
  readonly #line: BoundedBytes
  readonly #splitsAtCr: boolean
  #lineNumber = 0
  #endedWithCr = false

  constructor(lineBytesMax: number, lineEnds: 'any' | 'lf') {
    this.#line = new BoundedBytes(lineBytesMax)
    this.#splitsAtCr = lineEnds === 'any'
  }

  push(chunk: Buffer): Framed[] {
    if (chunk.length === 0) return []
    const lines: Framed[] = []
    let start = this.#endedWithCr && chunk[0] === lineFeed ? 1 : 0
    let lf = indexOf(chunk, lineFeed, start)
    let cr = this.#splitsAtCr ? indexOf(chunk, carriageReturn, start) : Infinity
    for (let end = Math.min(lf, cr); end !== Infinity; end = Math.min(lf, cr)) {
      this.#line.add(chunk.subarray(start, end))
      lines.push(this.#finish())
      start = end === cr && lf === cr + 1 ? end + 2 : end + 1
      if (lf < start) lf = indexOf(chunk, lineFeed, start)
      if (cr < start) cr = indexOf(chunk, carriageReturn, start)
    }
    this.#line.add(chunk.subarray(start))
    this.#endedWithCr = this.#splitsAtCr && chunk.at(-1) === carriageReturn
    return lines
  }

  end(): Framed[] {
    return this.#line.isEmpty ? [] : [this.#finish()]
  }

  #finish(): Framed {
    this.#lineNumber += 1
    const line = this.#line.take(this.#lineNumber, this.#lineNumber)
    return 'bytes' in line && line.bytes.at(-1) === carriageReturn
      ? { ...line, bytes: line.bytes.subarray(0, -1) }
      : line
  }
}

function indexOf(chunk: Buffer, byte: number, start: number): number {
  const found = chunk.indexOf(byte, start)
  return found === -1 ? Infinity : found
}
