/** The parts of the replicated state that records do not tell. A backup reads each in a pass of its own, the summary first: later
 *  keys and ids cover its position too. */
import type { Entry } from '../core/state.js'
import { journalKey, keys, keysBelow, parseJournalKey, readHead } from '../core/state.js'
import type { KeyRange } from '../store/leveldb/database.js'
import type { StateStore } from '../store/state-store.js'
import { filterEntries } from './entries.js'

/** `summary` has all that grows neither with events nor with streams. */
export const stateParts = ['summary', 'keys', 'ids'] as const

export interface StateQuery {
  readonly part: (typeof stateParts)[number]
  /** The first position that the backup may leave out. The summary has the journal from there on. */
  readonly from?: number | undefined
  /** Only the stream keys or the ids of the records from this position on. */
  readonly since?: number | undefined
}

/** `StateStore.compact` writes these keys for a moment. */
const compactionMarks = [keys.allStreamKeys.from, keys.allTenants.from]
const only = (key: string): KeyRange => ({ from: key, to: `${key}\0` })

/** Reads a part from one moment of the state. */
export function readPart(state: StateStore, query: StateQuery): AsyncGenerator<Entry[]> {
  const { part, since } = query
  const isWanted = partFilter(query)
  const hasNewRecords = ([key]: Entry): boolean => {
    if (part !== 'keys' || since === undefined) return true
    const [, tenant, stream = ''] = key.split('/')
    return (readHead(state, Number(tenant), stream)?.position ?? -1) >= since
  }
  return filterEntries(
    state.batches(...rangesOf(query)),
    (entry) => isWanted(entry) && hasNewRecords(entry),
  )
}

/** Selects a part from any entries. */
export function partFilter(query: StateQuery): (entry: Entry) => boolean {
  const { part, since = 0, from = Infinity } = query
  const ranges = rangesOf(query)
  return ([key, value]) => {
    if (compactionMarks.includes(key)) return false
    if (!ranges.some((range) => key >= range.from && key < range.to)) return false
    if (part !== 'ids') return true
    const position = positionIn(value)
    return position >= since && position < from
  }
}

/** Whether a key belongs to any part; `craton-backup` of an earlier release asks for all at once. */
export const isBackedUp = (key: string, from: number): boolean =>
  /^(founding$|synced$|journal$|tenant|key|cursor|id|erasure)/.test(key) ||
  (parseJournalKey(key)?.size ?? 0) > from

/** Whether an entry names nothing beyond the first `size` records. */
export function isWithin([key, value]: Entry, size: number): boolean {
  if (key.startsWith('id/')) return positionIn(value) < size
  if (key.startsWith('tenant/')) return positionIn(value) <= size
  return !key.startsWith('erasure') || Number(value) < size
}

const positionIn = (value: string): number => (JSON.parse(value) as { position: number }).position

/** In the order of the keys. */
function rangesOf({ part, from, since }: StateQuery): KeyRange[] {
  if (part === 'ids') return [keysBelow('id')]
  if (part === 'keys')
    return since === undefined
      ? [only(keys.founding), keys.allStreamKeys, keys.allTenants]
      : [keys.allStreamKeys]
  return [
    keysBelow('cursor'),
    { from: 'erasure', to: 'erasure0' },
    ...[keys.founding, journalKey, 'synced'].map(only),
    keys.allTenants,
    ...(from === undefined
      ? []
      : [{ from: keys.journal(from + 1), to: keys.journal(Number.MAX_SAFE_INTEGER) }]),
  ]
}
