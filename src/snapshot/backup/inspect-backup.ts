import { ClustorError, messageOf } from '../../base/errors.js'
import type { KeyRing } from '../../wal/key-ring.js'
import { openArchive } from './archive.js'
import type { Archive } from './archive.js'
import { chooseLine, lastIndexOf, planRestore } from './catalogue.js'
import { backupLines } from './partition-backup.js'
import type { BackupPlace, PartitionBackup } from './partition-backup.js'
import { diskFiles } from '../files.js'
import { countProgress } from '../progress.js'
import type { LongWork } from '../progress.js'
import { openSnapshot } from '../stored-snapshot.js'
import type { SnapshotOwner } from '../stored-snapshot.js'

/** What a backup has of one partition. */
export interface BackupContents {
  readonly cluster: string
  readonly partition: string
  readonly snapshots: number
  /** The last entry that can be restored. */
  readonly lastIndex: number
  /** When that was stored, milliseconds since 1970; null when only a snapshot is there. */
  readonly lastMs: number | null
  /** Why it cannot be restored; null as far as was looked. */
  readonly damage: string | null
}

/** Lists what a place holds, from its names alone. @throws as `openArchive`; what the archive says. */
export async function listBackup(
  place: string,
  { signal }: Pick<LongWork, 'signal'> = {},
): Promise<readonly BackupContents[]> {
  const archive = await openArchive(place)
  const found = await partitionsOf(archive, signal)
  return await Promise.all(
    found.map((owner) => contentsOf({ archive, owner, keys: () => undefined, signal })),
  )
}

interface VerifyOptions extends LongWork {
  readonly keys?: KeyRing | undefined
}

/** Reads and checks every byte. @throws as `listBackup`. */
export async function verifyBackup(
  place: string,
  options: VerifyOptions = {},
): Promise<readonly BackupContents[]> {
  const { keys, signal } = options
  const archive = await openArchive(place)
  const verdicts: BackupContents[] = []
  for (const owner of await partitionsOf(archive, signal)) {
    const ofPartition = { archive, owner, keys: () => keys, signal }
    const contents = await contentsOf(ofPartition)
    try {
      for (const line of await backupLines(ofPartition)) await readLine(line, options)
      verdicts.push(contents)
    } catch (error) {
      // Neither an interruption nor an archive that does not answer says anything about what is in it.
      signal?.throwIfAborted()
      if (error instanceof ClustorError && error.code === 'ERR_BACKUP_UNAVAILABLE') throw error
      verdicts.push({ ...contents, damage: messageOf(error) })
    }
  }
  return verdicts
}

/** Whatever else is kept in the same place is passed over. */
async function partitionsOf(
  archive: Archive,
  signal?: AbortSignal,
): Promise<readonly SnapshotOwner[]> {
  const keys = await archive.list('', signal)
  const names = keys.flatMap(
    (key) => /^([^/]+\/[^/]+)\/(log|snapshots|lines)\/\d/.exec(key)?.[1] ?? [],
  )
  return [...new Set(names)].map((name) => {
    const [cluster = '', partition = ''] = name.split('/')
    return { cluster, partition }
  })
}

async function contentsOf(place: BackupPlace): Promise<BackupContents> {
  const lines = await backupLines(place)
  const catalogues = await Promise.all(lines.map((line) => line.catalogue()))
  const catalogue = catalogues[chooseLine(catalogues, {})] ?? { snapshots: [], pieces: [] }
  const { snapshots, pieces } = catalogue
  const lastIndex = Math.max(snapshots.at(-1)?.index ?? 0, lastIndexOf(pieces))
  const lastMs = pieces.at(-1)?.storedMs ?? null
  const base = { ...place.owner, snapshots: snapshots.length, lastIndex, lastMs }
  try {
    planRestore(catalogue, {})
    return { ...base, damage: null }
  } catch (error) {
    return { ...base, damage: messageOf(error) }
  }
}

async function readLine(
  backup: PartitionBackup,
  { keys, onProgress }: VerifyOptions,
): Promise<void> {
  const { owner } = backup
  const { snapshots, pieces } = await backup.catalogue()
  const total = lastIndexOf(pieces)
  for (const piece of pieces) {
    await backup.log(piece)
    onProgress?.({
      step: `verifying the log of ${owner.partition}`,
      unit: 'entries',
      done: piece.lastIndex,
      total,
    })
  }
  for (const archived of snapshots) {
    const manifest = await backup.manifest(archived)
    const snapshot = await openSnapshot(archived.key, manifest, { files: diskFiles, keys, owner })
    const step = `verifying snapshot ${snapshot.index} of ${owner.partition}`
    const count = countProgress({ step, unit: 'bytes', total: snapshot.bytes }, onProgress)
    for (const at of manifest.chunks.keys()) {
      count(snapshot.checkChunk(at, await backup.chunk(archived, at)).length)
    }
  }
}
