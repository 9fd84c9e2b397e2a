import type { KeyRing } from '../../wal/key-ring.js'
import { openArchive } from './archive.js'
import type { Archive } from './archive.js'
import { backupLines, chooseLine, planRestore } from './partition-backup.js'
import type { PartitionBackup } from './partition-backup.js'
import { diskFiles } from '../files.js'
import { openSnapshot } from '../stored-snapshot.js'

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
export async function listBackup(place: string): Promise<readonly BackupContents[]> {
  const archive = await openArchive(place)
  const found = await partitionsOf(archive)
  return await Promise.all(found.map((owner) => contentsOf(archive, owner)))
}

/** Reads and checks every byte. */
export async function verifyBackup(
  place: string,
  { keys }: { readonly keys?: KeyRing | undefined } = {},
): Promise<readonly BackupContents[]> {
  const archive = await openArchive(place)
  const verdicts: BackupContents[] = []
  for (const owner of await partitionsOf(archive)) {
    const contents = await contentsOf(archive, owner)
    const lines = await backupLines(archive, owner, () => keys)
    const damage = await readAll(lines, keys).then(() => contents.damage, messageOf)
    verdicts.push({ ...contents, damage })
  }
  return verdicts
}

interface Owner {
  readonly cluster: string
  readonly partition: string
}

async function partitionsOf(archive: Archive): Promise<readonly Owner[]> {
  const keys = await archive.list('')
  const names = new Set(keys.map((key) => key.split('/').slice(0, 2).join('/')))
  return [...names].map((name) => {
    const [cluster = '', partition = ''] = name.split('/')
    return { cluster, partition }
  })
}

async function contentsOf(archive: Archive, owner: Owner): Promise<BackupContents> {
  const lines = await backupLines(archive, owner, () => undefined)
  const catalogues = await Promise.all(lines.map((line) => line.catalogue()))
  const catalogue = catalogues[chooseLine(catalogues, {})] ?? { snapshots: [], pieces: [] }
  const { snapshots, pieces } = catalogue
  const lastIndex = Math.max(snapshots.at(-1)?.index ?? 0, ...pieces.map((each) => each.lastIndex))
  const lastMs = pieces.at(-1)?.storedMs ?? null
  const base = { ...owner, snapshots: snapshots.length, lastIndex, lastMs }
  try {
    planRestore(catalogue, {})
    return { ...base, damage: null }
  } catch (error) {
    return { ...base, damage: messageOf(error) }
  }
}

async function readAll(
  lines: readonly PartitionBackup[],
  keys: KeyRing | undefined,
): Promise<void> {
  for (const line of lines) await readLine(line, keys)
}

async function readLine(backup: PartitionBackup, keys: KeyRing | undefined): Promise<void> {
  const { snapshots, pieces } = await backup.catalogue()
  for (const piece of pieces) await backup.log(piece)
  for (const archived of snapshots) {
    const manifest = await backup.manifest(archived)
    const context = { files: diskFiles, keys, owner: null }
    const snapshot = await openSnapshot(archived.key, manifest, context)
    for (const at of manifest.chunks.keys())
      snapshot.checkChunk(at, await backup.chunk(archived, at))
  }
}

const messageOf = (error: unknown): string =>
  error instanceof Error ? error.message : String(error)
