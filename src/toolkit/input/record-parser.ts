/** From the bytes of one record to what a command uses. Each function returns null for what is not a record, such as a blank line, and
 *  throws RecordError for a malformed one. */
import { isUtf8 } from 'node:buffer'
import type { CsvTable } from './csv-table.js'
import { compactJson } from './json-values.js'
import type { NumberPolicy } from './long-numbers.js'
import { parseExactJson } from './long-numbers.js'
import type { Format } from './options.js'
import type { Place, RawRecord } from './records.js'
import { RecordError } from './records.js'

/** A record as one line of text. */
export interface TextRecord extends Place {
  /** The line itself for plain text; the record as JSON for other formats. */
  readonly text: string
}

/** A record with fields. `text` is the JSON of `fields`. */
export interface ObjectRecord extends TextRecord {
  /** The parsed JSON object, or the cells of a CSV row by column name. */
  readonly fields: Readonly<Record<string, unknown>>
  /** The JSON as the file has it, before long integers became strings; null for a row of CSV. */
  readonly original: string | null
}

export interface ParseContext extends NumberPolicy {
  readonly format: Format
  readonly encoding: string | undefined
  /** Set for CSV and TSV, unless their bytes are stored. */
  readonly table: CsvTable | null
}

export function parseBytes(record: RawRecord, context: ParseContext): RawRecord | null {
  const { format, encoding, warn } = context
  if (format !== 'ndjson' && format !== 'json') {
    if (encoding !== undefined) checkEncoding(record, encoding)
    else if (!isUtf8(record.bytes))
      warn(
        record,
        'the text is not UTF-8',
        'its bytes are stored unchanged; --encoding converts them',
      )
    return record
  }
  const text = jsonOf(record, context, JSON.parse)?.json
  if (text === undefined) return null
  if (format === 'json') return { ...record, bytes: Buffer.from(text) }
  if (record.lineNumber === 1 && /^\[\s*\{/.test(text))
    warn(record, 'a whole array is stored as one value', '--format json stores each element')
  return record
}

export function parseText(record: RawRecord, context: ParseContext): TextRecord | null {
  if (context.table !== null) return parseObject(record, context)
  const { lineNumber, position } = record
  if (context.format === 'plain') {
    checkEncoding(record, context.encoding)
    return { lineNumber, position, text: record.bytes.toString() }
  }
  const text = jsonOf(record, context, JSON.parse)?.json
  return text === undefined ? null : { lineNumber, position, text }
}

export function parseObject(record: RawRecord, context: ParseContext): ObjectRecord | null {
  const { lineNumber, position } = record
  if (context.table !== null) {
    checkEncoding(record, context.encoding)
    const fields = context.table.read(record)
    return fields && { lineNumber, position, text: JSON.stringify(fields), fields, original: null }
  }
  const found = jsonOf(record, context, (json) => parseExactJson(json, record, context))
  if (found === null) return null
  const { text, value } = found.parsed
  if (typeof value !== 'object' || value === null || Array.isArray(value))
    throw new RecordError('each record must be a JSON object')
  const fields = value as Record<string, unknown>
  const line = context.format === 'json' ? compactJson(text) : text
  return { lineNumber, position, text: line, fields, original: found.json }
}

function jsonOf<Parsed>(
  record: RawRecord,
  { format, encoding }: ParseContext,
  parse: (json: string) => Parsed,
): { json: string; parsed: Parsed } | null {
  checkEncoding(record, encoding)
  // Trimming also drops the byte order marks of files that were concatenated.
  const json = record.bytes.toString().trim()
  if (json === '') return null
  try {
    const parsed = parse(json)
    return { json: format === 'json' ? compactJson(json) : json, parsed }
  } catch (error) {
    if (error instanceof SyntaxError) throw new RecordError(`not JSON: ${error.message}`)
    // Millions of escapes in one string exhaust the stack of a regular expression.
    if (error instanceof RangeError) throw new RecordError('a string is too long; split it')
    throw error
  }
}

function checkEncoding({ bytes }: RawRecord, encoding: string | undefined): void {
  if (!isUtf8(bytes)) throw new RecordError(encodingProblem(encoding))
}

export const encodingProblem = (encoding: string | undefined): string =>
  encoding === undefined
    ? 'not valid UTF-8; save the file as UTF-8, or name its encoding, such as --encoding windows-1252'
    : `not valid ${encoding}; check --encoding`
