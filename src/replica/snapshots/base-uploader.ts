/** Uploads the snapshots from which a backup is restored. It runs beside the uploads of the log, because it can take hours. */
import { ClustorError } from '../../base/errors.js'
import type { LogIndex } from '../../base/ids.js'
import type { Catalogue } from '../../snapshot/backup/catalogue.js'
import type { PartitionBackup } from '../../snapshot/backup/partition-backup.js'
import type { Progress } from '../../snapshot/progress.js'
import type { SnapshotStore } from '../../snapshot/snapshot-store.js'
import type { StoredSnapshot } from '../../snapshot/stored-snapshot.js'
import { asClustorError } from '../stop-errors.js'
import type { StateCopies } from './state-copies.js'

/** What the uploader needs from its replica. */
export interface BaseParts {
  readonly backup: PartitionBackup
  readonly store: SnapshotStore
  readonly copies: () => StateCopies
  isLeader(): boolean
  term(): number
  appliedIndex(): LogIndex
  /** The last verdict that the machine has applied; 0 for none. An earlier base may hold a state that was outvoted. */
  verdictIndex(): number
}

interface Upload {
  readonly snapshot: StoredSnapshot
  readonly release: () => void
  /** Positions of the chunks that are in the backup. */
  readonly stored: Set<number>
  /** When the last chunk was stored, by the monotonic clock. */
  progressedMs: number
}

/** A machine that keeps its own files is copied this often, which bounds the log that a restore replays. */
const intervalMs = 24 * 3_600_000
/** An interrupted upload keeps its snapshot on the disk, so it does not wait for the archive for ever. */
const resumeMsMax = 3_600_000

export class BaseUploader {
  readonly #parts: BaseParts
  /** The newest snapshot in the backup, and about when it was taken, by the wall clock. */
  #base = { index: 0, takenMs: 0 }
  #upload: Upload | null = null
  #running: Promise<void> | null = null
  #progress: Progress | null = null

  constructor(parts: BaseParts) {
    this.#parts = parts
  }

  /** The last entry of the newest snapshot in the backup; 0 without one. */
  get index(): number {
    return this.#base.index
  }

  get progress(): Progress | null {
    return this.#progress
  }

  get isRunning(): boolean {
    return this.#running !== null
  }

  /** Whether the backup has the last verdict and the newest stored state, and no upload is unfinished. */
  get isCaughtUp(): boolean {
    const { newest } = this.#parts.store
    const indexMin = Math.max(
      newest?.hasMachineState === true ? newest.index : 0,
      this.#verdictIndex,
    )
    return !this.isRunning && this.#upload === null && this.index >= indexMin
  }

  /** After a start, a machine's files can hold a verdict that the replica has not reached again. */
  get #verdictIndex(): number {
    const index = this.#parts.verdictIndex()
    return index <= this.#parts.appliedIndex() ? index : 0
  }

  /** Learns from a listing which snapshots the backup has. One that an upload has overtaken is read again. */
  async list<Listing extends Catalogue>(read: () => Promise<Listing>): Promise<Listing> {
    const before = this.#base
    const listing = await read()
    if (this.#base !== before) return this.list(read)
    const index = listing.snapshots.at(-1)?.index ?? 0
    const following = listing.pieces.find(({ lastIndex }) => lastIndex >= index)
    const takenMs = index === 0 ? 0 : (following?.storedMs ?? this.#parts.store.nowMs())
    this.#base = { index, takenMs }
    return listing
  }

  /** Resolves when the backup has a base that includes the last verdict, and this entry. After a failure of the archive, the next
   *  call resumes the upload. @throws ERR_BUSY while only an older copy can be had. */
  async upload(index: number): Promise<void> {
    const newestIndex = this.#parts.store.newest?.index ?? 0
    const indexMin = Math.max(Math.min(index, newestIndex), this.#verdictIndex)
    while (this.index < indexMin) {
      await (this.#running ??= this.#attempt().finally(() => {
        this.#running = null
        this.#progress = null
      }))
    }
  }

  /** Uploads a new base if one is due. @throws as `upload`. */
  async update(): Promise<void> {
    const { store } = this.#parts
    const isOld = store.nowMs() - this.#base.takenMs >= intervalMs
    const isWanted = isOld || this.#upload !== null
    // The state in a stored snapshot needs no further copy, so each of those is uploaded.
    await this.upload(
      store.newest?.hasMachineState === true ? Infinity : isWanted ? this.index + 1 : 0,
    )
  }

  /** Gives up an interrupted upload that will not be resumed. */
  tick(): void {
    if (this.#upload === null || this.isRunning) return
    const { snapshot, progressedMs } = this.#upload
    const isObsolete =
      snapshot.index <= this.index || performance.now() - progressedMs > resumeMsMax
    if (isObsolete || !this.#parts.isLeader()) this.#endUpload()
  }

  async close(): Promise<void> {
    await this.#running?.catch(() => undefined)
    this.#endUpload()
  }

  async #attempt(): Promise<void> {
    const { backup, store, copies } = this.#parts
    assertLeader(this.#parts)
    if ((this.#upload?.snapshot.index ?? 0) < this.#verdictIndex) this.#endUpload()
    const upload = (this.#upload ??= await this.#begin())
    const { snapshot, stored } = upload
    try {
      // Another member's snapshot of the same entry is as good, and without the gate `exact-backups` it would be overwritten.
      if (snapshot.index > this.index && !(await backup.hasSnapshot(snapshot))) {
        assertLeader(this.#parts)
        await backup.putSnapshot(snapshot, stored, (done) => {
          upload.progressedMs = performance.now()
          this.#progress = {
            step: 'shipping the snapshot',
            unit: 'bytes',
            done,
            total: snapshot.bytes,
          }
          assertLeader(this.#parts)
        })
      }
      if (snapshot.index > this.index)
        this.#base = { index: snapshot.index, takenMs: store.nowMs() }
      this.#endUpload()
    } catch (error) {
      const { code } = asClustorError(error)
      if (code === 'ERR_SNAPSHOT_CORRUPT') copies().noteDamage(snapshot)
      if (code !== 'ERR_BACKUP_UNAVAILABLE' || stored.size === 0) this.#endUpload()
      throw error
    }
  }

  async #begin(): Promise<Upload> {
    const copies = this.#parts.copies()
    const snapshot = await copies.makeSince(Math.max(this.index + 1, this.#verdictIndex))
    const release = copies.retain(snapshot)
    // Without the gate `exact-backups`, the previous leader may still be uploading under the same name, unless the entry is of this term.
    if (snapshot === copies.streamed && snapshot.term < this.#parts.term()) {
      release()
      throw new ClustorError('ERR_BUSY', 'the copy is from an earlier term; a newer one follows')
    }
    return { snapshot, release, stored: new Set(), progressedMs: performance.now() }
  }

  #endUpload(): void {
    this.#upload?.release()
    this.#upload = null
  }
}

export function assertLeader(replica: Pick<BaseParts, 'isLeader'>): void {
  if (replica.isLeader()) return
  throw new ClustorError('ERR_NOT_LEADER', 'only the leader of the partition can back it up')
}
