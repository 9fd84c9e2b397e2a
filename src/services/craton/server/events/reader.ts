import { setImmediate } from 'node:timers/promises'
import { CratonError } from '../../core/errors.js'
import type { CloudEvent } from '../../core/event.js'
import type { RecordHead } from '../../core/record.js'
import { parseHead } from '../../core/record.js'
import { erasedMark, keys, readHead } from '../../core/state.js'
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
  /** Positions above this one. */
  readonly after: number
  readonly limit: number
  /** A page ends early once its events take so much. */
  readonly bytesMax?: number
}

/** Events, and the position up to which everything was looked at. */
export interface Page {
  readonly events: readonly ReadEvent[]
  readonly next: number
}

const scanRecords = 1000
const scanBytes = 256 * 1024

/** Reads events of a tenant. Those of erased streams are left out. */
export class Reader {
  readonly #log: EventLog
  readonly #tenants: Tenants

  constructor(log: EventLog, tenants: Tenants) {
    this.#log = log
    this.#tenants = tenants
  }

  async events(tenant: number, query: EventQuery): Promise<Page> {
    const tenantKeys = await this.#tenants.keys(tenant)
    return query.stream === undefined
      ? this.#all(tenant, tenantKeys, query)
      : this.#stream(tenant, tenantKeys, tenantKeys.streamId(query.stream), query)
  }

  /** @throws erased. */
  async assertNotErased(tenant: number, stream: string): Promise<void> {
    const id = (await this.#tenants.keys(tenant)).streamId(stream)
    if (this.#log.state.get(keys.streamKeys(tenant, id)) === erasedMark)
      throw new CratonError('erased', `stream ${stream} was erased`)
  }

  async #all(
    tenant: number,
    tenantKeys: TenantKeys,
    { after, limit, bytesMax = Infinity }: EventQuery,
  ): Promise<Page> {
    const events: ReadEvent[] = []
    let next = after + 1
    let bytes = 0
    for (
      let count = Math.min(limit, scanRecords);
      events.length < limit && bytes < bytesMax;
      count = scanRecords
    ) {
      const records = this.#log.read(next, count, scanBytes)
      if (records.length === 0) break
      for (const record of records) {
        if (events.length === limit) break
        const event = this.#open(record, tenant, tenantKeys)
        next += 1
        if (event === null) continue
        events.push(event)
        bytes += record.stored.length
      }
      // A small tenant's events may be far apart, and Raft shares this thread.
      await setImmediate()
    }
    return { events, next: next - 1 }
  }

  /** A stream's versions lead to its positions, so nothing else is read. */
  #stream(
    tenant: number,
    tenantKeys: TenantKeys,
    stream: string,
    { after, limit, bytesMax = Infinity }: EventQuery,
  ): Page {
    const last = readHead(this.#log.state, tenant, stream)?.version ?? 0
    const positionOf = (version: number): number =>
      Number(this.#log.state.get(keys.version(tenant, stream, version)))
    let version = firstAbove(after, last, positionOf)
    const events: ReadEvent[] = []
    for (
      let bytes = 0;
      version <= last && events.length < limit && bytes < bytesMax;
      version += 1
    ) {
      const [record] = this.#log.read(positionOf(version), 1)
      const event = record === undefined ? null : this.#open(record, tenant, tenantKeys)
      if (event !== null) events.push(event)
      bytes += record?.stored.length ?? 0
    }
    const next = version > last ? this.#log.size - 1 : positionOf(version - 1)
    return { events, next: Math.max(next, after) }
  }

  #open(record: RawRecord, tenant: number, tenantKeys: TenantKeys): ReadEvent | null {
    const head: RecordHead = parseHead(record.head)
    if (head.tenant !== tenant) return null
    const streamKeys = this.#log.state.get(keys.streamKeys(tenant, head.stream))
    const opened = tenantKeys.open(streamKeys, record.stored)
    if (opened === null) return null
    const event = JSON.parse(opened.text) as CloudEvent
    return { ...event, position: String(record.position), version: head.version }
  }
}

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
