/** Writes the state that is new since the last round of a continuous backup (docs/formats.md, "Backups"). */
import { randomBytes } from 'node:crypto'
import { textHash } from '../core/record.js'
import type { Removals } from '../core/removals.js'
import { logNameIn, noRemovals, removalsBeyond, removalsIn } from '../core/removals.js'
import type { Entry } from '../core/state.js'
import { concatEntries, endEntry, formatEntries, parseEntries, toLines } from './entries.js'
import { keysAt, readRemovals, salvageSummary, withoutRemoved } from './key-files.js'
import type { BackupManifest, Increment } from './manifest.js'
import {
  addedKeysName,
  formatManifest,
  idsFolder,
  incrementName,
  incrementsFolder,
  keysFolder,
  keysName,
  manifestName,
  numberOf,
  stateName,
} from './manifest.js'
import { isJournaled } from './rewind.js'
import type { SourceState } from './source.js'
import { readState } from './source.js'
import { isWithin } from './state-parts.js'
import type { BackupStore } from './stores.js'

interface Round {
  readonly store: BackupStore
  readonly source: SourceState
  /** With the new segments, which are shipped, and all cursors. */
  readonly manifest: BackupManifest
  readonly state: readonly Entry[]
  /** The last increment; null for the first, and for one that replaces an incomplete chain. */
  readonly previous: BackupManifest | null
}

/** About 4 MB. */
const idsPerFile = 50_000
const roundDigits = 8

/** The manifest is written last, and files are deleted after it, so an interrupted round leaves the backup of the one before. */
export async function shipIncrement(round: Round): Promise<void> {
  const { store, manifest, previous } = round
  const last = previous?.increment
  const cursors = movedCursors(round)
  const isUnchanged =
    manifest.segments.length === 0 &&
    Object.entries(cursors ?? {}).every(([key, value]) => previous?.cursors?.[key] === value)
  if (isUnchanged && last?.keys_digest === keysDigest(round)) return removeObsolete(store, last)

  const number = String(
    (last === undefined ? await lastRoundIn(store) : numberOf(last.id)) + 1,
  ).padStart(roundDigits, '0')
  const id = `${number}-${randomBytes(4).toString('hex')}`
  const ids = await shipIds(round, id)
  const increment: Increment = {
    id,
    previous: last?.id ?? null,
    last_segment: manifest.segments.at(-1) ?? last?.last_segment ?? null,
    state: changedState(round),
    ids,
    first_day: Math.max(last?.first_day ?? 0, ...ids.map((name) => numberOf(name) - 1)),
    ...(await shipKeys(round, id)),
  }
  const text = formatManifest({ ...manifest, format: 2, cursors, increment })
  await store.put(incrementName(id), [text])
  await store.put(manifestName, [text])
  await removeObsolete(store, increment)
}

/** A new chain continues the numbers of what an earlier one has left, so that those files become obsolete. They may hold keys. */
async function lastRoundIn(store: BackupStore): Promise<number> {
  const names = [...(await store.list(incrementsFolder)), ...(await store.list(keysFolder))]
  return names.reduce((last, name) => Math.max(last, numberOf(name) || 0), 0)
}

/** Replaces `keys.ndjson`. A key that has left the destination never returns to it, whatever this node was restored from.
 *  @returns the removals that the destination had. */
export async function shipAllKeys(
  store: BackupStore,
  source: SourceState,
  size: number,
): Promise<Removals> {
  const shipped = await salvageSummary(parseEntries((await store.get(keysName)) ?? []))
  const removals =
    logNameIn(shipped) === logNameIn(source.entries) ? removalsIn(shipped) : noRemovals
  await store.put(keysName, formatEntries(keysAt(source, size, removals)))
  return removals
}

async function shipKeys(
  round: Round,
  id: string,
): Promise<Pick<Increment, 'keys_round' | 'keys_digest'>> {
  const { store, source, manifest, previous } = round
  const size = manifest.position + 1
  const digest = keysDigest(round)
  if (previous?.increment?.keys_digest === digest) {
    const added = readState(source.dataDirectory, {
      part: 'keys',
      since: previous.position + 1,
      from: size,
    })
    await store.put(
      addedKeysName(id),
      formatEntries(concatEntries(withoutRemoved(added, source.removals), [[endEntry]])),
    )
    return { keys_round: previous.increment.keys_round, keys_digest: digest }
  }
  const shipped = await shipAllKeys(store, source, size)
  // Added keys are not compared with the destination, so the node must know all of its erasures.
  const knowsAll =
    shipped.erased.length === 0 ||
    removalsBeyond(shipped, (await readRemovals(source)).removals).erased.length === 0
  return { keys_round: numberOf(id), keys_digest: knowsAll ? digest : null }
}

/** Changes with everything that requires writing `keys.ndjson` again. */
export function keysDigest({ source, manifest }: Pick<Round, 'source' | 'manifest'>): string {
  const entries = source.entries.filter(
    (entry) =>
      entry[0].startsWith('erasure') ||
      (/^(founding|tenant)/.test(entry[0]) && isWithin(entry, manifest.position + 1)),
  )
  return textHash(JSON.stringify([entries, source.removals]))
}

/** @returns the files. Each has the ids of one day, and is deleted when those expire. */
async function shipIds(
  { store, source, manifest, previous }: Round,
  id: string,
): Promise<string[]> {
  const names: string[] = []
  const lines: string[] = []
  let day = ''
  const finishFile = async (): Promise<void> => {
    if (lines.length === 0) return
    const name = `${idsFolder}/${day}-${id}-${names.length}.ndjson`
    await store.put(name, [lines.splice(0).join(''), toLines([endEntry])])
    names.push(name)
  }
  const since = previous === null ? undefined : previous.position + 1
  for await (const batch of readState(source.dataDirectory, {
    part: 'ids',
    since,
    from: manifest.position + 1,
  })) {
    for (const entry of batch) {
      const [, ownDay = ''] = entry[0].split('/', 2)
      if (ownDay !== day || lines.length === idsPerFile) await finishFile()
      day = ownDay
      lines.push(toLines([entry]))
    }
  }
  await finishFile()
  return names
}

function movedCursors({
  source,
  manifest: { cursors },
  previous,
}: Round): BackupManifest['cursors'] {
  if (
    cursors === undefined ||
    previous?.cursors === undefined ||
    !isJournaled(source, previous.position)
  )
    return cursors
  return Object.fromEntries(Object.entries(cursors).filter(([key]) => source.moved.has(key)))
}

/** The position of a tenant's last erasure is shipped with its record. */
function changedState({ state, previous }: Round): Increment['state'] {
  const isShipped = ([key, value]: Entry): boolean =>
    key.startsWith('erasure/') && Number(value) <= (previous?.position ?? -1)
  return Object.fromEntries(state.filter((entry) => !isShipped(entry)))
}

async function removeObsolete(store: BackupStore, increment: Increment): Promise<void> {
  const increments = increment.previous === null ? await store.list(incrementsFolder) : []
  const obsolete = [
    ...increments.filter((name) => numberOf(name) < numberOf(increment.id)),
    // Left by a release that shipped the whole state.
    ...(increment.previous === null ? [stateName] : []),
    ...(await store.list(keysFolder)).filter((name) => numberOf(name) <= increment.keys_round),
    ...(await store.list(idsFolder)).filter((name) => numberOf(name) < increment.first_day),
  ]
  for (const name of obsolete) await store.remove(name)
}
