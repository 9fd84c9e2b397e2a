/** Finds the last entry of a backup that was written by a given time. A log object is named by the time of its upload, so the
 *  first objects after that time can begin with earlier entries (docs/reference/backups.md, "Times"). */
import { decodeProposal } from '../../apply/command.js'
import { headerBytes, timeOf } from '../../machine/entries/entries.js'
import { entryKinds } from '../../raft/entry-range.js'
import { asClustorError } from '../../replica/stop-errors.js'
import { lastIndexOf } from '../../snapshot/backup/catalogue.js'
import type { LogPiece } from '../../snapshot/backup/catalogue.js'
import { withEarliestTimes } from '../../snapshot/backup/clock-steps.js'
import type { IndexRange } from '../../snapshot/backup/gaps.js'
import { readHistories } from '../../snapshot/backup/histories.js'
import type { History } from '../../snapshot/backup/histories.js'
import type { BackupPlace, LogObject } from '../../snapshot/backup/partition-backup.js'
import { PayloadCursor } from '../../wal/frames.js'

export interface DatedHistory extends History {
  /** Writes that follow the last entry of that time, and may be earlier too. */
  readonly undated: IndexRange | null
  /** The last entry of that time by the earliest setting of a clock that has stepped; 0 if its times are not in doubt. */
  readonly possibleIndex: number
}

interface DatedEntry {
  readonly index: number
  readonly isWrite: boolean
  /** The entry was written by this time; null if that is unknown. */
  readonly timeMs: number | null
}

interface Period {
  readonly fromMs: number
  readonly untilMs: number
}

/** An entry's own time is that of its proposal. If it is much earlier than the commit, the clock may have stepped back. */
const commitMsMax = 2_000
const dayMs = 24 * 3_600_000

/** As `readHistories`. The part of a log object that was written by `atMs` is listed as a piece of its own. */
export async function readHistoriesAt(
  place: BackupPlace,
  atMs: number | undefined,
): Promise<readonly DatedHistory[]> {
  const dated: DatedHistory[] = []
  for (const history of await readHistories(place)) {
    const { wholeMs, backup } = history
    // An epoch is the time at which it began, and its first upload comes later.
    const hadBegun =
      atMs !== undefined && wholeMs !== null && Math.min(wholeMs, backup.line.epoch) <= atMs
    const split = hadBegun ? await splitAt(history, wholeMs, atMs) : { ...history, undated: null }
    const possibleIndex = atMs === undefined ? 0 : await possibleIndexAt(history, atMs)
    dated.push({ ...split, possibleIndex })
    place.signal?.throwIfAborted()
  }
  return dated
}

/** The time by which the leader of a typed machine had stamped a proposal. A backup does not name its machine, but the same six
 *  bytes of another payload practically never fall into the period. @returns null for a proposal without such a time. */
export function ownTimeOf(entry: Uint8Array, { fromMs, untilMs }: Period): number | null {
  const { payload } = decodeProposal(entry)
  // The stamp is rounded down, and a write that begins in the chosen millisecond is not an earlier one.
  const timeMs = timeOf(payload) + 1
  const isPlausible = timeMs >= fromMs - commitMsMax && timeMs <= untilMs + commitMsMax
  return payload.length > headerBytes && isPlausible ? timeMs : null
}

async function possibleIndexAt(history: History, atMs: number): Promise<number> {
  const earliest = withEarliestTimes(history.asStored, { atMs, nowMs: Date.now() })
  if (earliest === null || earliest.wholeMs === null || earliest.wholeMs > atMs) return 0
  const { last, undated } = await scan({ ...history, ...earliest }, earliest.wholeMs, atMs)
  const uploaded = earliest.pieces.filter(({ storedMs }) => storedMs <= atMs)
  return Math.max(lastIndexOf(uploaded), last?.lastIndex ?? 0, undated?.lastIndex ?? 0)
}

async function splitAt(
  history: History,
  wholeMs: number,
  atMs: number,
): Promise<Omit<DatedHistory, 'possibleIndex'>> {
  const { last, undated } = await scan(history, wholeMs, atMs)
  // A new history begins with the entries of the old one.
  const isInherited = wholeMs > atMs && (last?.storedMs ?? 0) < history.backup.line.epoch
  if (last === null || isInherited) return { ...history, undated }
  const position = history.pieces.findIndex(({ key }) => key === last.key)
  const pieces = history.pieces.toSpliced(position, 0, last)
  return { ...history, pieces, wholeMs: Math.min(wholeMs, last.storedMs), undated }
}

/** Reads the objects that were uploaded after a time, up to their first later entry. */
async function scan(
  history: History,
  wholeMs: number,
  atMs: number,
): Promise<{ last: LogPiece | null; undated: IndexRange | null }> {
  const uploaded = history.pieces.filter(({ storedMs }) => storedMs <= atMs)
  let next = Math.max(lastIndexOf(uploaded) + 1, history.pieces[0]?.firstIndex ?? 0)
  let last: LogPiece | null = null
  let undatedIndex = Infinity
  const result = (): Awaited<ReturnType<typeof scan>> => ({
    last,
    undated: undatedIndex < next ? { firstIndex: undatedIndex, lastIndex: next - 1 } : null,
  })
  /** The entry with which the previous object was begun. */
  let previousIndex = 0
  for (const piece of history.pieces) {
    if (piece.lastIndex < next) continue
    // The next object may date the entries before it. Once one has failed to, the rest of the backup is not read.
    if (piece.firstIndex > next || (undatedIndex < previousIndex && piece.storedMs > wholeMs)) break
    previousIndex = next
    const period = { fromMs: uploaded.at(-1)?.storedMs ?? atMs - dayMs, untilMs: piece.storedMs }
    const object = await readIfDated(history, piece)
    if (object === null)
      return {
        last,
        undated: { firstIndex: Math.min(undatedIndex, next), lastIndex: piece.lastIndex },
      }
    for (const { index, isWrite, timeMs } of entriesOf(object, period, atMs)) {
      if (index < next) continue
      if (timeMs !== null && timeMs > atMs) return result()
      next = index + 1
      if (isWrite) undatedIndex = Math.min(undatedIndex, index)
      if (timeMs === null) continue
      last = { ...piece, lastIndex: index, storedMs: timeMs }
      undatedIndex = Infinity
    }
  }
  return result()
}

/** @returns null if the uploader's clock was wrong, or the object is damaged. The entries before it can still be restored. */
async function readIfDated(
  { asStored, backup }: History,
  piece: LogPiece,
): Promise<LogObject | null> {
  const { shiftMs } = piece
  if (shiftMs === undefined && !asStored.pieces.includes(piece)) return null
  try {
    const { frames, times } = await backup.logObject(piece)
    const marks = times.marks.map((mark) => ({ ...mark, timeMs: mark.timeMs - (shiftMs ?? 0) }))
    return { frames, times: { ...times, marks } }
  } catch (error) {
    if (asClustorError(error).retryable) throw error
    return null
  }
}

function* entriesOf(
  { frames, times }: LogObject,
  period: Period,
  atMs: number,
): Generator<DatedEntry, void> {
  const { firstIndex, runs } = frames.range
  const cursor = new PayloadCursor()
  let index: number = firstIndex
  let markAt = 0
  for (const { kind, count } of runs) {
    const isWrite = kind === entryKinds.normal
    for (const end = index + count; index < end; index++) {
      while ((times.marks[markAt]?.lastIndex ?? Infinity) < index) markAt += 1
      const notedMs = index < times.firstIndex ? undefined : times.marks[markAt]?.timeMs
      // That a follower received an entry after the chosen time does not show that it was acknowledged after it.
      const isInconclusive = index <= (times.receivedIndex ?? 0) && (notedMs ?? 0) > atMs
      const markMs = isInconclusive ? undefined : notedMs
      const plausible = { ...period, fromMs: markMs ?? period.fromMs }
      const ownMs = isWrite
        ? ownTimeOf(cursor.payload(frames, index - firstIndex), plausible)
        : null
      yield {
        index,
        isWrite,
        timeMs: markMs === undefined ? ownMs : Math.min(markMs, ownMs ?? markMs),
      }
    }
  }
}
