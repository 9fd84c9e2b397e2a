/** The one mapping from a record to an event. `load`, `backtest` and the HTTP routes use it before anything is proposed, so the log
 *  holds only what the engine's `readEvent` takes. */
import type { EventOptions, FieldCheck, InputFile, ObjectRecord } from 'clustor/service'
import { EventFields, RecordError, quote } from 'clustor/service'
import { decodeData } from '../engine/event-data.js'
import { asLabel } from '../engine/sources.js'
import type { PayloadField } from '../language/payload-fields.js'
import type { Preset, PresetName } from './presets.js'
import { presets, relayedHostFields, usualHostFields } from './presets.js'
import { Stamps } from './stamps.js'
import { withJoinedTime } from './time-columns.js'

/** What a user can say about records, as flags or in the query of a request. */
export interface MappingOptions extends EventOptions {
  /** The program that wrote the records. The other options override it. */
  readonly preset?: PresetName
  /** The sender of records that name none. With a preset, it is the sender of all. */
  readonly source?: string
  /** The field of the payload whose value is the partition key. */
  readonly key?: string
}

interface MappingPorts {
  readonly warn: InputFile['warn']
  /** The fields that bundles read. */
  readonly fields: readonly PayloadField[]
  /** Makes the id of a record that has none. @param timeMs null if it has no time either. */
  readonly deriveId: (record: ObjectRecord, timeMs: number | null) => string
  /** For the summary of a file: what happens without an id or a time, and which fields are missing. */
  readonly fallbacks?: ConstructorParameters<typeof EventFields>[1]
  readonly check?: FieldCheck
}

type Fields = ObjectRecord['fields']

export class EventMapping {
  readonly #options: MappingOptions
  readonly #ports: MappingPorts
  readonly #ids: EventFields
  readonly #times: EventFields
  readonly #stamps: Stamps
  readonly #numberFields: readonly PayloadField[]

  constructor(options: MappingOptions, ports: MappingPorts) {
    const { warn, fields, fallbacks = { id: '', time: '' } } = ports
    this.#options = options
    this.#ports = ports
    this.#ids = new EventFields({ ...options, time: false }, fallbacks, warn)
    this.#times = new EventFields({ ...options, id: false }, fallbacks, warn)
    this.#stamps = new Stamps(options)
    this.#numberFields = fields.filter(({ isNumber, isLabel }) => isNumber && !isLabel)
  }

  /** @returns the event as a line of JSON. @throws RecordError; FileError by `fallbacks.needsTime`. */
  map(record: ObjectRecord): string {
    const decoded = decodeData(this.#toEvent(this.#withNumbers(record)))
    if (typeof decoded === 'string') return decoded
    throw new RecordError(`the event ${decoded.problem}`)
  }

  #toEvent(record: ObjectRecord): string {
    const { fields } = record
    const isCloudEvent = 'specversion' in fields
    const { preset } = this.#options
    if (preset !== undefined && !isCloudEvent) return this.#byPreset(record, presets[preset])
    const stampMs = isCloudEvent ? null : this.#stamps.read(record)
    const timeMs = stampMs ?? this.#timeOf(record)
    const ownId = this.#ids.read(record).id
    const id = ownId ?? this.#ports.deriveId(record, timeMs)
    const { source = '', time: given = null } = fields
    const time = isReadAs(given, timeMs) ? given : timeMs
    const key = this.#keyOf(isCloudEvent ? fields['data'] : fields)
    const isShipped = ownId === null && (stampMs !== null || isLoggerRecord(record))
    const named = source === '' || source === null ? this.#options.source : undefined
    const needsEnvelope =
      isShipped ||
      named !== undefined ||
      typeof source !== 'string' ||
      this.#overwrites(fields, ownId, time)
    if (needsEnvelope && !isCloudEvent) {
      const sender = isShipped
        ? this.#senderOfShipped(fields, { isRelayed: stampMs !== null })
        : (named ?? sourceText(source))
      return this.#wrap(
        record,
        { id, source: sender, time },
        typeof source === 'string' ? source : '',
      )
    }
    // A record that the engine reads correctly stays as it is: the engine compares a repeated event with the first.
    const isSame = fields['id'] === id && time === given && key === undefined
    const event = isSame
      ? fields
      : { ...fields, id, time: time ?? undefined, ...(key !== undefined && { partitionkey: key }) }
    if (!('data_base64' in fields)) {
      this.#ports.check?.check(isCloudEvent ? fields['data'] : event, record)
    }
    return isSame ? record.text : JSON.stringify(event)
  }

  /** A shipper may relay many hosts, so their names come before the option. Its field `source` is a stream or a network peer. */
  #senderOfShipped(fields: Fields, { isRelayed }: { isRelayed: boolean }): string {
    const relayed = isRelayed ? hostOf(fields, relayedHostFields) : undefined
    return (
      relayed ?? this.#options.source ?? hostOf(fields, [...usualHostFields, 'source']) ?? 'unknown'
    )
  }

  /** Whether the id or the time would replace a field of the record's own that has the name of that attribute. */
  #overwrites(
    { id: field = null, time: given = null }: Fields,
    id: string | null,
    time: unknown,
  ): boolean {
    const { id: idField = 'id', time: timeField = 'time' } = this.#options
    return (
      (field !== null && field !== '' && field !== id && (idField !== 'id' || id === null)) ||
      (given !== null && time !== given && timeField !== 'time')
    )
  }

  #byPreset(record: ObjectRecord, { timeFields, hostFields }: Preset): string {
    const options = this.#options
    const time =
      options.time === undefined ? this.#stamps.readFrom(record, timeFields) : this.#timeOf(record)
    if (time === null && options.time === undefined) {
      throw new RecordError(
        `field ${timeFields.map(quote).join(' or ')} does not hold a time; name another field with --time, or pass --no-time`,
      )
    }
    const ownId = options.id === undefined ? null : this.#ids.read(record).id
    const id = ownId ?? this.#ports.deriveId(record, time)
    return this.#wrap(
      record,
      { id, source: options.source ?? hostOf(record.fields, hostFields) ?? 'unknown', time },
      '',
    )
  }

  /** Makes a record the data of a CloudEvent. */
  #wrap(
    record: ObjectRecord,
    { id, source, time }: { id: string; source: string; time: unknown },
    defaultKey: string,
  ): string {
    const { fields } = record
    this.#ports.check?.check(fields, record)
    return JSON.stringify({
      specversion: '1.0',
      id,
      source,
      time: time ?? undefined,
      partitionkey: this.#keyOf(fields) ?? fields['partitionkey'] ?? defaultKey,
      data: fields,
    })
  }

  #timeOf(record: ObjectRecord): number | null {
    return this.#times.read(withJoinedTime(record, this.#options.time)).timeMs
  }

  #keyOf(payload: unknown): string | undefined {
    const { key } = this.#options
    const value = key === undefined ? null : (fieldAt(payload, key) ?? null)
    return value === null ? undefined : asLabel(value)
  }

  /** An integer that is too long for a double has become a string. Where a bundle calculates with it, it stays a number. */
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
      const finding = `field ${quote(field.path.join('.'))} is rounded`
      this.#ports.warn(record, finding, 'a bundle reads it as a number')
    }
    return { ...record, text }
  }
}

/** pino and bunyan write these fields into every record. */
const isLoggerRecord = ({ fields }: ObjectRecord): boolean =>
  'hostname' in fields &&
  'time' in fields &&
  ('msg' in fields || 'pid' in fields) &&
  !('source' in fields)

/** Log formats write a dash for a missing value. */
const isName = (value: unknown): value is string =>
  typeof value === 'string' && value !== '' && value !== '-'

const hostOf = (fields: unknown, paths: readonly string[]): string | undefined =>
  paths.map((path) => fieldAt(fields, path)).find(isName)

function sourceText(source: unknown): string {
  if (source === null || source === '') return 'file'
  return typeof source === 'string' ? source : JSON.stringify(source)
}

/** The sender of a record that cannot become an event, for reports. */
export function senderOfInvalid(record: unknown, { source, preset }: MappingOptions): string {
  if (preset !== undefined) return source ?? hostOf(record, presets[preset].hostFields) ?? ''
  return hostOf(record, usualHostFields) ?? source ?? hostOf(record, ['source']) ?? ''
}

const member = (value: unknown, name: string): unknown =>
  typeof value === 'object' && value !== null && Object.hasOwn(value, name)
    ? (value as Fields)[name]
    : undefined

/** The value at a path such as `resource.host.name`, in which a name may contain dots. */
function fieldAt(value: unknown, path: string): unknown {
  let found = member(value, path)
  for (
    let dot = path.indexOf('.');
    found === undefined && dot >= 0;
    dot = path.indexOf('.', dot + 1)
  ) {
    const inner = member(value, path.slice(0, dot))
    if (inner !== undefined) found = fieldAt(inner, path.slice(dot + 1))
  }
  return found
}

const engineTime = /^\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(?:\.\d+)?(Z|[+-]\d\d(?::?\d\d)?)?$/i

/** Whether the engine's `readEvent` takes a value for this time. */
function isReadAs(value: unknown, timeMs: number | null): boolean {
  if (typeof value !== 'string')
    return (typeof value === 'number' ? Math.trunc(value) : value) === timeMs
  const parts = engineTime.exec(value)
  return parts !== null && Date.parse(parts[1] === undefined ? `${value}Z` : value) === timeMs
}
