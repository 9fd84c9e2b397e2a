/** Estimates the disk space that a write takes on a replica.
 *
 *  A write takes space twice: its changes in the log, and its pages. The pages are first in a temporary file, whose space their
 *  checkpoint turns into the journal or into the file's growth (native/pages/checkpoint.h). */
import { invariant } from '../../base/invariant.js'
import type { Options } from '../../config/options.js'
import { formatBytes } from '../../config/units.js'
import type { WriteSize } from '../../native/pages.js'
import { partBytesMax } from '../../replica/proposals/executed-entries.js'

/** Bytes on the volume of the database files, and on that of the logs. They may be the same volume. */
export interface Need {
  readonly dataBytes: number
  readonly logBytes: number
}

/** A write for which space is claimed. */
export interface ClaimSize extends WriteSize {
  /** Whether it makes a state in memory smaller. */
  readonly isDeletion?: boolean
}

/** What a voter says about the space for a write. */
export type ClaimResult =
  | { readonly kind: 'room' }
  | { readonly kind: 'short'; readonly missingBytes: number }
  /** Its replica is not running, or it is still freeing space. */
  | { readonly kind: 'unknown' }

/** The log that takes a write. */
interface LogPlace {
  readonly options: Options
  readonly sharesVolume: boolean
  /** What entries can take without any free space. */
  readonly tailFreeBytes: number
}

/** Pages that are not measured may take this share of the space that is known to be free. The log takes at most as much again. */
export const creditShare = 1 / 8

/** Beside the database files, it covers frames, the unused ends of segments, and the growth of the node's reserve. */
const sharedLogOverhead = 1.2
/** A short segment takes this share of the free space (native/wal/store/spare.cc). */
const segmentShare = 1 / 16
/** The journal frames each page, and the file system needs blocks of its own. */
const pageOverhead = 1.02

/** Of proposals that enter the log as they are. The pages that they change are not known. */
export function sizeOfProposals(logBytes: number, growthBytes: number): ClaimSize {
  const addedBytes = Math.max(0, Math.ceil(growthBytes))
  const pageBytes = Math.max(logBytes, addedBytes)
  return { pageBytes, logBytes, unstoredBytes: pageBytes, addedBytes, isDeletion: growthBytes < 0 }
}

export function needOf(size: WriteSize, place: LogPlace): Need {
  const { pageBytes, unstoredBytes } = size
  return {
    dataBytes: checkedBytes('data', unstoredBytes + (pageOverhead - 1) * pageBytes),
    logBytes: checkedBytes('log', newSegmentBytes(size, place)),
  }
}

export function newSegmentBytes(size: WriteSize, place: LogPlace): number {
  const { options, sharesVolume, tailFreeBytes } = place
  const { encoding, appendBytesMax, blockAlignmentBytes, segmentBytes } = options
  const chunkBytes = Math.min(partBytesMax, appendBytesMax)
  // Small changes to many pages make short chunks. With their frames, one whole chunk less fits into a segment.
  const wastedBytes = 8 * size.logBytes < size.pageBytes ? 0 : chunkBytes
  const overhead = sharesVolume
    ? sharedLogOverhead
    : 1 / (1 - Math.min(1 / 4, wastedBytes / segmentBytes))
  const base64 = encoding === 'json' ? 4 / 3 : 1
  const storedBytes = size.logBytes * (overhead * base64 + blockAlignmentBytes / chunkBytes)
  const overflowBytes = storedBytes - tailFreeBytes
  if (overflowBytes <= 0) return 0
  // A block is not split, so the end of the tail stays unused.
  const unusedBytes = Math.min(tailFreeBytes, chunkBytes)
  // Beside the files, the last short segment takes space that the pages need. Elsewhere, the ends of short segments are wasted.
  const shortBytes = sharesVolume ? size.unstoredBytes : Math.min(overflowBytes, segmentBytes) / 2
  return overflowBytes + unusedBytes + segmentShare * shortBytes
}

/** Every comparison with NaN is false, and a negative amount would hide another, so either would admit a write that cannot fit. */
export function checkedBytes(subject: string, bytes: number): number {
  invariant(Number.isFinite(bytes) && bytes >= 0, 'P18', { subject, bytes: String(bytes) })
  return bytes
}

/** Rounds up, so that freeing the printed amount is enough. */
export const describeBytes = (bytes: number): string =>
  formatBytes(Math.ceil(bytes / 2 ** 20) * 2 ** 20)
