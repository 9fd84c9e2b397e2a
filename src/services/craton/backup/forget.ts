/** Erasures and revocations in the keys of backups. */
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import path from 'node:path'
import { CratonError } from '../core/errors.js'
import type { Removals } from '../core/removals.js'
import { logNameIn, mergeRemovals, removalsIn, withRemovals } from '../core/removals.js'
import type { Entry } from '../core/state.js'
import { erasedMark } from '../core/state.js'
import type { FoundRemovals } from '../store/carried-removals.js'
import { keysFileOf } from './archive.js'
import { fromLines, keysName, toLines } from './manifest.js'
import type { SourceState } from './source.js'
import type { BackupStore } from './stores.js'
import { openStore } from './stores.js'

/** Takes the keys of erased streams out of a backup, and records the node's erasures and revocations there for a restore.
 *  @param backup an archive, its keys, a destination of `stream`, or the keys in that.
 *  @returns how many keys it lost; null for a backup of another log, which is left as it is.
 *  @throws not_found, invalid_request; what the destination says. */
export async function forgetErased(source: SourceState, backup: string): Promise<number | null> {
  const { store, name, place } = locateKeys(backup)
  const text = await store.getText(name)
  if (text === null) {
    const message = `there are no keys at ${place}; name an archive with its keys beside it, a file of keys, or a destination of craton-backup stream`
    throw new CratonError('not_found', message)
  }
  const before = parseKeys(text, place)
  if (logNameIn(before) !== logNameIn(source.entries)) return null
  const after = withRemovals(before, removalsIn(source.entries))
  if (toLines(after) !== text) await store.putText(name, toLines(after))
  const values = new Map(after)
  return before.filter(([key, value]) => value !== erasedMark && values.get(key) === erasedMark)
    .length
}

/** Searches the backups in some folders, snapshots and destinations of `stream` alike, for the removals of one log. */
export function findRemovalsInBackups(folders: readonly string[], log: string): FoundRemovals {
  const found: Removals[] = []
  const places: string[] = []
  const problems: string[] = []
  const search = (place: string, read: () => void): void => {
    try {
      read()
    } catch (error) {
      problems.push(`${place} could not be searched: ${(error as Error).message}`)
    }
  }
  const readKeys = (file: string): void => {
    const entries = parseKeys(readFileSync(file, 'utf8'), file)
    if (logNameIn(entries) !== log) return
    found.push(removalsIn(entries))
    places.push(file)
  }
  for (const folder of new Set(folders)) {
    search(folder, () => {
      for (const file of keyFilesIn(folder)) search(file, () => readKeys(file))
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

/** @throws invalid_request when the text is not the keys of a backup. */
export function parseKeys(text: string, place: string): Entry[] {
  try {
    const entries = fromLines(text)
    if (logNameIn(entries) !== null) return entries
  } catch {
    // Refused below.
  }
  throw new CratonError('invalid_request', `${place} does not hold the keys of a backup`)
}
