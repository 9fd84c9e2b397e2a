import { parseHead } from '../../core/record.js'
import { erasedMark, erasureKey, keys } from '../../core/state.js'
import type { FeedRecord, Preview, RequestOf } from '../../sql/messages.js'
import type { EventLog } from '../../store/event-log.js'
import type { RawRecord } from '../../store/segments.js'

/** The tenant of each record that any feed has read, in pages, so that the others need not read it again. */
const owners = new WeakMap<EventLog, Map<number, Float64Array>>()
const pageRecords = 4096
const pagesMax = 512

/** The next records after a position that may be the tenant's, and the position up to which there are no others. */
export function readBatch(
  log: EventLog,
  tenant: number,
  after: number,
  count: number,
): { records: RawRecord[]; upTo: number } {
  const pages = owners.get(log)
  let upTo = after
  for (; upTo + 1 < log.size; upTo += 1) {
    const owner = pages?.get(Math.floor((upTo + 1) / pageRecords))?.[(upTo + 1) % pageRecords] ?? -1
    if (owner === -1 || owner === tenant) break
  }
  const records = log.read(upTo + 1, count)
  return { records, upTo: records.at(-1)?.position ?? upTo }
}

function noteOwner(log: EventLog, position: number, tenant: number): void {
  const pages = owners.get(log) ?? new Map<number, Float64Array>()
  const number = Math.floor(position / pageRecords)
  let page = pages.get(number)
  if (page === undefined) {
    page = new Float64Array(pageRecords).fill(-1)
    owners.set(log, pages.set(number, page))
    if (pages.size > pagesMax) pages.delete(pages.keys().next().value ?? 0)
  }
  page[position % pageRecords] = tenant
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
      noteOwner(log, position, owner)
      if (owner !== tenant) return []
      if (!known.has(stream)) known.set(stream, log.state.get(keys.streamKeys(tenant, stream)))
      return { position, time, version, stored, streamKeys: known.get(stream) }
    })
  const last = log.state.get(erasureKey(tenant))
  const [erasure = null] = last === undefined ? [] : own(log.read(Number(last), 1))
  return { kind: 'take', records: own(records), upTo, erasure: preview?.erasure ?? erasure }
}
