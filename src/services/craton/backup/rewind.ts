/** The replicated state as it was at an earlier position. */
import { parseHead } from '../core/record.js'
import type { Entry } from '../core/state.js'
import { journalKey } from '../core/state.js'
import { scanSegment, segmentNames } from '../store/scan.js'
import { isWithin } from './state-parts.js'
import type { SourceState } from './source.js'

/** What a backup holds beside its records, keys and ids. */
export interface BackupState {
  /** The positions of erasures, and later cursors if those of the position are not known. */
  readonly state: readonly Entry[]
  /** By their keys in the state; undefined if the log has no journal for that position. */
  readonly cursors: Readonly<Record<string, string>> | undefined
}

/** The largest size up to `wanted` that splits no append. */
export function sizeOfWholeAppends(
  source: SourceState,
  wanted: number,
  logDirectory: string,
): number {
  if (!isJournaled(source, wanted)) return sizeBeforeSameTime(logDirectory, wanted)
  return Math.min(wanted, Number(source.before.get(null) ?? wanted))
}

/** @param size the result of `sizeOfWholeAppends` for the position that `source` was read for. */
export function stateAt(source: SourceState, size: number): BackupState {
  const erasures = source.entries.filter(
    (entry) => entry[0].startsWith('erasure') && isWithin(entry, size),
  )
  const cursors = source.entries
    .filter(([key]) => key.startsWith('cursor/'))
    .map(([key, value]): Entry => [key, source.before.get(key) ?? value])
    .filter(([, value]) => value !== '')
  return isJournaled(source, size)
    ? { state: erasures, cursors: Object.fromEntries(cursors) }
    : {
        state: [...cursors.map((cursor) => clampCursor(cursor, size)), ...erasures],
        cursors: undefined,
      }
}

export const clampCursor = ([key, value]: Entry, size: number): Entry => [
  key,
  String(Math.min(Number(value), size - 1)),
]

/** Whether the journal is complete from a size of the log on. */
export function isJournaled(source: SourceState, size: number): boolean {
  const since = source.entries.find(([key]) => key === journalKey)?.[1]
  return size >= Number(since ?? source.size)
}

/** The records of one append have one time, so a cut between two times is safe. */
function sizeBeforeSameTime(logDirectory: string, wanted: number): number {
  let run = { time: '', first: 0 }
  for (const name of segmentNames(logDirectory)) {
    for (const { head } of scanSegment(logDirectory, name)) {
      const { position, time } = parseHead(head.toString())
      if (time !== run.time) run = { time, first: position }
      if (position === wanted) return run.first
    }
  }
  return wanted
}
