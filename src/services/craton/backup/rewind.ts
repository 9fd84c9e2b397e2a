/** The replicated state as it was at an earlier position. */
import { parseHead } from '../core/record.js'
import type { Entry } from '../core/state.js'
import { journalKey, parseJournalKey } from '../core/state.js'
import { scanSegment, segmentNames } from '../store/scan.js'
import { divideState } from './manifest.js'
import type { SourceState } from './source.js'

/** What a backup holds beside its records. */
export interface BackupState {
  readonly keys: readonly Entry[]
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
  const next = laterChanges(source, wanted).find(({ key }) => key === null)
  return Math.min(wanted, Number(next?.before ?? wanted))
}

/** @param size splits no append, and `source` has the journal from there on. */
export function stateAt(source: SourceState, size: number): BackupState {
  const entries = new Map(source.entries)
  for (const { key, before } of laterChanges(source, size).reverse()) {
    if (key === null) continue
    if (before === '') entries.delete(key)
    else entries.set(key, before)
  }
  const cursors = [...entries].filter(([key]) => key.startsWith('cursor/'))
  return {
    ...divideState([...entries], size),
    cursors: isJournaled(source, size) ? Object.fromEntries(cursors) : undefined,
  }
}

function isJournaled(source: SourceState, size: number): boolean {
  const since = source.entries.find(([key]) => key === journalKey)?.[1]
  return size >= Number(since ?? source.size)
}

/** The journal of the commands that ended beyond a size, the oldest first. */
const laterChanges = (
  { entries }: SourceState,
  size: number,
): { readonly key: string | null; readonly before: string }[] =>
  entries.flatMap(([name, before]) => {
    const change = parseJournalKey(name)
    return change !== null && change.size > size ? { key: change.key, before } : []
  })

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
