/** From the records of a user's file to the lines that `/append` and a backtest take. */
import { createHash, randomUUID } from 'node:crypto'
import path from 'node:path'
import type { EventOptions, InputOptions, ObjectRecord, TextRecord } from 'clustor/service'
import { EventFields, FieldCheck, InputFile, RecordError, quote } from 'clustor/service'
import { decodeData } from '../engine/event-data.js'
import type { Bundle } from '../language/bundle.js'
import type { PayloadField } from '../language/payload-fields.js'
import { payloadFields } from '../language/payload-fields.js'
import { note } from './describe.js'

/** An event as one line of JSON. */
export interface EventLine extends TextRecord {
  /** The line as the file has it, if that is the same event with its long numbers unquoted; else null. */
  readonly unquoted: string | null
}

interface EventFileSettings {
  /** The summary names the fields that these read and the records lack. */
  readonly bundles: readonly Bundle[]
  /** What happens to an event without a time. */
  readonly withoutTime: string
  readonly needsTime?: boolean
  readonly recordBytesMax?: number
}

export class EventFile {
  readonly input: InputFile
  readonly #options: EventOptions
  readonly #identities: EventFields
  readonly #check: FieldCheck
  readonly #numberFields: readonly PayloadField[]
  /** Derived ids repeat when a file is loaded again. Standard input has no name, and the same line twice is two events. */
  readonly #origin: string

  static async open(
    name: string,
    options: InputOptions & EventOptions,
    settings: EventFileSettings,
  ): Promise<EventFile> {
    const fields = payloadFields(settings.bundles)
    const labels = fields.filter(({ isLabel, isNumber }) => isLabel && !isNumber)
    const nameFields = [...EventFields.namesOf(options), ...labels.flatMap((field) => field.path)]
    const input = await InputFile.open(name, options, {
      note,
      ...settings,
      nameFields,
      roundsFractions: true,
    })
    return new EventFile(input, options, { ...settings, fields })
  }

  private constructor(
    input: InputFile,
    options: EventOptions,
    { fields, withoutTime, needsTime = false }: EventFileSettings & { fields: PayloadField[] },
  ) {
    this.input = input
    this.#options = options
    const fallbacks = {
      id: 'an id is derived from the file and the line',
      time: withoutTime,
      needsTime,
    }
    this.#identities = new EventFields(options, fallbacks, input.warn)
    this.#check = new FieldCheck(fields, input.warn)
    this.#numberFields = fields.filter(({ isNumber, isLabel }) => isNumber && !isLabel)
    this.#origin = input.name === '-' ? randomUUID() : path.basename(input.name, '.gz')
  }

  lines(): AsyncGenerator<EventLine[]> {
    return this.input.objects((record) => {
      const { lineNumber, position, original } = record
      const exact = this.#withNumbers(record)
      const text = withDecodedData(this.#toEvent(exact))
      const isQuoted = text === exact.text && original !== null && text !== original
      const isSameEvent = isQuoted && typeof member(JSON.parse(original), 'id') === 'string'
      return { lineNumber, position, text, unquoted: isSameEvent ? original : null }
    })
  }

  /** A record that the engine reads correctly stays as it is, byte for byte: the engine compares a repeated event with the first. */
  #toEvent(record: ObjectRecord): string {
    const { fields } = record
    const identity = this.#identities.read(record)
    const { timeMs } = identity
    const id = identity.id ?? this.#deriveId(record)
    const isCloudEvent = 'specversion' in fields
    const { source = '', time: given = null } = fields
    const time = isReadAs(given, timeMs) ? given : timeMs
    const event =
      fields['id'] === id && time === given ? fields : { ...fields, id, time: time ?? undefined }
    // The envelope keeps a field of the record's own that has the name of an attribute.
    const { id: idField = 'id', time: timeField = 'time' } = this.#options
    const ownId = fields['id'] ?? ''
    const isReplaced =
      (ownId !== '' && ownId !== id && (idField !== 'id' || identity.id === null)) ||
      (given !== null && time !== given && timeField !== 'time')
    if (isCloudEvent || (typeof source === 'string' && !isReplaced)) {
      if (!('data_base64' in fields))
        this.#check.check(isCloudEvent ? fields['data'] : event, record)
      return event === fields ? record.text : JSON.stringify(event)
    }
    this.#check.check(fields, record)
    const name = typeof source === 'string' ? source : source === null ? '' : JSON.stringify(source)
    const partitionkey = fields['partitionkey'] ?? (typeof source === 'string' ? source : '')
    const attributes = {
      id,
      source: name === '' ? 'file' : name,
      time: time ?? undefined,
      partitionkey,
    }
    return JSON.stringify({ specversion: '1.0', ...attributes, data: fields })
  }

  #deriveId({ position, fields }: ObjectRecord): string {
    const digest = createHash('sha256').update(JSON.stringify(fields)).digest('hex')
    return `${this.#origin}:${position}:${digest.slice(0, 12)}`
  }

  /** The reader turns an integer that is too long for a double into a string. Where a bundle calculates with it, it stays a number. */
  #withNumbers(record: ObjectRecord): ObjectRecord {
    if (record.text === record.original || !/"-?\d{16,}"/.test(record.text)) return record
    const prefix = 'specversion' in record.fields ? ['data'] : []
    let { text } = record
    for (const field of this.#numberFields) {
      const names = [...prefix, ...field.path]
      const holder = names.slice(0, -1).reduce<unknown>(member, record.fields)
      const name = names.at(-1) ?? ''
      const value = member(holder, name)
      if (typeof value !== 'string' || !/^-?\d{16,}$/.test(value)) continue
      Object.assign(holder as object, { [name]: Number(value) })
      text = JSON.stringify(record.fields)
      this.input.warn(
        record,
        `field ${quote(field.path.join('.'))} is rounded`,
        'a bundle reads it as a number',
      )
    }
    return { ...record, text }
  }
}

/** Decodes `data_base64` as `/append` does, which a backtest does not pass through. */
function withDecodedData(line: string): string {
  const decoded = decodeData(line)
  if (typeof decoded === 'string') return decoded
  throw new RecordError(`the event ${decoded.problem}`)
}

const member = (value: unknown, name: string): unknown =>
  typeof value === 'object' && value !== null ? (value as Record<string, unknown>)[name] : undefined

const engineTime = /^\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(?:\.\d+)?(Z|[+-]\d\d(?::?\d\d)?)?$/i

/** Whether the engine's `readEvent` takes a value for this time. */
function isReadAs(value: unknown, timeMs: number | null): boolean {
  if (typeof value !== 'string')
    return (typeof value === 'number' ? Math.trunc(value) : value) === timeMs
  const parts = engineTime.exec(value)
  return parts !== null && Date.parse(parts[1] === undefined ? `${value}Z` : value) === timeMs
}
