import { parseHead } from '../../core/record.js'
import { erasedMark, erasureKey, keys } from '../../core/state.js'
import type { TenantKeys } from '../../keys/tenant-keys.js'
import type { FeedRecord, Preview, RequestOf } from '../../sql/messages.js'
import type { EventLog } from '../../store/event-log.js'
import type { RawRecord } from '../../store/segments.js'
import type { EventIndex } from '../events/event-index.js'
import { erasedRecords, readRecords } from '../events/records.js'

const batchBytesMax = 4 * 1024 * 1024
/** Fewer events are replayed in about the time that a copy of their database takes. */
const copiedEventsMin = 5000
const erasedBytesMax = 16 * 1024 * 1024

/** The tenant's next records after a position, and the position up to which it has no others. */
export async function readBatch(
  { log, index, tenant }: { log: EventLog; index: EventIndex; tenant: number },
  after: number,
  count: number,
): Promise<{ records: RawRecord[]; upTo: number }> {
  const range = { first: after + 1, last: log.size - 1, isBackward: false }
  const records: RawRecord[] = []
  let bytes = 0
  for await (const slice of readRecords(log, index.find({ tenant }, range))) {
    for (const record of slice) {
      bytes += record.head.length + record.stored.length
      if (records.push(record) === count || bytes >= batchBytesMax)
        return { records, upTo: record.position }
    }
  }
  log.requireReadable()
  return { records, upTo: Math.max(after, range.last) }
}

/** The records of the streams that were erased after a position; null if replaying the tenant's events is the better way. */
export async function readErased(
  source: { log: EventLog; index: EventIndex; tenant: number },
  tenantKeys: TenantKeys,
  after: number,
): Promise<readonly FeedRecord[] | null> {
  const { log, index, tenant } = source
  let count = 0
  for await (const positions of index.find(
    { tenant },
    { first: 0, last: log.size - 1, isBackward: false },
  )) {
    count += positions.length
    if (count >= copiedEventsMin) break
  }
  if (count < copiedEventsMin) return null
  const records: FeedRecord[] = []
  let bytes = 0
  for await (const slice of erasedRecords(log, tenant, tenantKeys, after)) {
    for (const { stored } of slice) bytes += stored.length
    if (bytes > erasedBytesMax) return null
    records.push(...takeRequest(source, slice, after).records)
  }
  return records
}

/** The request that brings a tenant's database up to the last of these records. @param preview an erasure to pretend. */
export function takeRequest(
  { log, tenant, preview }: { log: EventLog; tenant: number; preview?: Preview | undefined },
  records: readonly RawRecord[],
  upTo: number,
): RequestOf<'take'> {
  const known = new Map<string, string | undefined>()
  if (preview !== undefined) known.set(preview.stream, erasedMark)
  const own = (given: readonly RawRecord[]): FeedRecord[] =>
    given.flatMap(({ position, head, stored }) => {
      const { tenant: owner, time, version, stream } = parseHead(head)
      if (owner !== tenant) return []
      if (!known.has(stream)) known.set(stream, log.state.get(keys.streamKeys(tenant, stream)))
      return { position, time, version, stored, streamKeys: known.get(stream) }
    })
  const last = log.state.get(erasureKey(tenant))
  const [erasure = null] = last === undefined ? [] : own(log.read(Number(last), 1))
  return { kind: 'take', records: own(records), upTo, erasure: preview?.erasure ?? erasure }
}
