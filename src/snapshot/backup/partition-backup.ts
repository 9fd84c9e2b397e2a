/** The backup of one partition: its snapshots, and the log behind them as it was written. docs/guide/backup.md, "Layout and retention"
 *
 *  <cluster>/<partition>/snapshots/<index>-<term>/chunk-000000 …, manifest.json last
 *  <cluster>/<partition>/log/<first>-<last>-<milliseconds since 1970>
 *  <cluster>/<partition>/lines/<created>-<epoch>/   the same of another line, and whole-<milliseconds since 1970>
 *  <cluster>/<partition>/writers                    who belonged to the cluster when it last wrote here
 *
 *  The listing is the catalogue: what is there is whole. */
import { promisify } from 'node:util'
import { gunzip, gzip } from 'node:zlib'

import { ClustorError } from '../../base/errors.js'
import { decodeFrames } from '../../wal/native-replica-log.js'
import type { FrameBatch } from '../../wal/replica-log.js'
import type { KeyRing } from '../../wal/key-ring.js'
import type { Archive } from './archive.js'
import type { ArchivedSnapshot, Catalogue, LogPiece } from './catalogue.js'
import { openSealed, sealBytes } from './sealed-bytes.js'
import { corrupt } from '../manifest.js'
import type { SnapshotManifest } from '../manifest.js'
import { chunkFile, manifestFile, parseManifest } from '../stored-snapshot.js'
import type { SnapshotOwner, StoredSnapshot } from '../stored-snapshot.js'

/** Within a line an index means one entry for ever. A recovery by force begins another one, and so does a partition that is created
 *  under the name of one that was deleted. */
export interface BackupLine {
  /** See ControlPartition; 0 for the partitions with which a cluster begins. */
  readonly created: number
  readonly epoch: number
}

const firstLine: BackupLine = { created: 0, epoch: 1 }

/** Whose backup is where. */
export interface BackupPlace {
  readonly archive: Archive
  readonly owner: SnapshotOwner
  readonly keys: () => KeyRing | undefined
  /** Ends every call. */
  readonly signal?: AbortSignal | undefined
}

interface BackupOptions extends BackupPlace {
  /** Asked each time: a replica may learn the epoch of its partition late. */
  readonly line?: () => BackupLine
  /** Unique names of the data directories and logs that make up the cluster now. */
  readonly writers?: () => readonly string[]
  /** Whether every node can read log objects that are bound to their names. */
  readonly isBound?: () => boolean
}

export class PartitionBackup {
  readonly #options: BackupOptions
  /** What this process has last stored in `writers`, or found there. */
  #claimed = ''

  constructor(options: BackupOptions) {
    this.#options = options
  }

  get owner(): SnapshotOwner {
    return this.#options.owner
  }

  /** The same backup, whose calls end with a signal. */
  until(signal: AbortSignal): PartitionBackup {
    return new PartitionBackup({ ...this.#options, signal })
  }

  /** Makes sure that the backup is this cluster's. Members change one at a time, so a cluster always shares one with its own past,
   *  and none with a cluster that had its name before. @throws ERR_BACKUP_FOREIGN */
  async claim(): Promise<void> {
    const { archive, owner, writers, signal } = this.#options
    const own = writers?.() ?? []
    const text = own.toSorted().join('\n')
    if (text === this.#claimed) return
    const key = `${prefixOf(owner)}writers`
    const found = (await archive.get(key, signal))?.toString()
    if (found?.split('\n').some((writer) => own.includes(writer)) === false) {
      throw foreignBackup(owner, 'was written by another cluster of the same name')
    }
    if (found !== text) await this.#put(key, Buffer.from(text))
    this.#claimed = text
  }

  get #prefix(): string {
    const { created, epoch } = this.#options.line?.() ?? firstLine
    const all = prefixOf(this.owner)
    if (created === firstLine.created && epoch <= firstLine.epoch) return all
    return `${all}lines/${padded(created)}-${padded(epoch)}/`
  }

  async catalogue(): Promise<Catalogue> {
    const prefix = this.#prefix
    const isFirst = prefix === prefixOf(this.owner)
    const keys = (await this.#options.archive.list(prefix, this.#options.signal)).filter(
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
    await this.#put(`${this.#prefix}whole-${nowMs}`, Buffer.from(`${nowMs}\n`))
  }

  /** Stores a snapshot, its manifest last.
   *  @param onStored hears of each chunk's bytes; what it throws ends the call. @throws ERR_SNAPSHOT_CORRUPT when it has rotted. */
  async putSnapshot(snapshot: StoredSnapshot, onStored: (bytes: number) => void): Promise<void> {
    const key = `${this.#prefix}snapshots/${snapshot.name}/`
    for (const [position, { len }] of snapshot.manifest.chunks.entries()) {
      await this.#put(key + chunkFile(position), await snapshot.verifiedChunk(position))
      onStored(len)
    }
    const manifest = Buffer.from(JSON.stringify(snapshot.manifest))
    await this.#put(key + manifestFile, manifest)
  }

  /** Stores entries of the log: their frames, as they are. */
  async putLog(
    { firstIndex, lastIndex }: Pick<LogPiece, 'firstIndex' | 'lastIndex'>,
    frames: Uint8Array,
    nowMs: number,
  ): Promise<void> {
    const { keys, isBound } = this.#options
    const key = `${this.#prefix}log/${padded(firstIndex)}-${padded(lastIndex)}-${nowMs}`
    const plain = await compress(frames, { level: 1 })
    await this.#put(key, await sealBytes(plain, keys(), isBound?.() === false ? null : key))
  }

  /** @throws ERR_BACKUP_INCOMPLETE when it is gone; ERR_SNAPSHOT_CORRUPT; as `openSealed`. */
  async log({ key, firstIndex, lastIndex }: LogPiece): Promise<FrameBatch> {
    const stored = await this.#get(key)
    try {
      const frames = decodeFrames(await expand(await openSealed(stored, this.#options.keys(), key)))
      const { range } = frames
      if (range.firstIndex === firstIndex && range.lastIndex === lastIndex) return frames
      throw new Error(`it holds the entries ${range.firstIndex} to ${range.lastIndex}`)
    } catch (cause) {
      const code = cause instanceof ClustorError ? cause.code : 'ERR_SNAPSHOT_CORRUPT'
      throw new ClustorError(code, `${key}: ${(cause as Error).message}`, {
        cause,
        fields: { key },
      })
    }
  }

  /** Its hash and signature are not checked yet. @throws ERR_SNAPSHOT_CORRUPT when it is that of another snapshot. */
  async manifest({ key, index, term }: ArchivedSnapshot): Promise<SnapshotManifest> {
    const manifest = parseManifest(await this.#get(key + manifestFile), key)
    if (manifest.base_index === index && manifest.base_term === term) return manifest
    throw corrupt(`${key} holds the snapshot of entry ${manifest.base_index}`, { key })
  }

  chunk({ key }: ArchivedSnapshot, position: number): Promise<Buffer> {
    return this.#get(key + chunkFile(position))
  }

  #put(key: string, bytes: Uint8Array): Promise<void> {
    return this.#options.archive.put(key, bytes, this.#options.signal)
  }

  async #get(key: string): Promise<Buffer> {
    const bytes = await this.#options.archive.get(key, this.#options.signal)
    if (bytes !== null) return bytes
    throw new ClustorError('ERR_BACKUP_INCOMPLETE', `${key} is missing in the backup`, {
      fields: { key },
    })
  }
}

/** Every line of a partition that an archive has, the newest first. */
export async function backupLines(place: BackupPlace): Promise<readonly PartitionBackup[]> {
  const prefix = prefixOf(place.owner)
  const keys = await place.archive.list(prefix, place.signal)
  const found = keys
    .filter((key) => key !== `${prefix}writers`)
    .map((key) => /^lines\/(\d+-\d+)\//.exec(key.slice(prefix.length))?.[1] ?? '')
  const names = [...new Set(found)].sort().reverse()
  return names.map((name) => {
    const [created = 0, epoch = 1] = name === '' ? [] : name.split('-').map(Number)
    return new PartitionBackup({ ...place, line: () => ({ created, epoch }) })
  })
}

/** A backup must not go on in a history that is not its own. @param why a part of a sentence. */
export function foreignBackup(owner: SnapshotOwner, why: string): ClustorError {
  const message = `${prefixOf(owner)} in the backup ${why}; give this cluster another backupTo, or move the old backup away`
  return new ClustorError('ERR_BACKUP_FOREIGN', message, { fields: { ...owner } })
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
