/** Says which earlier writes a restore to a time may lack (docs/reference/backups.md, "Times"). Pure. */
import { chooseLine, lastIndexOf } from '../../snapshot/backup/catalogue.js'
import type { DatedHistory } from './dated-histories.js'

interface Cut {
  readonly partition: string
  /** The last entry that is restored. */
  readonly index: number
  readonly atMs: number
}

const clockCause = "a clock has stepped, or the backup's times are ahead of this machine's clock"

/** @param siblings the histories of the same creation of the partition, the newest first. */
export function timeWarnings(
  history: DatedHistory,
  siblings: readonly DatedHistory[],
  cut: Cut,
): readonly string[] {
  const newer = siblings.slice(0, siblings.indexOf(history))
  return [
    describeOmission(history, cut),
    describeCorrection(history, cut),
    newer.some(({ possibleIndex }) => possibleIndex > 0)
      ? `a later history may have begun before the chosen time, because ${clockCause}; \`clustor backup list\` shows the histories`
      : null,
  ].flatMap((text) => (text === null ? [] : `${cut.partition}: ${text}`))
}

/** A partition whose creation `_control` leaves out is not restored at all, and so has no warning of its own. */
export function controlTimeWarnings(
  histories: readonly DatedHistory[],
  atMs: number | undefined,
): readonly string[] {
  const history = histories[chooseLine(histories, { atMs })]
  if (history === undefined || atMs === undefined) return []
  const index = lastIndexOf(history.pieces.filter(({ storedMs }) => storedMs <= atMs))
  if (history.possibleIndex <= Math.max(index, history.undated?.lastIndex ?? 0)) return []
  return [
    `partitions, roles and revocations from before the chosen time may be missing, because ${clockCause}; restore a missing partition with --partition`,
  ]
}

function describeOmission(
  { asStored, undated, possibleIndex }: DatedHistory,
  { index, atMs }: Cut,
): string | null {
  const steppedIndex = lastIndexOf(asStored.pieces.filter(({ storedMs }) => storedMs <= atMs))
  if (possibleIndex > Math.max(index, steppedIndex, undated?.lastIndex ?? 0))
    return `entries ${index + 1} to ${possibleIndex} were left out, but may have been written before the chosen time, because ${clockCause}; to include them, use --partition and --index ${possibleIndex}`
  if (steppedIndex > index)
    return `entries ${index + 1} to ${steppedIndex} were left out, because a clock stepped back and their upload time is unknown; to include them, use --partition and --index`
  if (undated === null) return null
  return `entries ${undated.firstIndex} to ${undated.lastIndex} were left out, because they were uploaded after the chosen time and the backup does not say when they were written; to include some, use --partition and --index`
}

function describeCorrection({ pieces }: DatedHistory, { index }: Cut): string | null {
  const { shiftMs = 0 } = pieces.find(({ lastIndex }) => lastIndex >= index) ?? {}
  if (shiftMs === 0) return null
  return `the backup's times around entry ${index} were corrected by ${shiftMs / 1_000} s, because a clock stepped forward and back again`
}
