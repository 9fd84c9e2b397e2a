import {
  lchownSync,
  existsSync,
  mkdirSync,
  readFileSync,
  readdirSync,
  renameSync,
  rmSync,
  statSync,
} from 'node:fs'
import path from 'node:path'
import { CratonError } from '../core/errors.js'
import { parseHead, textHash } from '../core/record.js'
import {
  logNameIn,
  mergeRemovals,
  removalsBeyond,
  removalsIn,
  revokedPrefix,
} from '../core/removals.js'
import type { Entry } from '../core/state.js'
import { keys, restoredKey } from '../core/state.js'
import { leafHash } from '../core/tree.js'
import { rebuildIndexes } from '../store/indexes.js'
import { scanSegment, segmentNames } from '../store/scan.js'
import { currentName } from '../store/segments.js'
import { StateStore } from '../store/state-store.js'
import { findRemovalsInBackups } from './forget.js'
import type { BackupManifest } from './manifest.js'
import { divideState, fromLines, manifestName, stateName } from './manifest.js'
import type { OpenBackup } from './open.js'
import { openBackup } from './open.js'
import { measureLog } from './source.js'
import { putAside, restoringName } from '../store/aside.js'
import type { FoundRemovals } from '../store/carried-removals.js'
import { carry, findRemovalsInDirectory } from '../store/carried-removals.js'
import { renameDurably, syncTree } from '../store/durable.js'

export interface RestoreOptions {
  /** An archive, or a destination of `stream`. */
  readonly source: string
  /** May be a volume of its own. */
  readonly dataDirectory: string
  /** The keys, if they are not those of the source. */
  readonly keysFile?: string | undefined
}

export interface Restored {
  readonly manifest: BackupManifest
  /** Where the log is now that the directory had; null if it had none. */
  readonly aside: string | null
  /** The erasures and revocations that the backup's own keys do not record, and where they were looked for. */
  readonly later: FoundRemovals
}

/** Makes a data directory from a backup, after it was checked against its own hashes. The node that starts there begins a new log under
 *  a new origin, or joins a cluster that runs. Before it serves, it repeats every erasure and revocation that was found.
 *  @throws log_damaged when the backup is not what was written; already_exists, not_found, invalid_request. */
export async function restore({
  source,
  dataDirectory,
  keysFile,
}: RestoreOptions): Promise<Restored> {
  await refuseInUse(dataDirectory)
  const folder = path.join(dataDirectory, restoringName)
  rmSync(folder, { recursive: true, force: true })
  mkdirSync(folder, { recursive: true })
  try {
    const backup = await openBackup(source, folder, keysFile)
    const manifest = await prepare(backup)
    const later = await carryRemovals(backup, dataDirectory)
    const aside = putAside(dataDirectory)
    // A state without its records keeps a node from starting; records without a state would be overwritten.
    for (const part of ['meta/state', 'log'])
      renameDurably(path.join(folder, part), path.join(dataDirectory, part))
    if (process.getuid?.() === 0) giveToOwner(dataDirectory)
    return { manifest, aside, later }
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}

/** Turns an unpacked backup into the log and the state of a node. */
async function prepare({ directory, keys: keyEntries }: OpenBackup): Promise<BackupManifest> {
  const manifest = JSON.parse(
    readFileSync(path.join(directory, manifestName), 'utf8'),
  ) as BackupManifest
  mkdirSync(path.join(directory, 'log'), { recursive: true })
  check(directory, manifest)

  const log = path.join(directory, 'log')
  // A stream may have uploaded segments that its manifest does not name yet.
  for (const name of segmentNames(log).slice(manifest.segments.length)) rmSync(path.join(log, name))
  const last = manifest.segments.length - 1
  const lastName = manifest.segments[last]?.name
  if (lastName !== undefined) renameSync(path.join(log, lastName), path.join(log, currentName))
  const end = {
    size: manifest.position + 1,
    segment: Math.max(last, 0),
    segmentBytes: manifest.segments[last]?.bytes ?? 0,
  }
  await rebuildIndexes(log, end)
  const lines = stateOf(manifest, [...keyEntries, ...readLines(path.join(directory, stateName))])
  await writeState(directory, lines, { ...end, root: manifest.root })
  await syncTree(directory)
  return manifest
}

/** The state stays that of the backup, since every node must begin with the same one, whatever its own directory knows. */
async function carryRemovals(backup: OpenBackup, dataDirectory: string): Promise<FoundRemovals> {
  const log = logNameIn(backup.keys) ?? ''
  const own = removalsIn(backup.keys)
  const searches = [
    await findRemovalsInDirectory(dataDirectory, log),
    findRemovalsInBackups(backup.folders, log),
  ]
  const all = mergeRemovals(own, ...searches.map(({ removals }) => removals))
  carry(dataDirectory, log, all)
  return {
    removals: removalsBeyond(all, own),
    places: searches.flatMap(({ places }) => places),
    problems: searches.flatMap(({ problems }) => problems),
  }
}

/** @throws already_exists unless the directory is missing, empty, or that of a node which is stopped. */
async function refuseInUse(dataDirectory: string): Promise<void> {
  const names = existsSync(dataDirectory) ? readdirSync(dataDirectory) : []
  if (!names.includes('meta') && names.some((name) => !/^(lost\+found$|\.)/.test(name))) {
    throw new CratonError(
      'already_exists',
      `${dataDirectory} has files that are not those of a node; name another directory`,
    )
  }
  const state = path.join(dataDirectory, 'meta', 'state')
  if (existsSync(state) && (await StateStore.isLocked(state))) {
    throw new CratonError('already_exists', `a node runs on ${dataDirectory}; stop it first`)
  }
}

/** The server runs as the owner of its directory, also after `sudo craton-restore`. */
function giveToOwner(dataDirectory: string): void {
  const { uid, gid } = statSync(dataDirectory)
  for (const part of ['meta', 'log']) {
    const folder = path.join(dataDirectory, part)
    for (const name of ['.', ...readdirSync(folder, { recursive: true, encoding: 'utf8' })])
      lchownSync(path.join(folder, name), uid, gid)
  }
}

function check(directory: string, manifest: BackupManifest): void {
  const measured = measureLog(path.join(directory, 'log'), manifest.position + 1)
  const bad = manifest.segments.find(
    ({ sha256 }, order) => measured.segments[order]?.sha256 !== sha256,
  )
  if (bad !== undefined) {
    throw new CratonError('log_damaged', `${bad.name} of the backup is not what was written`)
  }
  if (measured.root !== manifest.root) {
    throw new CratonError('log_damaged', 'the records of the backup do not lead to its root')
  }
}

/** The entries that belong in the state of the manifest's position. The other files of a stream may be newer than that. */
function stateOf({ position, cursors }: BackupManifest, entries: readonly Entry[]): Entry[] {
  const { keys: keyEntries, state } = divideState(entries, position + 1)
  const names = new Set(keyEntries.map(([key]) => key))
  const isOfState = ([key]: Entry): boolean =>
    key.startsWith('key/')
      ? names.has(keys.tenant(Number(key.split('/')[1])))
      : !key.startsWith(revokedPrefix) && (cursors === undefined || !key.startsWith('cursor/'))
  return [...[...keyEntries, ...state].filter(isOfState), ...Object.entries(cursors ?? {})]
}

/** The state that records tell, and what the backup tells beside them. */
async function writeState(
  directory: string,
  lines: readonly Entry[],
  end: {
    readonly size: number
    readonly segment: number
    readonly segmentBytes: number
    readonly root: string
  },
): Promise<void> {
  const state = await StateStore.open(path.join(directory, 'meta', 'state'))
  const counts = new Map<number, number>()
  let lastTime = ''
  const log = path.join(directory, 'log')
  for (const name of segmentNames(log)) {
    for (const { head } of scanSegment(log, name)) {
      const { tenant, stream, version, position, time } = parseHead(head.toString())
      const leaf = leafHash(head).toString('base64')
      state.put(keys.head(tenant, stream), JSON.stringify({ version, position, leaf }))
      state.put(keys.version(tenant, stream, version), String(position))
      if (version === 1) counts.set(tenant, (counts.get(tenant) ?? 0) + 1)
      lastTime = time
    }
    await state.flush(() => Promise.resolve())
  }
  for (const [tenant, count] of counts) state.put(keys.streamCount(tenant), String(count))
  for (const [key, value] of lines) state.put(key, value)
  const tenants = lines.flatMap(([key]) => /^tenant\/(\d+)$/.exec(key)?.[1] ?? [])
  state.put(keys.tenants, JSON.stringify(tenants.map(Number)))
  const { root, ...files } = end
  const digest = textHash([root, ...removalsIn(lines).erased.toSorted()].join())
  state.put('synced', JSON.stringify({ index: 0, lastTime, ...files }))
  state.put(restoredKey, JSON.stringify({ size: end.size, root, digest }))
  await state.flush(() => Promise.resolve())
  await state.close()
}

const readLines = (file: string): Entry[] =>
  existsSync(file) ? fromLines(readFileSync(file, 'utf8')) : []
