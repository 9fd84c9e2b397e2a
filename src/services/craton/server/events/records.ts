/** Reads records by stream or by position, in slices between which Raft gets its turn. */
import { setImmediate } from 'node:timers/promises'
import type { CloudEvent } from '../../core/event.js'
import { streamVersionOf } from '../../core/record.js'
import { keys, readHead } from '../../core/state.js'
import type { TenantKeys } from '../../keys/tenant-keys.js'
import type { EventLog } from '../../store/event-log.js'
import { unlessDamaged } from '../../store/damage.js'
import { sliceBytes } from '../../store/log-files.js'
import type { PositionRange } from '../../store/postings.js'
import type { RawRecord } from '../../store/segments.js'
import type { StateStore } from '../../store/state-store.js'

export const erasureStream = '$erasures'
const versionsAtOnce = 32

/** The records at some positions, which rise or fall. @param countFirst bounds the first read, which is often the only one. */
export async function* readRecords(
  log: EventLog,
  groups: AsyncIterable<readonly number[]> | Iterable<readonly number[]>,
  countFirst = Infinity,
): AsyncGenerator<RawRecord[]> {
  let countMax = countFirst
  let bytes = 0
  for await (const positions of groups) {
    for (let done = 0; done < positions.length; countMax *= 2) {
      const records = readSlice(log, positions, done, countMax)
      done += records.length
      yield records
      bytes += bytesOf(records)
      if (bytes < sliceBytes) continue
      bytes = 0
      await setImmediate()
    }
  }
}

/** The records from `positions[start]` on, up to a slice of them. They end before a damaged one, unless that is the first. */
function readSlice(
  log: EventLog,
  positions: readonly number[],
  start: number,
  countMax: number,
): RawRecord[] {
  const slice = readAdjacent(log, positions, start, countMax)
  const count = Math.min(countMax, positions.length - start)
  for (let bytes = bytesOf(slice); slice.length < count && bytes < sliceBytes;) {
    const records = unlessDamaged(() =>
      readAdjacent(log, positions, start + slice.length, count - slice.length),
    )
    if (records === undefined || records.length === 0) break
    for (const record of records) slice.push(record)
    bytes += bytesOf(records)
  }
  return slice
}

const bytesOf = (records: readonly RawRecord[]): number =>
  records.reduce((sum, { head, stored }) => sum + head.length + stored.length, 0)

/** One read of the log: the record at `positions[start]`, and those of the next positions that adjoin it. */
function readAdjacent(
  log: EventLog,
  positions: readonly number[],
  start: number,
  countMax: number,
): RawRecord[] {
  const first = positions[start] ?? 0
  const step = positions[start + 1] === first - 1 ? -1 : 1
  let count = 1
  while (count < countMax && positions[start + count] === first + count * step) count += 1
  if (step > 0) return log.read(first, count, sliceBytes)
  // A read ends at the end of a segment or a slice, or before damage, and a backward one must reach `first`.
  for (; count > 1; count = Math.ceil(count / 2)) {
    const from = first - count + 1
    if (log.files.segments.pageAt(from, count, sliceBytes).count < count) continue
    const records = unlessDamaged(() => log.read(from, count, sliceBytes))
    if (records?.length === count) return records.reverse()
  }
  return log.read(first, 1)
}

interface LoggedStream {
  readonly tenant: number
  readonly stream: string
}

interface StreamRange extends Partial<PositionRange> {
  readonly fromVersion?: number | undefined
  /** See `readRecords`. */
  readonly countFirst?: number
}

/** The records of a stream. Its versions lead to their positions, so nothing else is read.
 *  @throws log_damaged, also if the state leads to another record. */
export async function* readStream(
  log: EventLog,
  { tenant, stream }: LoggedStream,
  { first = 0, last = Infinity, isBackward = false, fromVersion = 1, countFirst }: StreamRange = {},
): AsyncGenerator<RawRecord[]> {
  const { state } = log
  const doubt = (version: number): Error => {
    log.requireReadable()
    return state.doubt(`it has lost version ${version} of a stream`)
  }
  const positionOf = (version: number): number => {
    const position = Number(state.get(keys.version(tenant, stream, version)))
    if (Number.isInteger(position) && position >= 0 && position < log.size) return position
    throw doubt(version)
  }
  const head = readHead(state, tenant, stream) ?? { version: 0, position: -1 }
  const above = first === 0 ? 1 : firstAbove(first - 1, head.version, positionOf)
  const low = Math.max(fromVersion, above)
  const high = head.position <= last ? head.version : firstAbove(last, head.version, positionOf) - 1
  const versionAt = (order: number): number => (isBackward ? high - order : low + order)
  function* positions(): Generator<number[]> {
    for (let done = 0; done <= high - low; done += versionsAtOnce) {
      const length = Math.min(versionsAtOnce, high - low + 1 - done)
      yield Array.from({ length }, (_, step) => positionOf(versionAt(done + step)))
    }
  }
  let order = 0
  for await (const records of readRecords(log, positions(), countFirst)) {
    for (const record of records) {
      const version = versionAt(order++)
      const found = streamVersionOf(record.head)
      if (found.tenant !== tenant || found.stream !== stream || found.version !== version)
        throw doubt(version)
    }
    yield records
  }
}

/** The records of the streams that a tenant erased after a position. */
export async function* erasedRecords(
  log: EventLog,
  tenant: number,
  tenantKeys: TenantKeys,
  after: number,
): AsyncGenerator<RawRecord[]> {
  const { state } = log
  const erasures = { tenant, stream: tenantKeys.streamId(erasureStream) }
  for await (const records of readStream(log, erasures, { first: after + 1 })) {
    for (const record of records) {
      const { stream } = openRecord(state, record, tenant, tenantKeys)?.event.data as {
        stream: string
      }
      yield* readStream(log, { tenant, stream })
    }
  }
  log.requireReadable()
}

export interface OpenedRecord {
  readonly event: CloudEvent
  /** The event as it is stored, in canonical JSON. */
  readonly text: string
  readonly version: number
  readonly pseudonym: string
}

/** The event in a record; null when it is another tenant's, or erased and retains nothing. */
export function openRecord(
  state: StateStore,
  record: RawRecord,
  tenant: number,
  tenantKeys: TenantKeys,
): OpenedRecord | null {
  const head = streamVersionOf(record.head)
  if (head.tenant !== tenant) return null
  const streamKeys = state.get(keys.streamKeys(tenant, head.stream))
  try {
    const text = tenantKeys.read(streamKeys, record.stored)
    if (text === null) return null
    const event = JSON.parse(text) as CloudEvent
    return { event, text, version: head.version, pseudonym: head.stream }
  } catch {
    // The record has been verified, so the key is at fault.
    const position = String(record.position)
    throw state.doubt(`its key does not open the record at position ${position}`, { position })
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
