/** Erasures and revocations in the keys of backups. */
import { existsSync, readdirSync, statSync } from 'node:fs'
import path from 'node:path'
import { CratonError } from '../core/errors.js'
import type { Removals } from '../core/removals.js'
import { countRemovals, mergeRemovals, removalsBeyond, removedBy } from '../core/removals.js'
import { erasedMark } from '../core/state.js'
import type { FoundRemovals } from '../store/carried-removals.js'
import { keysFileOf } from './archive.js'
import type { Batches } from './entries.js'
import { formatEntries, parseEntries } from './entries.js'
import type { KeysSummary } from './key-files.js'
import { summarizeKeys, withoutRemoved, withRemovals } from './key-files.js'
import { keysFolder, keysName } from './manifest.js'
import type { BackupStore } from './stores.js'
import { openStore, readChunks } from './stores.js'

/** Takes the keys of erased streams out of a backup, and records the node's erasures and revocations there for a restore.
 *  @param backup an archive, its keys, a destination of `stream`, or the keys in that.
 *  @returns how many keys it lost; null for a backup of another log, which is left as it is.
 *  @throws not_found, invalid_request; what the destination says. */
export async function forgetErased(
  { log, removals }: Omit<KeysSummary, 'entries'>,
  backup: string,
): Promise<number | null> {
  const { store, name, place } = locateKeys(backup)
  const chunks = await store.get(name)
  if (chunks === null) {
    const message = `there are no keys at ${place}; name an archive with its keys beside it, a file of keys, or a destination of craton-backup stream`
    throw new CratonError('not_found', message)
  }
  const before = await summarizeKeys(parseEntries(chunks), place)
  if (before.log !== log) return null
  const lacksRemovals = countRemovals(removalsBeyond(removals, before.removals)) > 0
  const added = name === keysName ? await store.list(keysFolder) : []
  const lost = new Set<string>()
  // The marks come first: a stream with neither a key nor a mark would count as unencrypted.
  for (const file of [name, ...added.filter((each) => each.endsWith('.ndjson'))]) {
    const read = async (): Promise<Batches> => parseEntries((await store.get(file)) ?? [])
    const found = await findErasedKeys(await read(), removals)
    for (const key of found) lost.add(key)
    if (found.length === 0 && !(file === name && lacksRemovals)) continue
    const clean = file === name ? withRemovals : withoutRemoved
    await store.put(file, formatEntries(clean(await read(), removals)))
  }
  // An interrupted upload leaves these.
  for (const file of added.filter((each) => each.endsWith('.ndjson.part'))) await store.remove(file)
  return lost.size
}

async function findErasedKeys(batches: Batches, { erased }: Removals): Promise<string[]> {
  const isRemoved = removedBy({ erased, revoked: {} })
  const found: string[] = []
  for await (const batch of batches)
    for (const [key, value] of batch.filter(isRemoved)) if (value !== erasedMark) found.push(key)
  return found
}

/** Searches the backups in some folders, snapshots and destinations of `stream` alike, for the removals of one log. */
export async function findRemovalsInBackups(
  folders: readonly string[],
  log: string,
): Promise<FoundRemovals> {
  const found: Removals[] = []
  const places: string[] = []
  const problems: string[] = []
  const search = async (place: string, read: () => Promise<void>): Promise<void> => {
    try {
      await read()
    } catch (error) {
      problems.push(`${place} could not be searched: ${(error as Error).message}`)
    }
  }
  const readKeys = async (file: string): Promise<void> => {
    const summary = await summarizeKeys(parseEntries(readChunks(file)), file)
    if (summary.log !== log) return
    found.push(summary.removals)
    places.push(file)
  }
  for (const folder of new Set(folders)) {
    await search(folder, async () => {
      for (const file of keyFilesIn(folder)) await search(file, () => readKeys(file))
    })
  }
  return { removals: mergeRemovals(...found), places, problems }
}

const isKeysFile = (name: string): boolean =>
  name.endsWith('.keys') || path.basename(name) === keysName

const keyFilesIn = (folder: string): string[] =>
  readdirSync(folder)
    .map((name) => path.join(folder, name, isKeysFile(name) ? '' : keysName))
    .filter((file) => existsSync(file))

function locateKeys(backup: string): {
  readonly store: BackupStore
  readonly name: string
  readonly place: string
} {
  if (backup.includes('://') || statSync(backup, { throwIfNoEntry: false })?.isDirectory() === true)
    return { store: openStore(backup), name: keysName, place: backup }
  const file = isKeysFile(backup) ? backup : keysFileOf(backup)
  return { store: openStore(path.dirname(file)), name: path.basename(file), place: file }
}
