import { shellWord } from '../../base/shell-word.js'
import { missingAdvice, similarField } from './field-check.js'
import type { EventOptions } from './options.js'
import type { ObjectRecord } from './record-parser.js'
import type { Warn } from './records.js'
import { FileError, RecordError, quote } from './records.js'
import { TimeReader, finerDigitsOf } from './times.js'

/** The id and the time of a record; null where it has none. */
export interface EventIdentity {
  /** The id as a string; null if it is missing, not a string or number, or turned off. */
  readonly id: string | null
  /** The time in ms since 1970; null if it is missing or turned off. */
  readonly timeMs: number | null
  /** The digits of the time after its milliseconds, unless they are all zero. */
  readonly finerDigits?: string
}

/** What a command does about a record without an id or a time, in the words of its summary. */
interface Fallbacks {
  /** The text of the warning that says what happens to a record without an id. */
  readonly id: string
  /** The text of the warning that says what happens to a record without a time. */
  readonly time: string
  /** Without times the result would be wrong: refuse a file that seems to have them under another name. */
  readonly needsTime?: boolean
}

const timeNames = /time|date|^@?ts$|_at$|^created$|^when$/i

/** Reads the id and the time of each record of one file. */
export class EventFields {
  readonly #options: EventOptions
  readonly #fallbacks: Fallbacks
  readonly #warn: Warn
  readonly #times: TimeReader
  #hasSeenTime = false

  /** The fields that `read` looks at. */
  static namesOf({ id = 'id', time = 'time' }: EventOptions): string[] {
    return [id, time].filter((name) => name !== false)
  }

  /** Use one instance for each file, because it remembers the date order that it infers. */
  constructor(options: EventOptions, fallbacks: Fallbacks, warn: Warn) {
    this.#options = options
    this.#fallbacks = fallbacks
    this.#warn = warn
    this.#times = new TimeReader(options, warn)
  }

  /** @throws RecordError for a time that is not understood, and for a missing field that an option names; FileError by `needsTime`. */
  read(record: ObjectRecord): EventIdentity {
    const time = this.#readTime(record) ?? { timeMs: null }
    return { id: this.#readId(record), ...time }
  }

  #readId(record: ObjectRecord): string | null {
    const { id: name = 'id' } = this.#options
    if (name === false) return null
    const value = valueOf(record, name)
    if (typeof value === 'string' || typeof value === 'number') return String(value)
    const finding = `field ${quote(name)} is ${value === null ? 'missing' : 'not a string or a number'}`
    if (this.#options.id !== undefined)
      throw new RecordError(`${finding} (--id)${missingAdvice(record.fields, name, '; ')}`)
    const similar = similarField(record.fields, name) ?? 'FIELD'
    this.#warn(
      record,
      finding,
      `${this.#fallbacks.id}, unless you pass --id ${shellWord(similar.slice(0, 100))}`,
    )
    return null
  }

  #readTime(record: ObjectRecord): Omit<EventIdentity, 'id'> | null {
    const { time: name = 'time' } = this.#options
    if (name === false) return null
    const value = valueOf(record, name)
    if (value !== null) {
      this.#hasSeenTime = true
      // A small number in CSV is more likely a spreadsheet's day count than milliseconds, and text gets the stricter check.
      const isCell = record.original === null && typeof value === 'number'
      const timeMs = this.#times.read(isCell ? String(value) : value, record)
      const finerDigits = finerDigitsOf(value as string | number, timeMs)
      return finerDigits === '' ? { timeMs } : { timeMs, finerDigits }
    }
    const finding = `field ${quote(name)} is missing`
    if (this.#options.time !== undefined)
      throw new RecordError(`${finding} (--time)${missingAdvice(record.fields, name, '; ')}`)
    const similar = Object.keys(record.fields).find((key) => key !== name && timeNames.test(key))
    const option = `--time ${shellWord(similar?.slice(0, 100) ?? 'FIELD')}`
    if (this.#fallbacks.needsTime === true && similar !== undefined && !this.#hasSeenTime)
      throw new FileError(`${finding}; pass ${option}, or --no-time if the events have none`)
    this.#warn(record, finding, `${this.#fallbacks.time}, unless you pass ${option}`)
    return null
  }
}

/** Spreadsheets capitalize their headers, so a CSV column matches in any case. */
function valueOf({ fields, original }: ObjectRecord, name: string): unknown {
  const isColumn = (key: string): boolean =>
    original === null && key.toLowerCase() === name.toLowerCase()
  const key = Object.hasOwn(fields, name) ? name : Object.keys(fields).find(isColumn)
  return key === undefined || fields[key] === '' ? null : fields[key]
}
