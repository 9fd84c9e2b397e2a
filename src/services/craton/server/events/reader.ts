import { CratonError } from '../../core/errors.js'
import type { CloudEvent } from '../../core/event.js'
import { parseHead } from '../../core/record.js'
import { erasedPrefix } from '../../core/retention.js'
import { erasedMark, keys, originOf, readHead } from '../../core/state.js'
import type { TenantKeys } from '../../keys/tenant-keys.js'
import type { EventLog } from '../../store/event-log.js'
import type { PositionRange } from '../../store/postings.js'
import type { EventIndex } from './event-index.js'
import { mergePositions } from './merge-positions.js'
import type { OpenedRecord } from './records.js'
import { openRecord, readRecords, readStream } from './records.js'
import type { Tenants } from './tenants.js'

/** An event with its place. */
export interface ReadEvent extends CloudEvent {
  readonly position: string
  readonly version: number
}

export interface EventQuery {
  /** All streams when absent. */
  readonly stream?: string | undefined
  readonly streamPrefix?: string | undefined
  /** Events of any of these types; all when absent. */
  readonly types?: readonly string[] | undefined
  /** With `stream`: this version and later ones. */
  readonly fromVersion?: number | undefined
  /** Positions above this one. */
  readonly after: number
  /** Positions below this one. */
  readonly before?: number | undefined
  /** `backward` begins with the newest event. */
  readonly direction?: 'forward' | 'backward' | undefined
  readonly limit: number
  /** A page ends early once its events take so much. */
  readonly bytesMax?: number
  /** Each event gets the attributes `cratonorigin` and `cratonpseudonym`. */
  readonly isAnnotated?: boolean
}

export interface Page {
  readonly events: readonly ReadEvent[]
  /** The JSON of each event. It is made from the stored text, because serializing a large event costs more than verifying it. */
  readonly texts: readonly string[]
  /** The last position that was looked at: `after` of the next page, or its `before` when reading backward. */
  readonly next: number
  /** The range has no more records. */
  readonly isLast: boolean
}

/** Reads events of a tenant. Of erased streams it gives only what their events retain. */
export class Reader {
  readonly #log: EventLog
  readonly #tenants: Tenants
  readonly #index: EventIndex

  constructor(log: EventLog, tenants: Tenants, index: EventIndex) {
    this.#index = index
    this.#log = log
    this.#tenants = tenants
  }

  async events(tenant: number, query: EventQuery): Promise<Page> {
    const tenantKeys = await this.#tenants.keys(tenant)
    const { stream, after, before = Infinity, limit, bytesMax = Infinity } = query
    const isBackward = query.direction === 'backward'
    const range = { first: after + 1, last: Math.min(before, this.#log.size) - 1, isBackward }
    const { streamPrefix = '', fromVersion } = query
    const { names } = this.#index
    const slices =
      stream === undefined
        ? readRecords(this.#log, this.#find(tenant, tenantKeys, query, range), limit)
        : readStream(
            this.#log,
            { tenant, stream: logName(tenantKeys, stream) },
            { ...range, fromVersion, countFirst: limit },
          )
    const cratonorigin = query.isAnnotated === true ? originOf(this.#log.state) : null
    const events: ReadEvent[] = []
    const texts: string[] = []
    let bytes = 0
    for await (const records of slices) {
      for (const record of records) {
        const { position, stored } = record
        const head = streamPrefix === '' ? null : parseHead(record.head)
        if (head !== null && !names.mayMatch(head, streamPrefix)) continue
        const opened = openRecord(this.#log.state, record, tenant, tenantKeys)
        if (head !== null && opened !== null) names.set(head, opened.event.subject)
        if (opened === null || !matches(opened.event, query)) continue
        const { event, text } = withPlace(opened, position, cratonorigin)
        events.push(event)
        texts.push(text)
        bytes += stored.length
        if (events.length === limit || bytes >= bytesMax)
          return { events, texts, next: position, isLast: false }
      }
    }
    this.#log.requireReadable()
    const next = isBackward ? range.first : Math.max(range.last, after)
    return { events, texts, next, isLast: true }
  }

  /** The number of events that a stream has. */
  async version(tenant: number, stream: string): Promise<number> {
    const id = logName(await this.#tenants.keys(tenant), stream)
    return readHead(this.#log.state, tenant, id)?.version ?? 0
  }

  /** The error for a reader of an erased stream; null if the stream is not erased. */
  async erasedError(tenant: number, stream: string): Promise<CratonError | null> {
    const pseudonym = (await this.#tenants.keys(tenant)).streamId(stream)
    if (this.#log.state.get(keys.streamKeys(tenant, pseudonym)) !== erasedMark) return null
    return new CratonError('erased', `stream ${stream} was erased`, { pseudonym })
  }

  /** The positions that may match a query of several streams. */
  #find(
    tenant: number,
    tenantKeys: TenantKeys,
    { types, streamPrefix = '' }: EventQuery,
    range: PositionRange,
  ): AsyncIterable<number[]> {
    const typeTags = types?.map((type) => tenantKeys.typeTag(type)) ?? [undefined]
    const lists = typeTags.map((typeTag) => this.#index.find({ tenant, typeTag }, range))
    const [first] = lists
    const found = first !== undefined && lists.length === 1 ? first : mergePositions(lists, range)
    if (streamPrefix === '') return found
    return this.#index.inCategory(found, { tenant, tenantKeys, prefix: streamPrefix })
  }
}

/** What erased events retain is read under the name that the log has for their stream. */
export const logName = (tenantKeys: TenantKeys, stream: string): string =>
  stream.startsWith(erasedPrefix) ? stream.slice(erasedPrefix.length) : tenantKeys.streamId(stream)

const addedFields = ['position', 'version', 'cratonorigin', 'cratonpseudonym']

/** Adds its place to an opened event and to its JSON. The fields replace attributes of the same names.
 *  @param origin null unless the event is to be annotated. */
function withPlace(
  { event, text, version, pseudonym }: OpenedRecord,
  position: number,
  origin: string | null,
): { readonly event: ReadEvent; readonly text: string } {
  const replacesAttribute = addedFields.some((name) => name in event)
  // A copy of the event would cost as much as a hash of it.
  const placed = event as CloudEvent & { position: string; version: number }
  placed.position = String(position)
  placed.version = version
  let fields = `"position":"${position}","version":${version}`
  if (origin !== null) {
    const notes = { cratonorigin: origin, cratonpseudonym: pseudonym }
    Object.assign(placed, notes)
    fields += `,${JSON.stringify(notes).slice(1, -1)}`
  }
  const extended = replacesAttribute ? JSON.stringify(placed) : `${text.slice(0, -1)},${fields}}`
  return { event: placed, text: extended }
}

const matches = (event: CloudEvent, { stream, types, streamPrefix = '' }: EventQuery): boolean =>
  (stream === undefined || event.subject === stream) &&
  (types === undefined || types.includes(event.type)) &&
  event.subject.startsWith(streamPrefix)
