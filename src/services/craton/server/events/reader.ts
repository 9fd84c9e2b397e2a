import { setImmediate } from 'node:timers/promises'
import { CratonError } from '../../core/errors.js'
import type { CloudEvent } from '../../core/event.js'
import { parseHead } from '../../core/record.js'
import { erasedPrefix } from '../../core/retention.js'
import type { State } from '../../core/state.js'
import { erasedMark, keys, originOf, readHead } from '../../core/state.js'
import type { TenantKeys } from '../../keys/tenant-keys.js'
import type { EventLog } from '../../store/event-log.js'
import type { RawRecord } from '../../store/segments.js'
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
  readonly type?: string | undefined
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
  /** The last position that was looked at: `after` of the next page, or its `before` when reading backward. */
  readonly next: number
  /** The range has no more records. */
  readonly isLast: boolean
}

/** The positions from `first` to `last`. */
interface Range {
  readonly first: number
  readonly last: number
  readonly isBackward: boolean
}

const scanRecords = 1000
const scanBytes = 256 * 1024

/** Reads events of a tenant. Of erased streams it gives only what their events retain. */
export class Reader {
  readonly #log: EventLog
  readonly #tenants: Tenants

  constructor(log: EventLog, tenants: Tenants) {
    this.#log = log
    this.#tenants = tenants
  }

  async events(tenant: number, query: EventQuery): Promise<Page> {
    const tenantKeys = await this.#tenants.keys(tenant)
    const { stream, after, before = Infinity, limit, bytesMax = Infinity } = query
    const isBackward = query.direction === 'backward'
    const range = { first: after + 1, last: Math.min(before, this.#log.size) - 1, isBackward }
    const records =
      stream === undefined
        ? this.#scan(range, Math.min(limit, scanRecords))
        : this.#ofStream(tenant, logName(tenantKeys, stream), range, query.fromVersion ?? 1)
    const cratonorigin = query.isAnnotated === true ? originOf(this.#log.state) : null
    const events: ReadEvent[] = []
    let bytes = 0
    let work = 0
    for (const record of records) {
      const { position, stored } = record
      const opened = openRecord(this.#log.state, record, tenant, tenantKeys)
      if (opened !== null && matches(opened.event, query)) {
        const { event, version, pseudonym: cratonpseudonym } = opened
        const notes = cratonorigin === null ? null : { cratonorigin, cratonpseudonym }
        events.push({ ...event, position: String(position), version, ...notes })
        bytes += stored.length
        if (events.length === limit || bytes >= bytesMax)
          return { events, next: position, isLast: false }
      }
      work += stored.length
      if (work < scanBytes) continue
      // The wanted events may be far apart, and Raft shares this thread.
      await setImmediate()
      work = 0
    }
    return { events, next: isBackward ? range.first : Math.max(range.last, after), isLast: true }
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

  /** @param countFirst records of the first read, which is often the only one. */
  *#scan({ first, last, isBackward }: Range, countFirst: number): Generator<RawRecord> {
    for (let wanted = countFirst; first <= last; wanted = scanRecords) {
      const count = Math.min(wanted, last - first + 1)
      const records = isBackward
        ? this.#readBackward(last, count)
        : this.#log.read(first, count, scanBytes)
      if (records.length === 0) return
      yield* records
      if (isBackward) last -= records.length
      else first += records.length
    }
  }

  /** One read of the log ends at a segment's end or after some megabytes, and this one must reach `last`. */
  #readBackward(last: number, wanted: number): RawRecord[] {
    let count = wanted
    while (this.#log.pageAt(last - count + 1, count).count < count) count = Math.ceil(count / 2)
    return this.#log.read(last - count + 1, count).reverse()
  }

  /** A stream's versions lead to its positions, so nothing else is read. */
  *#ofStream(
    tenant: number,
    stream: string,
    { first, last, isBackward }: Range,
    fromVersion: number,
  ): Generator<RawRecord> {
    const head = readHead(this.#log.state, tenant, stream)
    if (head === null) return
    const positionOf = (version: number): number =>
      Number(this.#log.state.get(keys.version(tenant, stream, version)))
    const low = Math.max(fromVersion, firstAbove(first - 1, head.version, positionOf))
    const high =
      head.position <= last ? head.version : firstAbove(last, head.version, positionOf) - 1
    for (let step = 0; step <= high - low; step += 1)
      yield* this.#log.read(positionOf(isBackward ? high - step : low + step), 1)
  }
}

/** The event in a record; null when it is another tenant's, or erased and retains nothing. */
export function openRecord(
  state: State,
  record: RawRecord,
  tenant: number,
  tenantKeys: TenantKeys,
): { readonly event: CloudEvent; readonly version: number; readonly pseudonym: string } | null {
  const head = parseHead(record.head)
  if (head.tenant !== tenant) return null
  const text = tenantKeys.read(state.get(keys.streamKeys(tenant, head.stream)), record.stored)
  if (text === null) return null
  return { event: JSON.parse(text) as CloudEvent, version: head.version, pseudonym: head.stream }
}

/** What erased events retain is read under the name that the log has for their stream. */
const logName = (tenantKeys: TenantKeys, stream: string): string =>
  stream.startsWith(erasedPrefix) ? stream.slice(erasedPrefix.length) : tenantKeys.streamId(stream)

const matches = (event: CloudEvent, { stream, type, streamPrefix = '' }: EventQuery): boolean =>
  (stream === undefined || event.subject === stream) &&
  (type === undefined || event.type === type) &&
  event.subject.startsWith(streamPrefix)

/** The first version whose position is above `after`, by halving. */
function firstAbove(after: number, last: number, positionOf: (version: number) => number): number {
  let low = 1
  let high = last + 1
  while (low < high) {
    const middle = Math.floor((low + high) / 2)
    if (positionOf(middle) > after) high = middle
    else low = middle + 1
  }
  return low
}
