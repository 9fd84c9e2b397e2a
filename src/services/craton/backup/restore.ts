import {
  lchownSync,
  existsSync,
  mkdirSync,
  readdirSync,
  renameSync,
  rmSync,
  statSync,
} from 'node:fs'
import path from 'node:path'
import { CratonError } from '../core/errors.js'
import { mergeRemovals, removalsBeyond } from '../core/removals.js'
import { rebuildIndexes } from '../store/indexes.js'
import { currentName } from '../store/segments.js'
import { StateStore } from '../store/state-store.js'
import { findRemovalsInBackups } from './forget.js'
import type { BackupManifest } from './manifest.js'
import type { OpenBackup } from './open.js'
import { openBackup } from './open.js'
import { measureLog } from './measure.js'
import { restoreState } from './restore-state.js'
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
    await prepare(backup)
    const later = await carryRemovals(backup, dataDirectory)
    const aside = putAside(dataDirectory)
    // A state without its records keeps a node from starting; records without a state would be overwritten.
    for (const part of ['meta/state', 'log'])
      renameDurably(path.join(folder, part), path.join(dataDirectory, part))
    if (process.getuid?.() === 0) giveToOwner(dataDirectory)
    return { manifest: backup.manifest, aside, later }
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}

/** Turns an unpacked backup into the log and the state of a node. */
async function prepare(backup: OpenBackup): Promise<void> {
  const { directory, manifest } = backup
  mkdirSync(path.join(directory, 'log'), { recursive: true })
  check(directory, manifest)

  const log = path.join(directory, 'log')
  const last = manifest.segments.length - 1
  const lastName = manifest.segments[last]?.name
  if (lastName !== undefined) renameSync(path.join(log, lastName), path.join(log, currentName))
  const end = {
    size: manifest.position + 1,
    segment: Math.max(last, 0),
    segmentBytes: manifest.segments[last]?.bytes ?? 0,
  }
  await rebuildIndexes(log, end)
  await restoreState(backup, end)
  await syncTree(directory)
}

/** The state stays that of the backup, since every node must begin with the same one, whatever its own directory knows. */
async function carryRemovals(backup: OpenBackup, dataDirectory: string): Promise<FoundRemovals> {
  const { log, removals: own } = backup.keys
  const searches = [
    await findRemovalsInDirectory(dataDirectory, log),
    await findRemovalsInBackups(backup.folders, log),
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
