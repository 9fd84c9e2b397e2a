/** Reads records by stream or by position, in slices between which Raft gets its turn. */
import { setImmediate } from 'node:timers/promises'
import type { CloudEvent } from '../../core/event.js'
import { parseHead } from '../../core/record.js'
import type { State } from '../../core/state.js'
import { keys, readHead } from '../../core/state.js'
import type { TenantKeys } from '../../keys/tenant-keys.js'
import type { EventLog } from '../../store/event-log.js'
import { damagedRecord, sliceBytes } from '../../store/labels.js'
import type { PositionRange } from '../../store/postings.js'
import type { RawRecord } from '../../store/segments.js'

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
      const records = readAdjacent(log, positions, done, countMax)
      done += records.length
      yield records
      for (const { head, stored } of records) bytes += head.length + stored.length
      if (bytes < sliceBytes) continue
      bytes = 0
      await setImmediate()
    }
  }
}

/** One read of the log: the record at `positions[start]`, and those of the next positions that adjoin it. */
function readAdjacent(
  log: EventLog,
  positions: readonly number[],
  start: number,
  countMax: number,
): RawRecord[] {
  log.requireReadable()
  const first = positions[start] ?? 0
  const step = positions[start + 1] === first - 1 ? -1 : 1
  let count = 1
  while (count < countMax && positions[start + count] === first + count * step) count += 1
  // A read ends at the end of a segment or a slice, and a backward one must reach `first`.
  while (step < 0 && log.pageAt(first - count + 1, count, sliceBytes).count < count)
    count = Math.ceil(count / 2)
  const records = log.read(step < 0 ? first - count + 1 : first, count, sliceBytes)
  if (records.length < (step < 0 ? count : 1)) throw damagedRecord(first)
  return step < 0 ? records.reverse() : records
}

/** A stream's versions lead to its positions, so nothing else is read. */
export function* streamPositions(
  state: State,
  { tenant, stream }: { readonly tenant: number; readonly stream: string },
  { first = 0, last = Infinity, isBackward = false }: Partial<PositionRange> = {},
  fromVersion = 1,
): Generator<number[]> {
  const head = readHead(state, tenant, stream)
  if (head === null) return
  const positionOf = (version: number): number =>
    Number(state.get(keys.version(tenant, stream, version)))
  const low = Math.max(fromVersion, firstAbove(first - 1, head.version, positionOf))
  const high = head.position <= last ? head.version : firstAbove(last, head.version, positionOf) - 1
  for (let done = 0; done <= high - low; done += versionsAtOnce) {
    const length = Math.min(versionsAtOnce, high - low + 1 - done)
    yield Array.from({ length }, (_, step) =>
      positionOf(isBackward ? high - done - step : low + done + step),
    )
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
  async function* positions(): AsyncGenerator<number[]> {
    const erasures = { tenant, stream: tenantKeys.streamId(erasureStream) }
    for await (const records of readRecords(
      log,
      streamPositions(state, erasures, { first: after + 1 }),
    )) {
      for (const record of records) {
        const { stream } = openRecord(state, record, tenant, tenantKeys)?.event.data as {
          stream: string
        }
        yield* streamPositions(state, { tenant, stream })
      }
    }
  }
  yield* readRecords(log, positions())
  log.requireReadable()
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
