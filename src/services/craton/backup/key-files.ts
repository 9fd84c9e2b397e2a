/** The files with a backup's wrapped keys. They grow with the number of streams, and are only ever streamed. */
import { CratonError } from '../core/errors.js'
import type { Removals } from '../core/removals.js'
import {
  entriesOf,
  logNameIn,
  mergeRemovals,
  noRemovals,
  removalsIn,
  removedBy,
} from '../core/removals.js'
import type { Entry } from '../core/state.js'
import { erasedMark } from '../core/state.js'
import type { Batches } from './entries.js'
import { concatEntries, filterEntries } from './entries.js'
import type { SourceState } from './source.js'
import { readState } from './source.js'
import { isWithin } from './state-parts.js'

/** All that a file of keys holds, except for the keys of streams. */
export interface KeysSummary {
  readonly log: string
  readonly removals: Removals
  readonly entries: readonly Entry[]
}

/** @throws invalid_request when the entries are not the keys of a backup. */
export async function summarizeKeys(batches: Batches, place: string): Promise<KeysSummary> {
  const entries: Entry[] = []
  try {
    for await (const batch of batches) entries.push(...batch.filter((entry) => !isStreamKey(entry)))
    const log = logNameIn(entries)
    if (log !== null) return { log, removals: removalsIn(entries), entries }
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error
  }
  throw new CratonError('invalid_request', `${place} does not hold the keys of a backup`)
}

/** The entries of a summary that a file still has, if it is cut off. */
export async function salvageSummary(batches: Batches): Promise<Entry[]> {
  const entries: Entry[] = []
  try {
    for await (const batch of batches) entries.push(...batch.filter((entry) => !isStreamKey(entry)))
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error
  }
  return entries
}

export const isStreamKey = ([key, value]: Entry): boolean =>
  key.startsWith('key/') && value !== erasedMark

/** All erasures and revocations that a node knows of. */
export async function readRemovals({
  dataDirectory,
  removals,
}: SourceState): Promise<Omit<KeysSummary, 'entries'>> {
  const own = await summarizeKeys(readState(dataDirectory, { part: 'keys' }), dataDirectory)
  return { log: own.log, removals: mergeRemovals(own.removals, removals) }
}

/** A node's keys for a backup of `size` records. @param more removals that the node may not know of. */
export function keysAt(source: SourceState, size: number, more = noRemovals): Batches {
  const all = readState(source.dataDirectory, { part: 'keys' })
  return withRemovals(
    filterEntries(all, (entry) => isWithin(entry, size)),
    mergeRemovals(source.removals, more),
  )
}

/** The entries with marks in place of erased keys, and with the revocations. */
export function withRemovals(batches: Batches, removals: Removals): Batches {
  return concatEntries(withoutRemoved(batches, removals), [entriesOf(removals)])
}

export function withoutRemoved(batches: Batches, removals: Removals): Batches {
  const isRemoved = removedBy(removals)
  return filterEntries(batches, (entry) => !isRemoved(entry))
}
