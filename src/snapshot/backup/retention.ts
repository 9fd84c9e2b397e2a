/** Decides what a retention lets go of a backup, and in which order it is deleted. Pure. */
import { highestIndexOf, lastIndexOf } from './catalogue.js'
import type { ArchivedSnapshot } from './catalogue.js'
import { gapsOf, isBridged } from './gaps.js'
import { lastUploadMs } from './histories.js'
import type { History } from './histories.js'

export interface Retention {
  /** Every time from here on stays restorable, milliseconds since 1970; Infinity if only snapshots are counted. */
  readonly restorableFromMs: number
  /** A history that was in use after this time is kept. It is never later than the start of the prune, because a deleted partition
   *  may be undeleted meanwhile. */
  readonly cutoffMs: number
  /** Snapshots that stay in each history that is kept. */
  readonly snapshotCount: number
}

/** What `_control` says of a creation of a partition: it existed within the retention window, or was deleted before it. */
export type CreationFate = 'in-use' | 'deleted' | 'unknown'

/** Object keys. Those of one step may be deleted in any order; a step begins when the one before it is done. */
export type DeletionSteps = readonly (readonly string[])[]

/** Whether the last entry of a history can be restored, as far as the listing tells. */
export const isRestorable = (history: History): boolean =>
  highestIndexOf(history) > 0 && gapsOf(history).every((gap) => isBridged(gap, history))

/** Whether no restore within the retention window would read a history.
 *  @param all the histories of its partition, the newest first. */
export function isExpired(
  history: History,
  all: readonly History[],
  fate: CreationFate,
  { cutoffMs }: Retention,
): boolean {
  const lastMs = lastUploadMs(history)
  if (lastMs > cutoffMs) return false
  if (fate === 'deleted') return true
  return all.slice(0, all.indexOf(history)).some((newer) => {
    if (newer.wholeMs === null || newer.wholeMs > cutoffMs || !isRestorable(newer)) return false
    if (newer.backup.line.created === history.backup.line.created) return true
    // An earlier creation that was undeleted uploads again after the later one has ended.
    return fate === 'unknown' && lastMs < newer.wholeMs
  })
}

/** The snapshots before which everything may be deleted, the newest first. */
export function baseCandidates(
  { snapshots, pieces }: History,
  { restorableFromMs, snapshotCount }: Retention,
): readonly ArchivedSnapshot[] {
  const indexAtStart = lastIndexOf(pieces.filter(({ storedMs }) => storedMs <= restorableFromMs))
  // Two leaders may each have uploaded a snapshot of the same entry.
  const oldestKeptIndex = [...new Set(snapshots.map(({ index }) => index))].at(-snapshotCount) ?? 0
  return snapshots.filter(({ index }) => index <= Math.min(indexAtStart, oldestKeptIndex)).reverse()
}

/** Deletes what precedes a snapshot. Older snapshots and the first log object go first: what is left of the log before the oldest
 *  snapshot is no gap. The log object that holds the snapshot's own entry stays, because it dates the snapshot. */
export function stepsBefore(history: History, base: ArchivedSnapshot): DeletionSteps {
  const isOldSnapshot = (key: string): boolean =>
    Number(/\/snapshots\/(\d+)-\d+\/[^/]+$/.exec(key)?.[1]) < base.index
  const isOldGap = (key: string): boolean =>
    Number(/\/(?:gaps|late)\/\d+-(\d+)(?:-\d+)?$/.exec(key)?.[1]) < base.index
  const pieces = history.pieces.filter(({ lastIndex }) => lastIndex < base.index)
  const keys = history.keys.filter((key) => isOldSnapshot(key) || isOldGap(key))
  return basesFirst(pieces, keys)
}

/** Deletes a whole history. @param options `isLast`: no history of the partition is kept. */
export function stepsOfAll(
  history: History,
  { isLast }: { readonly isLast: boolean },
): DeletionSteps {
  const pieceKeys = new Set(history.pieces.map(({ key }) => key))
  const others = history.keys.filter((key) => !pieceKeys.has(key) && !key.endsWith('/writers'))
  if (!isLast) return basesFirst(history.pieces, others)
  // `verify` still checks this history, so it shrinks from its end and stays restorable.
  return [...[...pieceKeys].reverse().map((key) => [key]), ...basesFirst([], others)]
}

function basesFirst(pieces: History['pieces'], keys: readonly string[]): DeletionSteps {
  const isManifest = (key: string): boolean => key.endsWith('/manifest.json')
  return [
    keys.filter(isManifest),
    pieces.filter(({ firstIndex }) => firstIndex === 1).map(({ key }) => key),
    pieces.filter(({ firstIndex }) => firstIndex > 1).map(({ key }) => key),
    keys.filter((key) => !isManifest(key)),
  ]
}
