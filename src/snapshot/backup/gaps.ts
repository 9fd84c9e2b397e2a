/** Finds the entries that are missing in the log of a backup. Pure. */
import { earliestOf } from './catalogue.js'
import type { Catalogue } from './catalogue.js'

/** Consecutive log entries; both ends are included. */
export interface IndexRange {
  /** The lowest log index in the range. */
  readonly firstIndex: number
  /** The highest log index in the range; equal to `firstIndex` for a single entry. */
  readonly lastIndex: number
}

type Chain = Omit<Catalogue, 'wholeMs'>

/** The entries that are missing between the first restorable entry and the last log object. What precedes the oldest snapshot was
 *  pruned or never uploaded, so it is no gap. Without any snapshot the log must begin with entry 1. */
export function gapsOf(chain: Chain): readonly IndexRange[] {
  const earliest = earliestOf(chain)
  const startsWithLog = earliest === Infinity || chain.pieces[0]?.firstIndex === 1
  const gaps: IndexRange[] = []
  let next = startsWithLog ? 1 : earliest + 1
  for (const { firstIndex, lastIndex } of chain.pieces) {
    if (firstIndex > next) gaps.push({ firstIndex: next, lastIndex: firstIndex - 1 })
    next = Math.max(next, lastIndex + 1)
  }
  return gaps
}

/** The gaps that are damage: all except those that a leader has recorded and a snapshot covers. */
export function unrecordedGaps(
  listing: Chain & { readonly recordedGaps: readonly IndexRange[] },
): readonly IndexRange[] {
  const isRecorded = (gap: IndexRange): boolean =>
    listing.recordedGaps.some(
      ({ firstIndex, lastIndex }) => firstIndex <= gap.firstIndex && lastIndex >= gap.lastIndex,
    )
  return gapsOf(listing).filter((gap) => !isRecorded(gap) || !isBridged(gap, listing))
}

/** Whether a snapshot makes the entries after a gap restorable. */
export const isBridged = ({ lastIndex }: IndexRange, { snapshots }: Chain): boolean =>
  snapshots.some(({ index }) => index >= lastIndex)

export const describeGap = ({ firstIndex, lastIndex }: IndexRange): string =>
  firstIndex === lastIndex
    ? `the backup has a gap: entry ${firstIndex} is missing`
    : `the backup has a gap: entries ${firstIndex} to ${lastIndex} are missing`
