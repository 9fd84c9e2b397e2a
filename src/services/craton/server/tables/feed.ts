import { parseHead } from '../../core/record.js'
import { erasedMark, erasureKey, keys } from '../../core/state.js'
import type { FeedRecord, Preview, RequestOf } from '../../sql/messages.js'
import type { EventLog } from '../../store/event-log.js'
import type { RawRecord } from '../../store/segments.js'
import type { EventIndex } from '../events/event-index.js'
import { readRecords } from '../events/records.js'

const batchBytesMax = 4 * 1024 * 1024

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
