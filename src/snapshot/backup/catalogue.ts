/** What a backup holds, and how a state is put together from that. Pure. */
import { ClustorError } from '../../base/errors.js'

/** Entries of the log in one object. */
export interface LogPiece {
  readonly key: string
  readonly firstIndex: number
  readonly lastIndex: number
  /** When it was stored or was due to be, milliseconds since 1970: its entries are older. */
  readonly storedMs: number
  /** What a recorded clock step has taken off `storedMs`, and must be taken off the times inside the object. */
  readonly shiftMs?: number
}

/** A snapshot in the archive. */
export interface ArchivedSnapshot {
  readonly key: string
  readonly index: number
  readonly term: number
}

/** What an archive has of one line of a partition. */
export interface Catalogue {
  readonly snapshots: readonly ArchivedSnapshot[]
  readonly pieces: readonly LogPiece[]
  /** Since when everything that the partition held as the line began is there; null while some of it is missing. */
  readonly wholeMs: number | null
}

/** What is to be restored; by default everything. */
export interface RestoreTarget {
  /** The last entry that is wanted. */
  readonly index?: number | undefined
  /** Entries that were written until then, milliseconds since 1970. */
  readonly atMs?: number | undefined
}

/** The newest line that was whole at the time and reaches back to the index. What an older line holds beyond that was given up.
 *  @param catalogues the newest first. @returns its position; the oldest one when none is as wanted. */
export function chooseLine(
  catalogues: readonly Catalogue[],
  { index = Infinity, atMs = Infinity }: RestoreTarget,
): number {
  const found = catalogues.findIndex(
    (each) => each.wholeMs !== null && each.wholeMs <= atMs && earliestOf(each) <= index,
  )
  return found < 0 ? catalogues.length - 1 : found
}

/** The first entry to which a line can be restored; Infinity if there is none. */
export const earliestOf = ({ snapshots, pieces }: Omit<Catalogue, 'wholeMs'>): number =>
  pieces.some(({ firstIndex }) => firstIndex === 1) ? 1 : (snapshots[0]?.index ?? Infinity)

/** What an index, or a moment, can be restored from. */
export interface RestorePlan {
  /** Null: the log from its first entry. */
  readonly snapshot: ArchivedSnapshot | null
  /** In order, without a gap. */
  readonly pieces: readonly LogPiece[]
  /** The last entry that is restored. */
  readonly index: number
}

/** Chooses the newest snapshot and the log behind it, up to what is wanted; by default all.
 *  To restore to a time, pass a catalogue from `withSafeTimes`.
 *  @throws ERR_BACKUP_INCOMPLETE when the backup does not reach there without a gap. */
export function planRestore(
  { snapshots, pieces }: Omit<Catalogue, 'wholeMs'>,
  { index, atMs = Infinity }: RestoreTarget,
): RestorePlan {
  const inTime = pieces.filter(({ storedMs }) => storedMs <= atMs)
  const newest = lastIndexOf(inTime)
  const last =
    index ?? (atMs === Infinity ? Math.max(newest, snapshots.at(-1)?.index ?? 0) : newest)
  const snapshot = snapshots.findLast((each) => each.index <= last) ?? null
  const chosen: LogPiece[] = []
  let next = (snapshot?.index ?? 0) + 1
  // Pieces are in the order of their first entries. Two leaders may have stored the same entries, with other bounds.
  for (const piece of pieces) {
    if (next > last || piece.firstIndex > next) break
    if (piece.lastIndex < next) continue
    chosen.push(piece)
    next = piece.lastIndex + 1
  }
  if (next <= last) throw gap(next, last)
  if (last === 0) throw nothingStored(atMs)
  return { snapshot, pieces: chosen, index: last }
}

/** The objects that hold the entries just before a plan's snapshot, in order and without a gap, up to the snapshot's index.
 *  @param retainMs how long before the last restored entry they may have been stored. */
export function planRetainedLog(
  pieces: readonly LogPiece[],
  { snapshot, pieces: after }: RestorePlan,
  retainMs: number,
): LogPiece[] {
  const chosen: LogPiece[] = []
  let wanted = snapshot?.index ?? 0
  let newestMs = after.at(-1)?.storedMs
  for (const piece of pieces.toReversed()) {
    if (piece.firstIndex > wanted || piece.lastIndex < wanted) continue
    newestMs ??= piece.storedMs
    if (piece.storedMs < newestMs - retainMs) break
    chosen.push(piece)
    wanted = piece.firstIndex - 1
  }
  return chosen.reverse()
}

/** 0 without pieces. Weeks of backup have too many for the arguments of a call. */
export const lastIndexOf = (pieces: readonly LogPiece[]): number =>
  pieces.reduce((last, { lastIndex }) => Math.max(last, lastIndex), 0)

/** The last entry that a line holds, whether or not it can be reached. */
export const highestIndexOf = ({ snapshots, pieces }: Omit<Catalogue, 'wholeMs'>): number =>
  Math.max(snapshots.at(-1)?.index ?? 0, lastIndexOf(pieces))

function gap(from: number, last: number): ClustorError {
  const message = `the backup has no entry ${from}, so ${last} cannot be reached; \`clustor backup list\` says what it has`
  return new ClustorError('ERR_BACKUP_INCOMPLETE', message, { fields: { from, last } })
}

function nothingStored(atMs: number): ClustorError {
  const when = atMs === Infinity ? '' : ` that was stored until ${new Date(atMs).toISOString()}`
  return new ClustorError(
    'ERR_BACKUP_INCOMPLETE',
    `the backup holds nothing of this partition${when}`,
  )
}
