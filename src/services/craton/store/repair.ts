/** Finds damaged records, and replaces them. Segments are the same everywhere, so a copy that the tree accepts is the right one. The
 *  log is in use meanwhile. */
import { setImmediate } from 'node:timers/promises'
import type { EventLog } from './event-log.js'
import type { LogFiles } from './log-files.js'
import { sliceBytes, toBytes } from './log-files.js'
import type { LogPage, RawRecord } from './segments.js'
import { toRecords } from './segments.js'
import { tileWidth } from './tree-files.js'

/** What others have in a range of a segment, one after the other. `to` null: up to the segment's end. */
export type ReadCopies = (segment: number, from: number, to: number | null) => AsyncIterable<Buffer>

/** Records, and the segment that holds them. */
export interface RepairedPlace {
  readonly segment: number
  readonly first: number
  readonly last: number
}

export interface Repair {
  /** Records that were looked at. */
  readonly positions: number
  readonly repaired: readonly RepairedPlace[]
  /** No member has these as the tree wants them. */
  readonly damaged: readonly RepairedPlace[]
}

export interface RepairStep extends RepairedPlace {
  readonly outcome: 'intact' | 'repaired' | 'damaged'
}

type ByteRange = Pick<LogPage, 'segment' | 'start' | 'end'>

/** Checks and repairs the whole log. */
export async function repairLog(log: EventLog, readCopies: ReadCopies): Promise<Repair> {
  const places = { repaired: [] as RepairedPlace[], damaged: [] as RepairedPlace[] }
  const { size } = log
  for (let position = 0; position < size;) {
    const { outcome, ...place } = await repairFrom(log, position, readCopies)
    if (outcome !== 'intact') addPlace(places[outcome], place)
    position = place.last + 1
    // Between two steps the server answers others.
    await setImmediate()
  }
  return { positions: size, ...places }
}

/** Checks the records from a position of the log on, up to a slice of them. If the first is damaged, it repairs that and the damaged
 *  ones that adjoin it. */
export async function repairFrom(
  log: EventLog,
  first: number,
  readCopies: ReadCopies,
): Promise<RepairStep> {
  const { files } = log
  const countMax = Math.min(tileWidth - (first % tileWidth), log.size - first)
  const { segment, start } = files.segments.pageAt(first, 1)
  const readIntact = (): RawRecord[] => files.readIntact(first, countMax, { bytesMax: sliceBytes })
  const found = readIntact()
  // A record also fails if its leaf is damaged.
  if (first % tileWidth === 0 || found.length === 0) files.tree.scrub(first)
  const intact = found.length > 0 ? found : readIntact()
  const count = intact.length
  if (count > 0) {
    // Reading them together has used only the place of the first.
    files.segments.correctPlaces(segment, start, intact)
    log.damage.remove(first, count)
    if (start === 0 && first > 0) trimSegmentOf(files, first - 1)
    return { outcome: 'intact', segment, first, last: first + count - 1 }
  }
  let damagedCount = 1
  while (damagedCount < countMax && files.readIntact(first + damagedCount, 1).length === 0)
    damagedCount += 1
  const repaired = await replace(log, first, damagedCount, readCopies)
  if (repaired !== null) return { outcome: 'repaired', ...repaired }
  log.files.damaged(first)
  return { outcome: 'damaged', segment, first, last: first + damagedCount - 1 }
}

/** Replaces as many of the records as the first copy has. @returns null if no copy has the first of them. */
async function replace(
  log: EventLog,
  first: number,
  count: number,
  readCopies: ReadCopies,
): Promise<RepairedPlace | null> {
  for await (const [{ segment, start }, bytes] of copiesOf(log.files, first, count, readCopies)) {
    // A snapshot may have replaced the files meanwhile.
    const { files } = log
    const records = files.verified(first, bytes, count)
    if (records.length === 0) continue
    files.segments.overwrite(segment, start, records)
    log.damage.remove(first, records.length)
    return { segment, first, last: first + records.length - 1 }
  }
  return null
}

/** The file `positions` may be what is damaged, so the records are also looked for behind the one before, and in the own segment. */
async function* copiesOf(
  files: LogFiles,
  first: number,
  count: number,
  readCopies: ReadCopies,
): AsyncGenerator<readonly [ByteRange, Buffer]> {
  const { segments } = files
  const place = segments.pageAt(first, 1)
  const possible = rangesBehind(files, first - 1)
  const confirmed = possible.find(
    ({ segment, start }) => segment === place.segment && start === place.start,
  )
  const behind = confirmed === undefined ? possible : [confirmed]
  for (const range of behind) {
    const { segment, start } = range
    const slice = segments.readBytes(segment, start, start + sliceBytes)
    const hasRecord = toRecords(first, slice, 1).length > 0
    yield [range, hasRecord ? slice : segments.readBytes(segment, start, null)]
  }
  // A member refuses a range in which it has damage of its own, but may have the first record.
  const listed = [...new Set([count, 1])].map((wanted) => segments.pageAt(first, wanted))
  for (const range of [...listed, ...behind])
    for await (const bytes of readCopies(range.segment, range.start, range.end))
      yield [range, bytes]
}

/** Where the next record can begin; nothing if this one is damaged. */
function rangesBehind(files: LogFiles, position: number): ByteRange[] {
  if (position < 0) return [{ segment: 0, start: 0, end: null }]
  const records = files.readIntact(position, 1)
  if (records.length === 0) return []
  const { segment, start } = files.segments.pageAt(position, 1)
  return [
    { segment, start: start + toBytes(records).length, end: null },
    { segment: segment + 1, start: 0, end: null },
  ]
}

/** Removes what has been appended to a sealed segment. @param position that of its last record. */
function trimSegmentOf(files: LogFiles, position: number): void {
  const [end] = rangesBehind(files, position)
  if (end !== undefined) files.segments.trim(end.segment, end.start)
}

function addPlace(places: RepairedPlace[], place: RepairedPlace): void {
  const before = places.at(-1)
  if (before?.segment === place.segment && before.last + 1 === place.first)
    places[places.length - 1] = { ...before, last: place.last }
  else places.push(place)
}
