/** The backup of one partition: its snapshots, and the log behind them as it was written. docs/reference/backups.md, "Layout and retention"
 *
 *  <cluster>/<partition>/snapshots/<index>-<term>/<hash>/snapshots/<index>-<term>/chunk-000000 …, manifest.json last
 *  <cluster>/<partition>/snapshots/<index>-<term>/  the same, before the gate `exact-backups`
 *  <cluster>/<partition>/log/<first>-<last>-<milliseconds since 1970>
 *  <cluster>/<partition>/gaps/<first>-<last>        entries that the leader could not upload; a snapshot covers them
 *  <cluster>/<partition>/late/<first>-<last>-<backupLagMs>   entries that may be much older than their objects
 *  <cluster>/<partition>/forks/<first>-<milliseconds since 1970>   from where two copies of the cluster have different entries
 *  <cluster>/<partition>/clock/<number>-<first>-<wall>-<ahead>-<offset>[-inferred]   a step of the uploader's clock
 *  <cluster>/<partition>/machine/<name>             the partition's state machine
 *  <cluster>/<partition>/lines/<created>-<epoch>/   the same of another line, and whole-<milliseconds since 1970>
 *  <cluster>/<partition>/writers                    who belonged to the cluster when it last wrote here
 *
 *  The listing is the catalogue. A snapshot counts if all chunks of its manifest are listed. */
import { basename } from 'node:path'
import { escape, unescape } from 'node:querystring'
import { promisify } from 'node:util'
import { gunzip, gzip } from 'node:zlib'

import { ClustorError } from '../../base/errors.js'
import { sliceBatch } from '../../wal/frames.js'
import { decodeFrames } from '../../wal/native-replica-log.js'
import type { FrameBatch } from '../../wal/replica-log.js'
import type { KeyRing } from '../../wal/key-ring.js'
import type { Archive } from './archive.js'
import type { ArchivedSnapshot, LogPiece } from './catalogue.js'
import type { ClockStep, SteppedCatalogue } from './clock-steps.js'
import { noTimes, readEntryTimes, withEntryTimes } from './entry-times.js'
import type { EntryTimes } from './entry-times.js'
import type { IndexRange } from './gaps.js'
import { openSealed, sealBytes } from './sealed-bytes.js'
import { diskFiles } from '../files.js'
import { corrupt } from '../manifest.js'
import type { SnapshotManifest } from '../manifest.js'
import { chunkFile, manifestFile, openSnapshot, parseManifest } from '../stored-snapshot.js'
import type { SnapshotOwner, StoredSnapshot } from '../stored-snapshot.js'

/** Within a line an index means one entry for ever. A recovery by force begins another one, and so does a partition that is created
 *  under the name of one that was deleted. */
export interface BackupLine {
  /** See ControlPartition; 0 for the partitions with which a cluster begins. */
  readonly created: number
  readonly epoch: number
}

/** The catalogue of a line, and what else its listing shows. */
export interface LineListing extends SteppedCatalogue {
  readonly keys: readonly string[]
  /** Snapshots that have a manifest but lack a chunk. They are not among `snapshots`. */
  readonly brokenSnapshots: readonly BrokenSnapshot[]
  /** Gaps in the log that a leader has recorded. */
  readonly recordedGaps: readonly IndexRange[]
  readonly lateRanges: readonly LateRange[]
  /** The forks that leaders have recorded. */
  readonly forks: readonly Fork[]
  /** The name of the partition's state machine; null if the line does not say. */
  readonly machine: string | null
}

/** Where two copies of a cluster, which both back up here, begin to have different logs. */
export interface Fork {
  readonly firstIndex: number
  /** A restore to this time has only entries that both share. */
  readonly sharedMs: number
}

/** Entries whose uploader did not know when they were written. */
export interface LateRange extends IndexRange {
  /** The precision that the backup's times have otherwise. */
  readonly lagMs: number
}

/** The contents of a log object. */
export interface LogObject {
  readonly frames: FrameBatch
  readonly times: EntryTimes
}

export interface BrokenSnapshot extends ArchivedSnapshot {
  readonly damage: string
}

/** The partition that holds the cluster's own state. */
export const controlName = '_control'

/** Manifests that are read at the same time. */
const readsMax = 16
/** Chunks that are uploaded at the same time. */
const uploadsMax = 4

/** Hexadecimal digits of a manifest's hash in the key of its snapshot. */
const hashDigitCount = 32

/** Leaves room for the suffix of an object that is being written to a directory. */
const fileNameLengthMax = 200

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
  /** Whether the gate `control-backups` is open: `_control` is backed up, and gaps are recorded. */
  readonly usesControlBackups?: () => boolean
  /** Whether the gate `guarded-rollbacks` is open. */
  readonly marksLateUploads?: () => boolean
  /** Whether the gate `exact-recovery` is open. */
  readonly recordsEntryTimes?: () => boolean
  /** Whether the gate `data-origins` is open. */
  readonly recordsOrigins?: () => boolean
  /** Whether the gate `exact-backups` is open. */
  readonly usesExactBackups?: () => boolean
  /** Whether the gate `release-0-8` is open. */
  readonly recordsClockSteps?: () => boolean
  /** The name of the state machine; undefined for a partition that `_control` does not describe. */
  readonly machine?: () => string | undefined
  /** Rejects unless a majority confirms that the uploader leads. */
  readonly confirmLeadership?: () => Promise<void>
}

export class PartitionBackup {
  readonly #options: BackupOptions
  /** What this process has last stored in `writers`, or found there. */
  #claimed = ''
  /** Chunk counts by snapshot key, so that each manifest is read once. */
  readonly #chunkCounts = new Map<string, number>()
  /** The sizes of the objects, as this process has stored or last listed them. */
  readonly #sizes = new Map<string, number>()
  /** The objects that the last listing found cut off. They stay in the archive if the credentials cannot delete. */
  #cutKeys = new Set<string>()

  constructor(options: BackupOptions) {
    this.#options = options
  }

  get owner(): SnapshotOwner {
    return this.#options.owner
  }

  get line(): BackupLine {
    return this.#options.line?.() ?? firstLine
  }

  /** False for `_control` until its gate is open. */
  get isEnabled(): boolean {
    return this.owner.partition !== controlName || this.recordsGaps
  }

  get recordsGaps(): boolean {
    return this.#options.usesControlBackups?.() ?? true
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

  /** Whether `writers` has changed since the last `claim`, as after the backup was emptied or replaced. The next `claim` checks it again. */
  async hasLostClaim(): Promise<boolean> {
    const { archive, owner, signal } = this.#options
    const found = await archive.get(`${prefixOf(owner)}writers`, signal)
    if ((found?.toString() ?? '') === this.#claimed) return false
    this.#claimed = ''
    this.#chunkCounts.clear()
    return true
  }

  /** Resolves when the archive has answered one small request. @throws ERR_BACKUP_UNAVAILABLE */
  async probe(): Promise<void> {
    const { archive, owner, signal } = this.#options
    await archive.get(`${prefixOf(owner)}writers`, signal)
  }

  get #prefix(): string {
    const { created, epoch } = this.line
    const all = prefixOf(this.owner)
    if (created === firstLine.created && epoch <= firstLine.epoch) return all
    return `${all}lines/${padded(created)}-${padded(epoch)}/`
  }

  async catalogue(): Promise<LineListing> {
    const prefix = this.#prefix
    const isFirst = prefix === prefixOf(this.owner)
    const keys = (await this.#listWhole(prefix)).filter((key) => !key.startsWith(`${prefix}lines/`))
    const marks = keys.flatMap((key) => /\/whole-(\d+)$/.exec(key)?.[1] ?? []).map(Number)
    const listed = keys.flatMap(asSnapshot)
    const brokenSnapshots = await this.#brokenAmong(listed, new Set(keys))
    return {
      keys,
      snapshots: listed.filter(({ key }) => !brokenSnapshots.some((each) => each.key === key)),
      brokenSnapshots,
      recordedGaps: keys.flatMap(asGap),
      lateRanges: keys.flatMap(asLateRange),
      forks: keys.flatMap(asFork),
      clockSteps: keys.flatMap(asClockStep).sort((a, b) => a.number - b.number),
      machine: keys.flatMap((key) => asMachine(key.slice(prefix.length)))[0] ?? null,
      pieces: keys.flatMap(asPiece),
      wholeMs: isFirst ? 0 : marks.length === 0 ? null : Math.min(...marks),
    }
  }

  /** Lists objects. A writer first removes those that were cut off, so that they are repaired like missing ones. */
  async #listWhole(prefix: string): Promise<readonly string[]> {
    const { archive, signal, writers } = this.#options
    if (writers === undefined) return await archive.list(prefix, signal)
    const before = new Map(this.#sizes)
    const sizes = new Map<string, number>()
    const keys = await archive.list(prefix, signal, (key, bytes) => sizes.set(key, bytes))
    const cut = new Set<string>()
    for (const [key, bytes] of sizes) {
      if (bytes < (before.get(key) ?? 1) && (await this.#isCorrupt(key))) {
        // Credentials may lack the right to delete, which must not stop the uploads.
        await archive.remove(key, signal).catch(() => undefined)
        cut.add(key)
      } else this.#sizes.set(key, bytes)
    }
    for (const key of before.keys()) if (!sizes.has(key) || cut.has(key)) this.#sizes.delete(key)
    this.#cutKeys = cut
    return keys.filter((key) => !cut.has(key))
  }

  /** Another leader may have replaced an object with a shorter one that is sound. */
  async #isCorrupt(key: string): Promise<boolean> {
    const [piece] = asPiece(key)
    const [archived] = asSnapshot(key.replace(/[^/]+$/, manifestFile))
    try {
      if (piece !== undefined) await this.logObject(piece)
      else if (archived !== undefined) await (await this.snapshot(archived)).verify()
      return false
    } catch (error) {
      if (!(error instanceof ClustorError) || error.code === 'ERR_BACKUP_UNAVAILABLE') throw error
      return error.code === 'ERR_SNAPSHOT_CORRUPT'
    }
  }

  async #brokenAmong(
    snapshots: readonly ArchivedSnapshot[],
    keys: ReadonlySet<string>,
  ): Promise<readonly BrokenSnapshot[]> {
    const broken: BrokenSnapshot[] = []
    for (let at = 0; at < snapshots.length; at += readsMax) {
      const checks = snapshots.slice(at, at + readsMax).map(async (snapshot) => {
        const damage = await this.#damageOf(snapshot, keys)
        return damage === null ? [] : [{ ...snapshot, damage }]
      })
      broken.push(...(await Promise.all(checks)).flat())
    }
    return broken
  }

  async #damageOf(snapshot: ArchivedSnapshot, keys: ReadonlySet<string>): Promise<string | null> {
    const { key } = snapshot
    const missingOf = (count: number): string | undefined =>
      Array.from({ length: count }, (_, at) => key + chunkFile(at)).find((each) => !keys.has(each))
    const known = this.#chunkCounts.get(key)
    if (known !== undefined && missingOf(known) === undefined) return null
    try {
      const { chunks } = await this.manifest(snapshot)
      this.#chunkCounts.set(key, chunks.length)
      const missing = missingOf(chunks.length)
      return missing === undefined ? null : `${missing} is missing in the backup`
    } catch (error) {
      if (!isBackupDamage(error)) throw error
      return error.message
    }
  }

  /** Removes the manifest of a broken snapshot, so that no version tries to restore from it. */
  withdraw({ key }: BrokenSnapshot): Promise<void> {
    return this.#options.archive.remove(key + manifestFile, this.#options.signal)
  }

  /** Records that entries are missing for good, so that `verify` can tell them from an object that was lost since. */
  async recordGap({ firstIndex, lastIndex }: IndexRange): Promise<void> {
    if (!this.recordsGaps) return
    const name = `${padded(firstIndex)}-${padded(lastIndex)}`
    await this.#put(`${this.#prefix}gaps/${name}`, Buffer.from(`${name}\n`))
  }

  /** To be called before the entries are uploaded. */
  async recordLate({ firstIndex, lastIndex, lagMs }: LateRange): Promise<void> {
    if (this.#options.marksLateUploads?.() !== true) return
    const name = `${padded(firstIndex)}-${padded(lastIndex)}-${lagMs}`
    await this.#put(`${this.#prefix}late/${name}`, Buffer.from(`${name}\n`))
  }

  get recordsClockSteps(): boolean {
    return this.#options.recordsClockSteps?.() === true
  }

  /** To be called before the entries that follow the step are uploaded. */
  async recordClockStep(step: ClockStep): Promise<void> {
    const { number, firstIndex, wallMs, aheadMs, offsetMs } = step
    const suffix = step.isInferred === true ? '-inferred' : ''
    const name = `${padded(number)}-${padded(firstIndex)}-${wallMs}-${aheadMs}-${offsetMs}${suffix}`
    await this.#put(`${this.#prefix}clock/${name}`, Buffer.from(`${name}\n`))
  }

  /** Lets a restore warn of entries that may be another cluster's. @throws ERR_NOT_LEADER, ERR_TIMEOUT */
  async recordFork({ firstIndex, sharedMs }: Fork): Promise<void> {
    // To a leader that was replaced, the uploads of its successor look like those of another cluster.
    await this.#options.confirmLeadership?.()
    if (this.#options.recordsOrigins?.() !== true) return
    const name = `${padded(firstIndex)}-${sharedMs}`
    await this.#put(`${this.#prefix}forks/${name}`, Buffer.from(`${name}\n`))
  }

  /** Lets a restore choose the state machine without the backup of `_control`. */
  async recordMachine(): Promise<void> {
    const name = this.#options.machine?.()
    if (name === undefined || this.#options.recordsOrigins?.() !== true) return
    const escaped = escape(name).replaceAll('.', '%2E').replaceAll('*', '%2A')
    if (escaped === '' || escaped.length > fileNameLengthMax) return
    await this.#put(`${this.#prefix}machine/${escaped}`, Buffer.from(`${name}\n`))
  }

  /** From now on this line is what is restored, and no older one. */
  async markWhole(nowMs: number): Promise<void> {
    await this.#put(`${this.#prefix}whole-${nowMs}`, Buffer.from(`${nowMs}\n`))
  }

  /** Whether the backup has a complete snapshot of the same entry, from any member. */
  async hasSnapshot({ name }: StoredSnapshot): Promise<boolean> {
    const { archive, signal } = this.#options
    const keys = await archive.list(`${this.#prefix}snapshots/${name}/`, signal)
    const whole = keys.filter((key) => !this.#cutKeys.has(key))
    const found = whole.flatMap(asSnapshot)
    return (await this.#brokenAmong(found, new Set(whole))).length < found.length
  }

  /** Two members' snapshots of one entry have different bytes, and a former leader's upload may arrive at any time. With the hash of
   *  the manifest in the key, uploads that share a key also share its bytes, so no conditional write is needed.
   *  The name is repeated because a reader without the gate recognizes a snapshot by the last three parts of its manifest's key. */
  #keyOf({ name, manifest }: StoredSnapshot): string {
    const directory = `snapshots/${name}/`
    if (this.#options.usesExactBackups?.() === false) return this.#prefix + directory
    const hash = manifest.content_hash.replace(/^0x/, '').slice(0, hashDigitCount)
    return `${this.#prefix}${directory}${hash}/${directory}`
  }

  /** Stores a snapshot, its manifest last.
   *  @param stored positions of the chunks that an interrupted call has stored; this call adds its own.
   *  @param onStored gets the bytes that are stored so far; what it throws ends the call.
   *  @throws ERR_SNAPSHOT_CORRUPT when it has rotted. */
  async putSnapshot(
    snapshot: StoredSnapshot,
    stored: Set<number>,
    onStored: (bytes: number) => void,
  ): Promise<void> {
    const { archive, signal } = this.#options
    const key = this.#keyOf(snapshot)
    const listed = new Set(stored.size === 0 ? [] : await archive.list(key, signal))
    const missing = [...snapshot.manifest.chunks.entries()].filter(
      ([position]) => !stored.has(position) || !listed.has(key + chunkFile(position)),
    )
    let storedBytes = missing.reduce((bytes, [, { len }]) => bytes - len, snapshot.bytes)
    const queue = missing.values()
    const failures: unknown[] = []
    const putChunks = async (): Promise<void> => {
      for (const [position, { len }] of queue) {
        if (failures.length > 0) return
        await this.#put(key + chunkFile(position), await snapshot.verifiedChunk(position))
        stored.add(position)
        onStored((storedBytes += len))
      }
    }
    await Promise.all(
      Array.from({ length: uploadsMax }, () =>
        putChunks().catch((error: unknown) => failures.push(error)),
      ),
    )
    if (failures.length > 0) throw failures[0]
    const manifest = Buffer.from(JSON.stringify(snapshot.manifest))
    await this.#put(key + manifestFile, manifest)
  }

  /** Stores entries of the log: their frames, as they are. */
  async putLog(
    { firstIndex, lastIndex }: Pick<LogPiece, 'firstIndex' | 'lastIndex'>,
    frames: Uint8Array,
    nowMs: number,
    times = noTimes,
  ): Promise<void> {
    const { keys, isBound, recordsEntryTimes, usesExactBackups } = this.#options
    const key = `${this.#prefix}log/${padded(firstIndex)}-${padded(lastIndex)}-${nowMs}`
    const gzipped = await compress(frames, { level: 1 })
    const stored = usesExactBackups?.() === false ? { ...times, receivedIndex: 0 } : times
    const plain = recordsEntryTimes?.() === true ? withEntryTimes(gzipped, stored) : gzipped
    await this.#put(key, await sealBytes(plain, keys(), isBound?.() === false ? null : key))
  }

  /** The entries of a piece, which may be only the beginning of its object. @throws as `logObject`. */
  async log(piece: LogPiece): Promise<FrameBatch> {
    const { frames } = await this.logObject(asPiece(piece.key)[0] ?? piece)
    return sliceBatch(frames, frames.range.firstIndex, piece.lastIndex - piece.firstIndex + 1)
  }

  /** @throws ERR_BACKUP_INCOMPLETE when it is gone; ERR_SNAPSHOT_CORRUPT; as `openSealed`. */
  async logObject({ key, firstIndex, lastIndex }: LogPiece): Promise<LogObject> {
    const stored = await this.#get(key)
    try {
      const gzipped = Buffer.from(await openSealed(stored, this.#options.keys(), key))
      const frames = decodeFrames(await expand(gzipped))
      const { range } = frames
      if (range.firstIndex === firstIndex && range.lastIndex === lastIndex)
        return { frames, times: readEntryTimes(gzipped) }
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

  /** Opens a snapshot whose chunks are read from the archive. @throws as `manifest` and `openSnapshot`. */
  async snapshot(archived: ArchivedSnapshot): Promise<StoredSnapshot> {
    const { owner, keys } = this.#options
    const read = (path: string): Promise<Buffer> => this.#get(archived.key + basename(path))
    const context = { files: { ...diskFiles, read }, keys: keys(), owner }
    return await openSnapshot(archived.key, await this.manifest(archived), context)
  }

  chunk({ key }: ArchivedSnapshot, position: number): Promise<Buffer> {
    return this.#get(key + chunkFile(position))
  }

  async #put(key: string, bytes: Uint8Array): Promise<void> {
    await this.#options.archive.put(key, bytes, this.#options.signal)
    this.#sizes.set(key, bytes.length)
    this.#cutKeys.delete(key)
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

/** Whether an error says that an object is missing or corrupt, rather than that it cannot be read now or with these keys. */
export const isBackupDamage = (error: unknown): error is ClustorError =>
  error instanceof ClustorError &&
  (error.code === 'ERR_BACKUP_INCOMPLETE' || error.code === 'ERR_SNAPSHOT_CORRUPT')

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

function asGap(key: string): IndexRange[] {
  const [, first, last] = /\/gaps\/(\d+)-(\d+)$/.exec(key) ?? []
  return first === undefined ? [] : [{ firstIndex: Number(first), lastIndex: Number(last) }]
}

function asLateRange(key: string): LateRange[] {
  const [, first, last, ms] = /\/late\/(\d+)-(\d+)-(\d+)$/.exec(key) ?? []
  if (first === undefined) return []
  return [{ firstIndex: Number(first), lastIndex: Number(last), lagMs: Number(ms) }]
}

function asFork(key: string): Fork[] {
  const [, first, ms] = /\/forks\/(\d+)-(\d+)$/.exec(key) ?? []
  return first === undefined ? [] : [{ firstIndex: Number(first), sharedMs: Number(ms) }]
}

function asClockStep(key: string): ClockStep[] {
  const match = /\/clock\/(\d+)-(\d+)-(-?\d+)-(\d+)-(-?\d+)(-inferred)?$/.exec(key)
  if (match === null) return []
  const [, number = 0, firstIndex = 0, wallMs = 0, aheadMs = 0, offsetMs = 0] = match.map(Number)
  return [{ number, firstIndex, wallMs, aheadMs, offsetMs, isInferred: match[6] !== undefined }]
}

/** @param key without the prefix of its line. */
const asMachine = (key: string): string[] =>
  /^machine\/(.+)$/
    .exec(key)
    ?.slice(1)
    .map((name) => unescape(name)) ?? []

const compress = promisify<Uint8Array, { level: number }, Buffer>(gzip)
const expand = promisify<Uint8Array, Buffer>(gunzip)
