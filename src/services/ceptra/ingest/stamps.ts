import type { EventOptions, ObjectRecord } from 'clustor/service'
import { EventFields, RecordError } from 'clustor/service'

/** As seconds these are the years 1973 to 2103. No clock of a shipper shows an earlier time. */
const [secondsMin, secondsMax] = [1e8, 4.2e9]

/** Finds the time where shippers put it: `timestamp` (Vector), `@timestamp` (Elastic Common Schema) and `date` (Fluent Bit). The
 *  user has not named these fields, so a value that is no plausible time is not an error, but ordinary data. */
export class Stamps {
  readonly #options: EventOptions
  readonly #readers = new Map<string, EventFields>()

  constructor(options: EventOptions) {
    this.#options = options
  }

  /** @returns null if the record has none, or if its own `time` or an option decides. */
  read(record: ObjectRecord): number | null {
    const { fields, original } = record
    const { id: idField = 'id', time } = this.#options
    if (time !== undefined) return null
    const hasId = idField !== false && (fields[idField] ?? '') !== ''
    const isCsv = original === null
    const hasTime = isCsv ? Object.keys(fields).some(isTimeColumn) : (fields['time'] ?? '') !== ''
    if (hasTime && (hasId || isCsv)) return null
    const stampMs =
      this.#timeIn(record, 'timestamp') ??
      this.#timeIn(record, '@timestamp') ??
      (isShipperDate(record, { hasId }) ? this.#timeIn(record, 'date') : null)
    // In a parsed log line, `time` may also be a duration.
    return stampMs === null ? null : (this.#timeIn(record, 'time') ?? stampMs)
  }

  /** The time in the first of some fields that has one. */
  readFrom(record: ObjectRecord, names: readonly string[]): number | null {
    return names.map((name) => this.#timeIn(record, name)).find((time) => time !== null) ?? null
  }

  #timeIn(record: ObjectRecord, name: string): number | null {
    const { fields, original } = record
    // Spreadsheets capitalize their headers.
    const isColumn = (key: string): boolean => key.toLowerCase() === name
    const value =
      fields[original === null ? (Object.keys(fields).find(isColumn) ?? name) : name] ?? ''
    if (value === '') return null
    const isSeconds =
      typeof value !== 'object' && Number(value) >= secondsMin && Number(value) < secondsMax
    try {
      const { timeMs } = this.#readerOf(name, isSeconds ? 's' : undefined).read(record)
      return timeMs !== null && timeMs >= secondsMin * 1_000 ? timeMs : null
    } catch (error) {
      if (error instanceof RecordError) return null
      throw error
    }
  }

  #readerOf(time: string, timeUnit: 's' | undefined): EventFields {
    const key = `${time} ${timeUnit ?? ''}`
    let reader = this.#readers.get(key)
    if (reader === undefined) {
      const options = { ...(timeUnit && { timeUnit }), ...this.#options, id: false, time } as const
      reader = new EventFields(options, { id: '', time: '' }, () => undefined)
      this.#readers.set(key, reader)
    }
    return reader
  }
}

const isTimeColumn = (name: string): boolean => name.toLowerCase() === 'time'

/** `date` is often a due date or a birthday. Fluent Bit's has a fraction of a second, or at least a time of day. */
function isShipperDate(
  { fields: { date }, original }: ObjectRecord,
  { hasId }: { hasId: boolean },
): boolean {
  if (original === null || date === undefined) return false
  if (hasId) return typeof date === 'number' && /"date":\d+\.\d/.test(original)
  return typeof date === 'number' || (typeof date === 'string' && /\d:\d\d:\d\d/.test(date))
}
