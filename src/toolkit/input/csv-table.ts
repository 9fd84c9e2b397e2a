/** From the rows of CSV to objects whose fields the header names. */
import { parse } from 'csv-parse/sync'
import { messageOf } from '../../base/errors.js'
import { Column } from './csv-column.js'
import type { NumberPolicy } from './long-numbers.js'
import type { InputOptions } from './options.js'
import type { Place, RawRecord } from './records.js'
import { FileError, RecordError, quote } from './records.js'

export interface TableSettings extends NumberPolicy {
  readonly decimal: InputOptions['decimal']
  /** Columns that name something: `1.10` and `1.1` must stay apart. */
  readonly nameFields: readonly string[]
}

/** Columns may be named after years or days, but hardly the first one, and hardly after a fraction or a time of day. */
const looksLikeData = (cells: readonly string[]): boolean =>
  /^\d[\d./-]*$/.test(cells[0] ?? '') ||
  cells.some((cell) => /^-?\d+[.,]\d+$|^[\d./-]+[T ]\d\d:\d\d/.test(cell))

export class CsvTable {
  readonly #settings: TableSettings
  #delimiter = ','
  #header: readonly string[] = []
  #columns: readonly Column[] = []
  #parsed = new Map<RawRecord, string[] | undefined>()

  constructor(settings: TableSettings) {
    this.#settings = settings
  }

  get header(): readonly string[] {
    return this.#header
  }

  /** Parses the rows of a chunk in one call, which is several times faster than a call for each. */
  prepare(rows: readonly RawRecord[], delimiter: string): void {
    this.#delimiter = delimiter
    this.#parsed = new Map()
    try {
      const cells = this.#parse(rows)
      if (cells.length === rows.length)
        this.#parsed = new Map(rows.map((row, order) => [row, cells[order]]))
    } catch {
      // `read` parses each row by itself then, and names the bad one.
    }
  }

  /** @returns null for the header, a repetition of it, and a row without values. */
  read(row: RawRecord): Record<string, unknown> | null {
    const cells = this.#parsed.get(row) ?? this.#parseAlone(row)
    if (cells.every((cell) => cell === '')) return null
    if (this.#columns.length === 0) {
      this.#readHeader(cells)
      if (looksLikeData(cells))
        this.#settings.warn(row, 'the header looks like data', 'add a header if the file has none')
      return null
    }
    if (cells.length !== this.#columns.length)
      throw new RecordError(`${cells.length} fields where the header has ${this.#columns.length}`)
    if (cells.every((cell, order) => cell === this.#header[order])) {
      this.#settings.warn(row, 'the header is repeated', 'ignored')
      return null
    }
    return this.#toObject(cells, row)
  }

  /** A sentence for each column that has both numbers and text. */
  get mixedColumns(): string[] {
    return this.#columns.flatMap((column) => column.describeMix() ?? [])
  }

  #toObject(cells: readonly string[], place: Place): Record<string, unknown> {
    const fields: [string, unknown][] = []
    for (const [order, column] of this.#columns.entries()) {
      const cell = cells[order] ?? ''
      if (cell !== '') fields.push([column.name, column.read(cell, place)])
    }
    return Object.fromEntries(fields)
  }

  #readHeader(cells: readonly string[]): void {
    const advice = 'if there are notes above the header, pass --header-line'
    if (cells.length > 1 && cells.slice(1).every((cell) => cell === ''))
      throw new FileError(`the header names only its first column; ${advice}`)
    const names = cells.map((cell, order) => (cell === '' ? `column${order + 1}` : cell))
    const seen = new Set<string>()
    const twice = names.find((name) => seen.size === seen.add(name).size)
    if (twice !== undefined)
      throw new FileError(
        `the header has two columns named ${quote(twice)}; rename one, or ${advice}`,
      )
    const { nameFields } = this.#settings
    const delimiter = this.#delimiter
    const lowerCase = nameFields.map((name) => name.toLowerCase())
    this.#header = cells
    this.#columns = names.map(
      (name) =>
        new Column(name, {
          ...this.#settings,
          delimiter,
          isName: lowerCase.includes(name.toLowerCase()),
        }),
    )
  }

  #parseAlone(row: RawRecord): string[] {
    try {
      return this.#parse([row])[0] ?? []
    } catch (error) {
      const [cause] = messageOf(error).split(':')
      const Refusal = this.#columns.length === 0 ? FileError : RecordError
      throw new Refusal(`not CSV: ${cause ?? ''}; write a quote inside a quoted field as ""`)
    }
  }

  #parse(rows: readonly RawRecord[]): string[][] {
    return parse(rows.map(({ bytes }) => bytes.toString()).join('\n'), {
      delimiter: this.#delimiter,
      record_delimiter: '\n',
      relax_quotes: true,
      relax_column_count: true,
      trim: true,
    })
  }
}
