/** The backup of one partition: its snapshots, and the log behind them as it was written. docs/guide/backup.md, "Layout and retention"
 *
 *  <cluster>/<partition>/snapshots/<index>-<term>/chunk-000000 …, manifest.json last
 *  <cluster>/<partition>/log/<first>-<last>-<milliseconds since 1970>
 *  <cluster>/<partition>/lines/<created>-<epoch>/   the same of another line, and whole-<milliseconds since 1970>
 *
 *  The listing is the catalogue: what is there is whole. */
import { promisify } from 'node:util'
import { gunzip, gzip } from 'node:zlib'

import { ClustorError } from '../../base/errors.js'
import type { KeyRing } from '../../wal/key-ring.js'
import type { Archive } from './archive.js'
import { openSealed, sealBytes } from './sealed-bytes.js'
import type { SnapshotManifest } from '../manifest.js'
import { chunkFile, manifestFile, parseManifest } from '../stored-snapshot.js'
import type { SnapshotOwner, StoredSnapshot } from '../stored-snapshot.js'

/** Entries of the log in one object. */
export interface LogPiece {
  readonly key: string
  readonly firstIndex: number
  readonly lastIndex: number
  /** When it was stored, milliseconds since 1970: its entries are older. */
  readonly storedMs: number
}

/** A snapshot in the archive. */
export interface ArchivedSnapshot {
  readonly key: string
  readonly index: number
  readonly term: number
}

/** What an archive has of one line of a partition. */
export interface Catalogue {
  readonly snapshots: readonly ArchivedSnapshot[]
  readonly pieces: readonly LogPiece[]
  /** Since when everything that the partition held as the line began is there; null while some of it is missing. */
  readonly wholeMs: number | null
}

/** Within a line an index means one entry for ever. A recovery by force begins another one, and so does a partition that is created
 *  under the name of one that was deleted. */
export interface BackupLine {
  /** See ControlPartition; 0 for the partitions with which a cluster begins. */
  readonly created: number
  readonly epoch: number
}

const firstLine: BackupLine = { created: 0, epoch: 1 }

export class PartitionBackup {
  readonly #archive: Archive
  readonly #owner: SnapshotOwner
  readonly #keys: () => KeyRing | undefined
  readonly #line: () => BackupLine

  /** @param line asked each time: a replica may learn the epoch of its partition late. */
  constructor(
    archive: Archive,
    owner: SnapshotOwner,
    keys: () => KeyRing | undefined,
    line = (): BackupLine => firstLine,
  ) {
    this.#archive = archive
    this.#owner = owner
    this.#keys = keys
    this.#line = line
  }

  get #prefix(): string {
    const { created, epoch } = this.#line()
    const all = prefixOf(this.#owner)
    if (created === firstLine.created && epoch <= firstLine.epoch) return all
    return `${all}lines/${padded(created)}-${padded(epoch)}/`
  }

  async catalogue(): Promise<Catalogue> {
    const prefix = this.#prefix
    const isFirst = prefix === prefixOf(this.#owner)
    const keys = (await this.#archive.list(prefix)).filter(
      (key) => !key.startsWith(`${prefix}lines/`),
    )
    const marks = keys.flatMap((key) => /\/whole-(\d+)$/.exec(key)?.[1] ?? []).map(Number)
    return {
      snapshots: keys.flatMap(asSnapshot),
      pieces: keys.flatMap(asPiece),
      wholeMs: isFirst ? 0 : marks.length === 0 ? null : Math.min(...marks),
    }
  }

  /** From now on this line is what is restored, and no older one. */
  async markWhole(nowMs: number): Promise<void> {
    await this.#archive.put(`${this.#prefix}whole-${nowMs}`, Buffer.from(`${nowMs}\n`))
  }

  /** Stores a snapshot, its manifest last. */
  async putSnapshot(snapshot: StoredSnapshot): Promise<void> {
    const key = `${this.#prefix}snapshots/${snapshot.name}/`
    for (const position of snapshot.manifest.chunks.keys()) {
      await this.#archive.put(key + chunkFile(position), await snapshot.storedChunk(position))
    }
    const manifest = Buffer.from(JSON.stringify(snapshot.manifest))
    await this.#archive.put(key + manifestFile, manifest)
  }

  /** Stores entries of the log: their frames, as they are. */
  async putLog(
    { firstIndex, lastIndex }: Pick<LogPiece, 'firstIndex' | 'lastIndex'>,
    frames: Uint8Array,
    nowMs: number,
  ): Promise<void> {
    const name = [firstIndex, lastIndex].map(padded).join('-')
    const bytes = await sealBytes(await compress(frames, { level: 1 }), this.#keys())
    await this.#archive.put(`${this.#prefix}log/${name}-${nowMs}`, bytes)
  }

  /** @throws ERR_BACKUP_INCOMPLETE when it is gone; ERR_SNAPSHOT_CORRUPT; ERR_KEY_UNKNOWN_EPOCH. */
  async log({ key }: LogPiece): Promise<Buffer> {
    const packed = await openSealed(await this.#get(key), this.#keys())
    return await expand(packed)
  }

  async manifest({ key }: ArchivedSnapshot): Promise<SnapshotManifest> {
    return parseManifest(await this.#get(key + manifestFile), key)
  }

  chunk({ key }: ArchivedSnapshot, position: number): Promise<Buffer> {
    return this.#get(key + chunkFile(position))
  }

  async #get(key: string): Promise<Buffer> {
    const bytes = await this.#archive.get(key)
    if (bytes !== null) return bytes
    throw new ClustorError('ERR_BACKUP_INCOMPLETE', `${key} is missing in the backup`, {
      fields: { key },
    })
  }
}

/** Every line of a partition that an archive has, the newest first. */
export async function backupLines(
  archive: Archive,
  owner: SnapshotOwner,
  keys: () => KeyRing | undefined,
): Promise<readonly PartitionBackup[]> {
  const prefix = prefixOf(owner)
  const found = (await archive.list(prefix)).map(
    (key) => /^lines\/(\d+-\d+)\//.exec(key.slice(prefix.length))?.[1] ?? '',
  )
  const names = [...new Set(found)].sort().reverse()
  return names.map((name) => {
    const [created = 0, epoch = 1] = name === '' ? [] : name.split('-').map(Number)
    return new PartitionBackup(archive, owner, keys, () => ({ created, epoch }))
  })
}

/** What is to be restored; by default everything. */
export interface RestoreTarget {
  /** The last entry that is wanted. */
  readonly index?: number | undefined
  /** Entries that were stored until then, milliseconds since 1970. */
  readonly atMs?: number | undefined
}

/** The newest line that was whole at the time and reaches back to the index. What an older line holds beyond that was given up.
 *  @param catalogues the newest first. @returns its position; the oldest one when none is as wanted. */
export function chooseLine(
  catalogues: readonly Catalogue[],
  { index = Infinity, atMs = Infinity }: RestoreTarget,
): number {
  const found = catalogues.findIndex(
    (each) => each.wholeMs !== null && each.wholeMs <= atMs && earliestOf(each) <= index,
  )
  return found < 0 ? catalogues.length - 1 : found
}

const earliestOf = ({ snapshots, pieces }: Catalogue): number =>
  pieces.some(({ firstIndex }) => firstIndex === 1) ? 1 : (snapshots[0]?.index ?? Infinity)

/** What an index, or a moment, can be restored from. */
export interface RestorePlan {
  /** Null: the log from its first entry. */
  readonly snapshot: ArchivedSnapshot | null
  /** In order, without a gap. */
  readonly pieces: readonly LogPiece[]
  /** The last entry that is restored. */
  readonly index: number
}

/** Chooses the newest snapshot and the log behind it, up to what is wanted; by default all.
 *  @throws ERR_BACKUP_INCOMPLETE when the backup does not reach there without a gap. */
export function planRestore(
  { snapshots, pieces }: Omit<Catalogue, 'wholeMs'>,
  { index, atMs = Infinity }: RestoreTarget,
): RestorePlan {
  const inTime = pieces.filter(({ storedMs }) => storedMs <= atMs)
  const newest = Math.max(0, ...inTime.map(({ lastIndex }) => lastIndex))
  const last =
    index ?? (atMs === Infinity ? Math.max(newest, snapshots.at(-1)?.index ?? 0) : newest)
  const snapshot = snapshots.findLast((each) => each.index <= last) ?? null
  const chosen: LogPiece[] = []
  let next = (snapshot?.index ?? 0) + 1
  while (next <= last) {
    // Two leaders may have stored the same entries, with other bounds.
    const from = next
    const piece = pieces
      .filter((each) => each.firstIndex <= from && each.lastIndex >= from)
      .sort((a, b) => b.lastIndex - a.lastIndex)[0]
    if (piece === undefined) throw incomplete(next, last)
    chosen.push(piece)
    next = piece.lastIndex + 1
  }
  if (last === 0) throw incomplete(0, 0)
  return { snapshot, pieces: chosen, index: last }
}

function incomplete(from: number, last: number): ClustorError {
  const message =
    last === 0
      ? 'the backup holds nothing of this partition'
      : `the backup has no entry ${from}, so ${last} cannot be reached; \`clustor backup list\` says what it has`
  return new ClustorError('ERR_BACKUP_INCOMPLETE', message, { fields: { from, last } })
}

const prefixOf = ({ cluster, partition }: SnapshotOwner): string => `${cluster}/${partition}/`

const padded = (count: number): string => String(count).padStart(16, '0')

function asSnapshot(key: string): ArchivedSnapshot[] {
  const [, directory = '', index, term] =
    /^(.*\/snapshots\/(\d+)-(\d+)\/)manifest\.json$/.exec(key) ?? []
  if (index === undefined) return []
  return [{ key: directory, index: Number(index), term: Number(term) }]
}

function asPiece(key: string): LogPiece[] {
  const [, first, last, ms] = /\/log\/(\d+)-(\d+)-(\d+)$/.exec(key) ?? []
  if (first === undefined) return []
  return [{ key, firstIndex: Number(first), lastIndex: Number(last), storedMs: Number(ms) }]
}

const compress = promisify<Uint8Array, { level: number }, Buffer>(gzip)
const expand = promisify<Uint8Array, Buffer>(gunzip)
