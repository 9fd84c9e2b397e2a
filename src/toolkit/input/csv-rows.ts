/** Finds the header, the separator and the end of each row. Rows keep their bytes and line numbers, and a stray quote spoils only its
 *  own row; no streaming parser offers both. csv-table.ts splits rows into values. */
import type { BadRecord, Framed, RawRecord, Splitter, Warn } from './records.js'
import { quote } from './records.js'

export interface CsvSettings {
  readonly delimiter: string | undefined
  readonly headerLine: number
  readonly rowBytesMax: number
  /** The rows are stored as they are, so a doubt about their fields does no harm. */
  readonly isVerbatim: boolean
  readonly warn: Warn
}

const delimiters = [',', ';', '\t', '|']
const headerAdvice = 'if there are notes above the header, pass --header-line'

export class CsvSplitter implements Splitter {
  readonly #lines: Splitter
  readonly #settings: CsvSettings
  #delimiter: string | undefined
  #header: { lineNumber: number; fields: number; commaFields: number } | null = null
  /** The lines of a row whose quoted field is still open. */
  #open: RawRecord[] = []
  #openBytes = 0

  constructor(lines: Splitter, settings: CsvSettings) {
    this.#lines = lines
    this.#settings = settings
    this.#delimiter = settings.delimiter
  }

  get delimiter(): string {
    return this.#delimiter ?? ','
  }

  push(chunk: Buffer): Framed[] {
    return this.#lines.push(chunk).flatMap((line) => this.#take(line))
  }

  end(): Framed[] {
    return [...this.#lines.end().flatMap((line) => this.#take(line)), ...this.#abandon()]
  }

  #take(line: Framed): Framed[] {
    if (line.lineNumber < this.#settings.headerLine) return []
    if ('problem' in line) return [...this.#abandon(), this.#bad(line, line.problem)]
    const text = line.bytes.toString('latin1')
    const [first] = this.#open
    if (first === undefined) return this.#start(line, text)
    const { isOpen, hasStrayQuote } = scan(`"${text}`, this.#delimiter ?? delimiters.join(''))
    this.#openBytes += line.bytes.length + 1
    if (hasStrayQuote || this.#openBytes > this.#settings.rowBytesMax)
      return [...this.#abandon(), ...this.#start(line, text)]
    this.#open.push(line)
    if (isOpen) return []
    const parts = this.#open.splice(0).flatMap(({ bytes }) => [Buffer.of(10), bytes])
    const bytes = Buffer.concat(parts.slice(1))
    return this.#finish({ ...first, bytes }, bytes.toString('latin1'))
  }

  #start(line: RawRecord, text: string): Framed[] {
    const declared = this.#header === null ? /^"?sep=(.)"?[,;\t]*$/i.exec(text)?.[1] : undefined
    if (declared !== undefined) {
      this.#delimiter ??= declared
      return []
    }
    if (!text.includes('"') || !scan(text, this.#delimiter ?? delimiters.join('')).isOpen)
      return this.#finish(line, text)
    this.#open = [line]
    this.#openBytes = line.bytes.length
    return []
  }

  /** Refuses the line that opened a quote, and reads the lines after it as one row each. */
  #abandon(): Framed[] {
    const [first, ...rest] = this.#open.splice(0)
    if (first === undefined) return []
    const problem = `a quoted field is not closed within ${this.#settings.rowBytesMax} bytes, or text follows its closing quote`
    const rows = rest.flatMap((line) => {
      const text = line.bytes.toString('latin1')
      return scan(text, this.delimiter).isOpen ? this.#bad(line, problem) : this.#finish(line, text)
    })
    return [this.#bad(first, problem), ...rows]
  }

  #finish(row: RawRecord, text: string): Framed[] {
    const header = this.#header
    const isBlank = /^[ \t\r]*$/.test(text)
    if (header === null) return isBlank ? [] : [this.#readHeader(row, text)]
    const { fields } = scan(text, this.delimiter)
    const { isVerbatim, warn } = this.#settings
    if (isBlank && (text === '' || !isVerbatim || fields !== header.fields)) return []
    const isDetected = this.#settings.delimiter === undefined
    if (header.fields === 1 && isDetected && !isVerbatim && scan(text, ',;\t|').fields > 1) {
      const problem = `several fields where the header (line ${header.lineNumber}) has 1; ${headerAdvice}, else --delimiter`
      return [{ ...this.#bad(row, problem), isFatal: true }]
    }
    if (fields === header.fields) return [row]
    if (isVerbatim && isDetected && countCommaFields(text) === header.commaFields) {
      warn(row, 'the number of fields differs from the header', 'stored unchanged')
      return [row]
    }
    const advice =
      fields > header.fields
        ? `; quote values that contain ${quote(this.delimiter)}, or ${headerAdvice}`
        : ''
    const problem = `${fields} fields where the header (line ${header.lineNumber}) has ${header.fields}${advice}`
    return [this.#bad(row, problem)]
  }

  #readHeader(row: RawRecord, text: string): Framed {
    if (this.#delimiter === undefined) {
      const counts = delimiters.map((delimiter) => scan(text, delimiter).fields)
      const most = Math.max(...counts)
      const best = delimiters.filter((_, order) => counts[order] === most)
      if (most > 1 && best.length > 1 && !this.#settings.isVerbatim)
        return this.#bad(
          row,
          `the separator could be ${best.map(quote).join(' or ')}; pass --delimiter`,
        )
      this.#delimiter = best[0]
    }
    const { fields } = scan(text, this.delimiter)
    this.#header = { lineNumber: row.lineNumber, fields, commaFields: countCommaFields(text) }
    return row
  }

  /** Without its header, no row can be named. */
  #bad({ lineNumber, position }: Framed, problem: string): BadRecord {
    const isFatal = this.#header === null && !this.#settings.isVerbatim
    return { lineNumber, position, problem, isFatal }
  }
}

/** RFC 4180, except that spaces may surround a quoted field and that a quote inside an unquoted field is text. */
function scan(
  text: string,
  separators: string,
): { fields: number; isOpen: boolean; hasStrayQuote: boolean } {
  let fields = 1
  let hasStrayQuote = false
  let state: 'start' | 'text' | 'closed' = 'start'
  for (let offset = 0; offset < text.length; offset += 1) {
    const character = text.charAt(offset)
    if (separators.includes(character)) {
      fields += 1
      state = 'start'
    } else if (character === '"' && state === 'start') {
      offset = text.indexOf('"', offset + 1)
      while (offset !== -1 && text[offset + 1] === '"') offset = text.indexOf('"', offset + 2)
      if (offset === -1) return { fields, isOpen: true, hasStrayQuote }
      state = 'closed'
    } else if (character > ' ') {
      hasStrayQuote ||= state === 'closed'
      state = 'text'
    }
  }
  return { fields, isOpen: false, hasStrayQuote }
}

/** The count of the most lenient reading: commas separate, and a pair of quotes hides them anywhere, as in `="1,5"`. */
const countCommaFields = (text: string): number => text.replaceAll(/"[^"]*"/g, '').split(',').length
