import { isUtf8 } from 'node:buffer'
import { createReadStream } from 'node:fs'
import { stat } from 'node:fs/promises'
import type { Readable } from 'node:stream'
import { printable } from '../../base/control-characters.js'
import { ClustorError } from '../../base/errors.js'
import { CsvSplitter } from './csv-rows.js'
import type { CsvTable } from './csv-table.js'
import type { Chunks } from './decode.js'
import { decode } from './decode.js'
import type { Layout, Use } from './format.js'
import { detectLayout } from './format.js'
import { JsonSplitter } from './json-values.js'
import { LineSplitter } from './lines.js'
import type { InputOptions } from './options.js'
import type { ObjectRecord, ParseContext, TextRecord } from './record-parser.js'
import { encodingProblem, parseBytes, parseObject, parseText } from './record-parser.js'
import type { Framed, Place, RawRecord, Splitter, Warn } from './records.js'
import { FileError, RecordError } from './records.js'
import { InputReport } from './report.js'

export type { ObjectRecord, TextRecord }

/** What a command, rather than its user, decides about a file. */
export interface InputSettings {
  /** Prints a line on standard error. */
  readonly note: (message: string) => void
  /** A longer record is refused without being held in memory. Default: 64 MiB. */
  readonly recordBytesMax?: number
  /** CSV columns that hold names, which are numbers only if they are written like one that JSON prints. */
  readonly nameFields?: readonly string[]
  /** A fraction with more digits than a double is rounded, instead of becoming a string. */
  readonly roundsFractions?: boolean
  /** Read instead of the named file. */
  readonly stream?: Readable
}

/** How far a stray quote can reach in CSV whose fields are read. */
const rowBytesMax = 1024 * 1024

/** A user's file, or with `-` standard input, as a stream of records. Call one of `bytes`, `lines`, `objects` and `text`, once.
 *  The first three yield as many records as have arrived, so a pipe that pauses is not waited for. With `onError: 'stop'` they yield
 *  the records before a malformed one and then throw ERR_MALFORMED_LINE. */
export class InputFile {
  /** The path as it was given; `-` stands for standard input. */
  readonly name: string
  readonly #options: InputOptions
  readonly #settings: InputSettings
  readonly #report: InputReport
  readonly #recordBytesMax: number
  #stream: Readable | null = null
  #table: CsvTable | null = null
  #last: Place = { lineNumber: 0, position: 0 }
  #bytesRead = 0
  #isComplete = false
  /** The size of the file; null for a pipe. */
  readonly byteCount: number | null

  /** @throws ERR_INVALID_ARGUMENT for a directory, and the errors of `stat`. */
  static async open(
    name: string,
    options: InputOptions,
    settings: InputSettings,
  ): Promise<InputFile> {
    const found = name === '-' || settings.stream !== undefined ? null : await stat(name)
    if (found?.isDirectory() === true) {
      const message = `${name} is a directory; name one file, or pipe several into -`
      throw new ClustorError('ERR_INVALID_ARGUMENT', message, { fields: { path: name } })
    }
    return new InputFile(
      { name, byteCount: found?.isFile() === true ? found.size : null },
      options,
      settings,
    )
  }

  private constructor(
    file: Pick<InputFile, 'name' | 'byteCount'>,
    options: InputOptions,
    settings: InputSettings,
  ) {
    this.name = file.name
    this.byteCount = file.byteCount
    this.#options = options
    this.#settings = settings
    this.#report = new InputReport(settings.note)
    this.#recordBytesMax = settings.recordBytesMax ?? 64 * 1024 * 1024
  }

  /** Bytes of the file so far, before unpacking. */
  get bytesRead(): number {
    return this.#bytesRead
  }

  /** Records that were left out. A command exits with 1 if there are any. */
  get skippedCount(): number {
    return this.#report.skippedCount
  }

  /** The names in the header of CSV whose fields are read. A record has no field for an empty value. */
  get columns(): readonly string[] {
    return this.#table?.header ?? []
  }

  /** The records as they are written, a CSV header included. */
  bytes(): AsyncGenerator<RawRecord[]> {
    return this.#read('bytes', parseBytes)
  }

  /** The lines of the file; with a `format`, each record as a line of JSON. */
  lines(): AsyncGenerator<TextRecord[]> {
    return this.#read('text', parseText)
  }

  /** The records with their fields. @param convert may throw RecordError or FileError. */
  objects<Result>(convert: (record: ObjectRecord) => Result): AsyncGenerator<Result[]> {
    return this.#read('fields', (raw, context) => {
      const record = parseObject(raw, context)
      return record && convert(record)
    })
  }

  /** The whole file, up to `recordBytesMax`.
   *  @param problem what to say of a line that cannot be decoded.
   *  @throws ERR_MALFORMED_LINE, ERR_TOO_LARGE. */
  async text(problem = encodingProblem(this.#options.encoding)): Promise<string> {
    const chunks: Buffer[] = []
    let byteCount = 0
    try {
      for await (const chunk of this.#decode()) {
        chunks.push(chunk)
        if ((byteCount += chunk.length) <= this.#recordBytesMax) continue
        const message = `${this.name} has more than ${this.#recordBytesMax} bytes; split it`
        throw new ClustorError('ERR_TOO_LARGE', message)
      }
    } catch (error) {
      throw this.#located(error)
    } finally {
      this.close()
    }
    const bytes = Buffer.concat(chunks)
    if (isUtf8(bytes)) return bytes.toString()
    const lines = bytes.toString('latin1').split(/\r\n?|\n/)
    const lineNumber = 1 + lines.findIndex((line) => !isUtf8(Buffer.from(line, 'latin1')))
    throw this.#error({ lineNumber }, problem)
  }

  /** Leaves a record out, also one that a server refused. @throws ERR_MALFORMED_LINE with `onError: 'stop'`. */
  skip(place: Place, problem: string): void {
    if (this.#isBeforeStart(place)) return
    const error = this.#error(place, problem)
    if (this.#options.onError !== 'continue') throw error
    this.#report.skip(error.message)
  }

  /** Counts a finding for the summary. */
  readonly warn: Warn = (place, finding, advice) => {
    if (!this.#isBeforeStart(place)) this.#report.warn(place, finding, advice)
  }

  /** Prints the warnings and the number of skipped records. */
  summarize(): void {
    this.#report.summarize({
      remarks: this.#table?.mixedColumns ?? [],
      isComplete: this.#isComplete,
    })
  }

  /** Ends a read that is still waiting for a pipe. Leaving a loop over the records closes the file by itself. */
  close(): void {
    this.#stream?.destroy()
  }

  async *#read<Result>(
    use: Use,
    parse: (record: RawRecord, context: ParseContext) => Result | null,
  ): AsyncGenerator<Result[]> {
    const { format, encoding } = this.#options
    try {
      const hints = { name: this.name, format, use, recordBytesMax: this.#recordBytesMax }
      const layout = await detectLayout(this.#decode(), hints)
      const splitter = this.#createSplitter(layout, use)
      if (splitter instanceof CsvSplitter && use !== 'bytes')
        this.#table = await this.#createTable()
      const context = {
        ...this.#settings,
        format: layout.format,
        encoding,
        table: this.#table,
        warn: this.warn,
      }
      for await (const records of split(layout.chunks, splitter)) {
        if (splitter instanceof CsvSplitter)
          this.#table?.prepare(
            records.filter((record) => 'bytes' in record),
            splitter.delimiter,
          )
        yield* this.#parseAll(records, (record) => parse(record, context))
        // A command that stores bytes shows its own progress, by acknowledgements.
        if (use !== 'bytes')
          this.#report.progress(this.byteCount && this.#bytesRead / this.byteCount)
      }
      this.#isComplete = true
    } catch (error) {
      throw this.#located(error)
    } finally {
      this.close()
    }
  }

  /** Records before `fromLine` are parsed too, because they may show the file's date order or decimal mark. */
  *#parseAll<Result>(
    records: readonly Framed[],
    parse: (record: RawRecord) => Result | null,
  ): Generator<Result[]> {
    let results: Result[] = []
    for (const record of records) {
      this.#last = record
      const result = attempt(record, parse)
      if (result === null) continue
      const isWanted = !this.#isBeforeStart(record)
      if (isWanted) this.#report.recordCount += 1
      if (!(result instanceof Error)) {
        if (isWanted) results.push(result)
        continue
      }
      const isFatal = result instanceof FileError
      if (results.length > 0 && (isFatal || this.#options.onError !== 'continue')) {
        yield results
        results = []
      }
      if (isFatal) throw this.#error(record, result.message)
      this.skip(record, result.message)
    }
    if (results.length > 0) yield results
  }

  #decode(): Chunks {
    const stream =
      this.#settings.stream ??
      (this.name === '-'
        ? process.stdin
        : createReadStream(this.name, { highWaterMark: 256 * 1024 }))
    this.#stream = stream
    const count = (chunk: Buffer): void => {
      this.#bytesRead += chunk.length
    }
    async function* counted(): Chunks {
      for await (const chunk of stream as Chunks) {
        count(chunk)
        yield chunk
      }
    }
    return decode(counted(), this.#options.encoding)
  }

  #createSplitter({ format, lineEnds }: Layout, use: Use): Splitter {
    if (format === 'json') return new JsonSplitter(this.#recordBytesMax)
    const lines = new LineSplitter(this.#recordBytesMax, lineEnds)
    if (format !== 'csv' && format !== 'tsv') return lines
    const isVerbatim = use === 'bytes'
    return new CsvSplitter(lines, {
      delimiter: this.#options.delimiter ?? (format === 'tsv' ? '\t' : undefined),
      headerLine: this.#options.headerLine ?? 1,
      rowBytesMax: Math.min(this.#recordBytesMax, isVerbatim ? Infinity : rowBytesMax),
      isVerbatim,
      warn: this.warn,
    })
  }

  async #createTable(): Promise<CsvTable> {
    const { CsvTable } = await import('./csv-table.js')
    const { nameFields = [] } = this.#settings
    return new CsvTable({
      ...this.#settings,
      decimal: this.#options.decimal,
      nameFields,
      warn: this.warn,
    })
  }

  #isBeforeStart({ position }: Place): boolean {
    return position < (this.#options.fromLine ?? 1)
  }

  /** The decoder knows no lines: what it refuses comes after the last record. */
  #located(error: unknown): unknown {
    if (!(error instanceof FileError)) return error
    return this.#error({ lineNumber: this.#last.lineNumber + 1 }, error.message)
  }

  #error(place: Pick<Place, 'lineNumber'> & Partial<Place>, problem: string): ClustorError {
    const { lineNumber, position = lineNumber } = place
    const element = position === lineNumber ? '' : `element ${position}: `
    const message = printable(`${this.name}:${lineNumber}: ${element}${problem}`)
    return new ClustorError('ERR_MALFORMED_LINE', message, {
      fields: { path: this.name, lineNumber },
    })
  }
}

async function* split(chunks: Chunks, splitter: Splitter): AsyncGenerator<Framed[]> {
  for await (const chunk of chunks) yield splitter.push(chunk)
  yield splitter.end()
}

function attempt<Result>(
  record: Framed,
  parse: (record: RawRecord) => Result | null,
): Result | RecordError | FileError | null {
  if ('problem' in record)
    return record.isFatal === true ? new FileError(record.problem) : new RecordError(record.problem)
  try {
    return parse(record)
  } catch (error) {
    if (error instanceof RecordError || error instanceof FileError) return error
    throw error
  }
}
