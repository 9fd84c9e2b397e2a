import { existsSync, statSync } from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { CratonError } from '../core/errors.js'
import type { Entry } from '../core/state.js'
import { keysFileOf, openArchive } from './archive.js'
import type { Batches, Chunks } from './entries.js'
import { concatEntries, endEntry, parseEntries } from './entries.js'
import type { KeysSummary } from './key-files.js'
import { summarizeKeys } from './key-files.js'
import type { BackupManifest } from './manifest.js'
import {
  addedKeysName,
  incrementName,
  keysFolder,
  keysName,
  manifestName,
  numberOf,
  parseManifest,
  stateName,
} from './manifest.js'
import type { BackupStore } from './stores.js'
import { getText, openStore } from './stores.js'

/** A backup whose segments are on the local disk. */
export interface OpenBackup {
  /** Holds `log/`. */
  readonly directory: string
  /** With the segments and cursors of all increments. */
  readonly manifest: BackupManifest
  readonly keys: KeysSummary
  /** The contents of all key files; can be read once. */
  readonly keyEntries: Batches
  /** The contents of the other files of the state; can be read once. */
  readonly stateEntries: Batches
  /** Where later backups of the same log may be. */
  readonly folders: readonly string[]
}

/** Opens an archive or a destination of `stream`, with the keys that belong to it.
 *  @param folder an empty directory to unpack into.
 *  @throws not_found, invalid_request, log_damaged. */
export async function openBackup(
  source: string,
  folder: string,
  keysFile: string | undefined,
): Promise<OpenBackup> {
  const isArchive = !source.includes('://') && existsSync(source) && statSync(source).isFile()
  if (isArchive) await openArchive(source, folder)
  const origin = openStore(isArchive ? folder : source)
  const { manifest, addedKeys, ids, state } = await readContents(origin, source)
  const local = openStore(folder)
  const file = keysFile ?? (isArchive ? keysFileOf(source) : path.join(folder, keysName))
  const { dir, base } = path.parse(path.resolve(file))
  const keyStore = openStore(dir)
  const beside =
    base === keysName
      ? (await keyStore.list(keysFolder)).filter((name) => name.endsWith('.ndjson'))
      : []
  // Keys that are kept elsewhere may have been moved there together with their folder.
  const ownKeys = addedKeys.filter((name) => !beside.includes(name))
  const stateFiles = manifest.increment === undefined ? [stateName] : ids
  const copy = async (name: string, mode?: number): Promise<void> =>
    local.put(name, await requireFile(origin, name), mode)
  const shippedKeys = isArchive ? null : await origin.get(keysName)
  if (shippedKeys !== null) await local.put(keysName, shippedKeys)
  if (!existsSync(file)) {
    const place = isArchive || keysFile !== undefined ? file : source
    throw new CratonError(
      'not_found',
      `the keys of the backup are not at ${place}; say --keys FILE`,
    )
  }
  if (!isArchive) {
    // A running `stream` may delete keys and ids, so those are fetched first.
    for (const name of [...ownKeys, ...stateFiles]) await copy(name)
    for (const { name } of manifest.segments) await copy(`log/${name}`, 0o666)
  }
  const readAdded = (): Batches =>
    concatEntries(readFiles(keyStore, beside), readFiles(local, ownKeys))
  const sourcePath = source.startsWith('file://') ? fileURLToPath(source) : source
  return {
    directory: folder,
    manifest,
    keys: await summarizeKeys(
      concatEntries(parseEntries(await requireFile(keyStore, base)), readAdded()),
      file,
    ),
    keyEntries: concatEntries(readFiles(keyStore, [base]), readAdded()),
    stateEntries: concatEntries([state], readFiles(local, stateFiles)),
    folders: [
      sourcePath.includes('://') ? folder : path.dirname(path.resolve(sourcePath)),
      ...(keysFile === undefined ? [] : [dir]),
    ],
  }
}

interface Contents {
  readonly manifest: BackupManifest
  readonly addedKeys: readonly string[]
  readonly state: readonly Entry[]
  readonly ids: readonly string[]
}

/** Follows the increments of a backup back to the first. */
async function readContents(store: BackupStore, source: string): Promise<Contents> {
  const text = await getText(store, manifestName)
  if (text === null)
    throw new CratonError('not_found', `there is no backup at ${source}: it has no ${manifestName}`)
  const head = parseManifest(text, manifestName)
  const segments = [...head.segments].reverse()
  const cursors = new Map(Object.entries(head.cursors ?? {}))
  const addedKeys: string[] = []
  const state = new Map<string, string>()
  const ids: string[] = []
  const { keys_round: keysRound = 0, first_day: firstDay = 0 } = head.increment ?? {}
  for (let { increment } = head; increment !== undefined;) {
    const { id, previous } = increment
    if (numberOf(id) > keysRound) addedKeys.push(addedKeysName(id))
    ids.push(...increment.ids.filter((name) => numberOf(name) >= firstDay))
    addMissing(state, increment.state)
    if (previous === null) break
    const name = checkName(incrementName(previous))
    const earlierText = numberOf(previous) < numberOf(id) ? await getText(store, name) : null
    if (earlierText === null) throw missing(name)
    const earlier = parseManifest(earlierText, name)
    segments.push(...earlier.segments.toReversed())
    addMissing(cursors, earlier.cursors ?? {})
    increment = earlier.increment
  }
  for (const name of [...addedKeys, ...ids, ...segments.map((segment) => segment.name)])
    checkName(name)
  const manifest = {
    ...head,
    segments: segments.reverse(),
    cursors: head.cursors && Object.fromEntries(cursors),
  }
  return { manifest, addedKeys: addedKeys.reverse(), ids, state: [...state] }
}

function addMissing(newer: Map<string, string>, older: Readonly<Record<string, string>>): void {
  for (const [key, value] of Object.entries(older)) if (!newer.has(key)) newer.set(key, value)
}

async function* readFiles(store: BackupStore, names: readonly string[]): AsyncGenerator<Entry[]> {
  for (const name of names) {
    try {
      // The files in folders are those of increments.
      let isComplete = !name.includes('/')
      for await (const batch of parseEntries(await requireFile(store, name))) {
        const hasEnd = batch.at(-1)?.[0] === endEntry[0]
        isComplete ||= hasEnd
        yield hasEnd ? batch.slice(0, -1) : batch
      }
      if (!isComplete) throw new SyntaxError('its end is missing')
    } catch (error) {
      if (!(error instanceof SyntaxError)) throw error
      throw new CratonError('log_damaged', `${name} of the backup is damaged: ${error.message}`)
    }
  }
}

async function requireFile(store: BackupStore, name: string): Promise<Chunks> {
  const chunks = await store.get(name)
  if (chunks === null) throw missing(name)
  return chunks
}

/** No name may lead out of the backup. */
function checkName(name: string): string {
  if (/^(\w+\/)?[\w-]+\.\w+$/.test(name)) return name
  throw new CratonError('log_damaged', `the backup names an invalid file, ${JSON.stringify(name)}`)
}

const missing = (name: string): CratonError =>
  new CratonError(
    'log_damaged',
    `${name} of the backup is missing; if craton-backup is writing there, try again`,
  )
