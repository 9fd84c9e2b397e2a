/** Finds where two clusters have written different entries to one line of a backup. That happens when a cluster is started from a copy
 *  of another one's disks: both have the same names and members, so neither can tell which of them is the original. */
import { ClustorError } from '../../base/errors.js'
import { asIndex } from '../../base/ids.js'
import type { LogIndex } from '../../base/ids.js'
import { sliceBatch } from '../../wal/frames.js'
import type { FrameBatch } from '../../wal/replica-log.js'
import { lastIndexOf } from './catalogue.js'
import type { LogPiece } from './catalogue.js'
import type { Fork, LineListing, LogObject, PartitionBackup } from './partition-backup.js'

/** The log of the leader that uploads. */
export interface OwnLog {
  firstIndex(): LogIndex
  lastIndex(): LogIndex
  read(firstIndex: LogIndex, lastIndex: LogIndex, bytesMax: number): Promise<FrameBatch>
}

const readBytesMax = 8 * 1024 * 1024

/** Continues a sentence that begins with the backup. */
export const describeFork = ({ firstIndex, sharedMs }: Fork): string =>
  `has had two writers since ${new Date(sharedMs).toISOString()}: another copy of this cluster has a different log from entry ${firstIndex} on`

export const earliestFork = (forks: readonly (Fork | null)[]): Fork | null =>
  forks
    .filter((fork) => fork !== null)
    .toSorted((a, b) => a.firstIndex - b.firstIndex || a.sharedMs - b.sharedMs)[0] ?? null

/** The earliest fork that a leader has recorded, or that two objects with the same entries show.
 *  @param compared the pairs of objects that an earlier call has found equal; this call adds its own. */
export async function findFork(
  backup: PartitionBackup,
  { pieces, forks }: LineListing,
  compared = new Set<string>(),
): Promise<Fork | null> {
  if (forks.length > 0) return earliestFork(forks)
  let longest: LogPiece | undefined
  for (const piece of pieces) {
    const other = longest
    if (piece.lastIndex > (longest?.lastIndex ?? 0)) longest = piece
    if (other === undefined || other.lastIndex < piece.firstIndex) continue
    const pair = `${other.key} ${piece.key}`
    if (compared.has(pair)) continue
    const [a, b] = [await readIfIntact(backup, other), await readIfIntact(backup, piece)]
    const index = a && b && firstDifference(a.frames, b.frames)
    if (a && b && index !== null)
      return earliestFork([forkAt(index, a, pieces), forkAt(index, b, pieces)])
    compared.add(pair)
  }
  return null
}

/** A leader has every committed entry (Raft §5.4), unless its cluster is a copy, or all of its disks were put back to an earlier day.
 *  @returns where the backup leaves the leader's log; null if its last object agrees with that log. */
export async function findContradiction(
  backup: PartitionBackup,
  { pieces, forks }: LineListing,
  log: OwnLog,
): Promise<Fork | null> {
  const sorted = pieces.toSorted((a, b) => a.lastIndex - b.lastIndex)
  const compare = (position: number): Promise<Fork | null> =>
    compareWithLog(backup, sorted[position], { log, pieces })
  let found = await compare(sorted.length - 1)
  if (found === null) return null
  const recorded = earliestFork(forks)
  if (recorded !== null) return earliestFork([recorded, found])
  for (let [low, high] = [0, sorted.length - 1]; low < high;) {
    const middle = (low + high) >> 1
    const fork = await compare(middle)
    if (fork === null) low = middle + 1
    else [high, found] = [middle, fork]
  }
  return found
}

async function compareWithLog(
  backup: PartitionBackup,
  piece: LogPiece | undefined,
  { log, pieces }: { readonly log: OwnLog; readonly pieces: readonly LogPiece[] },
): Promise<Fork | null> {
  if (piece === undefined || piece.lastIndex < log.firstIndex()) return null
  const object = await readIfIntact(backup, piece)
  const lastIndex = asIndex(Math.min(piece.lastIndex, log.lastIndex()))
  let next = Math.max(piece.firstIndex, log.firstIndex())
  while (object !== null && next <= lastIndex) {
    const own = await log.read(asIndex(next), lastIndex, readBytesMax)
    const index = firstDifference(own, object.frames)
    if (index !== null) return forkAt(index, object, pieces)
    next = own.range.lastIndex + 1
  }
  if (piece.lastIndex === lastIndex) return null
  return forkAt(Math.max(piece.firstIndex, lastIndex + 1), object, pieces)
}

/** An object that has rotted, or whose key is retired, proves nothing and must not stop the backup. */
const readIfIntact = (backup: PartitionBackup, piece: LogPiece): Promise<LogObject | null> =>
  backup.logObject(piece).catch((error: unknown) => {
    if (error instanceof ClustorError && !error.retryable) return null
    throw error
  })

/** The first entry that both have with different bytes. */
function firstDifference(a: FrameBatch, b: FrameBatch): number | null {
  const first = asIndex(Math.max(a.range.firstIndex, b.range.firstIndex))
  const count = Math.min(a.range.lastIndex, b.range.lastIndex) - first + 1
  if (count <= 0) return null
  const [ours, theirs] = [sliceBatch(a, first, count), sliceBatch(b, first, count)]
  if (Buffer.compare(ours.bytes, theirs.bytes) === 0) return null
  let start = 0
  for (const [position, length] of ours.range.byteLengths.entries()) {
    const end = start + length
    const entryOf = ({ bytes }: FrameBatch): Uint8Array => bytes.subarray(start, end)
    if (Buffer.compare(entryOf(ours), entryOf(theirs)) !== 0) return first + position
    start = end
  }
  return first
}

/** The time is just before the entry was written. Without that time, it is that of the last upload before the entry. */
function forkAt(firstIndex: number, object: LogObject | null, pieces: readonly LogPiece[]): Fork {
  const { firstIndex: datedIndex = Infinity, marks = [] } = object?.times ?? {}
  const mark = marks.find(({ lastIndex }) => lastIndex >= firstIndex)
  if (mark !== undefined && firstIndex >= datedIndex)
    return { firstIndex, sharedMs: Math.floor(mark.timeMs) - 1 }
  const shared = pieces.filter(({ lastIndex }) => lastIndex < firstIndex)
  const sharedIndex = lastIndexOf(shared)
  const lastShared = shared.find(({ lastIndex }) => lastIndex === sharedIndex)
  return { firstIndex, sharedMs: lastShared?.storedMs ?? (pieces[0]?.storedMs ?? 1) - 1 }
}
