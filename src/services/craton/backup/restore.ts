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
import { parseHead } from '../core/record.js'
import { keys, restoredKey } from '../core/state.js'
import { leafHash } from '../core/tree.js'
import { rebuildIndexes } from '../store/indexes.js'
import { scanSegment, segmentNames } from '../store/scan.js'
import { currentName } from '../store/segments.js'
import { StateStore } from '../store/state-store.js'
import type { BackupManifest, Entry } from './manifest.js'
import { divideState, fromLines, manifestName, stateName } from './manifest.js'
import { measureLog } from './source.js'
import { putAside } from '../store/aside.js'
import { renameDurably, syncTree } from '../store/durable.js'

/** An unpacked backup. */
export interface OpenBackup {
  /** Holds `log/`, `state.ndjson` and `BACKUP.json`. */
  readonly directory: string
  /** The text of its keys. */
  readonly keys: string
}

/** Makes a data directory from a backup, after it was checked against its own hashes. The node that starts there begins a new log under
 *  a new origin, or joins a cluster that runs.
 *  @param backup unpacked inside of the data directory, which may be a volume of its own.
 *  @returns with `aside`, where the log is now that the directory had.
 *  @throws log_damaged when the backup is not what was written. */
export async function restore(
  { directory, keys: keyLines }: OpenBackup,
  dataDirectory: string,
): Promise<BackupManifest & { readonly aside: string | null }> {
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
  rebuildIndexes(log, end)
  const lines = stateOf(manifest, [
    ...fromLines(keyLines),
    ...readLines(path.join(directory, stateName)),
  ])
  await writeState(directory, lines, { ...end, root: manifest.root })
  await syncTree(directory)
  const aside = putAside(dataDirectory)
  mkdirSync(path.join(dataDirectory, 'meta'), { recursive: true })
  // A state without its records keeps a node from starting; records without a state would be overwritten.
  for (const part of ['meta/state', 'log'])
    renameDurably(path.join(directory, part), path.join(dataDirectory, part))
  if (process.getuid?.() === 0) giveToOwner(dataDirectory)
  return { ...manifest, aside }
}

/** @throws already_exists unless the directory is missing, empty, or that of a node which is stopped. */
export async function refuseInUse(dataDirectory: string): Promise<void> {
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

/** The files of a stream may be newer than its manifest. */
function stateOf({ position, cursors }: BackupManifest, entries: readonly Entry[]): Entry[] {
  const { keys: keyEntries, state } = divideState(entries, position + 1)
  if (cursors === undefined) return [...keyEntries, ...state]
  const others = state.filter(([key]) => !key.startsWith('cursor/'))
  return [...keyEntries, ...others, ...Object.entries(cursors)]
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
  state.put('synced', JSON.stringify({ index: 0, lastTime, ...files }))
  state.put(restoredKey, JSON.stringify({ size: end.size, root }))
  await state.flush(() => Promise.resolve())
  await state.close()
}

const readLines = (file: string): Entry[] =>
  existsSync(file) ? fromLines(readFileSync(file, 'utf8')) : []
