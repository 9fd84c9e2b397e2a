import { ClustorError } from '../../base/errors.js'
import type { LogIndex } from '../../base/ids.js'
import { asIndex } from '../../base/ids.js'
import { lastIndexOf } from '../../snapshot/backup/catalogue.js'
import type { LogPiece } from '../../snapshot/backup/catalogue.js'
import { foreignBackup } from '../../snapshot/backup/partition-backup.js'
import type { PartitionBackup } from '../../snapshot/backup/partition-backup.js'
import { countProgress } from '../../snapshot/progress.js'
import type { Progress } from '../../snapshot/progress.js'
import type { SnapshotStore } from '../../snapshot/snapshot-store.js'
import { sliceBatch } from '../../wal/frames.js'
import type { FrameBatch } from '../../wal/replica-log.js'
import { asClustorError } from '../stop-errors.js'

/** What a shipper needs of its replica. */
export interface BackupParts {
  readonly backup: PartitionBackup
  readonly store: SnapshotStore
  /** The leader ships. */
  isLeader(): boolean
  appliedIndex(): LogIndex
  /** The first entry that the log has. */
  firstIndex(): LogIndex
  /** Its last one, committed or not. */
  lastIndex(): LogIndex
  read(firstIndex: LogIndex, lastIndex: LogIndex, bytesMax: number): Promise<FrameBatch>
  /** Hears of a failure, once until a round succeeds or fails with another code. */
  onFailed(error: ClustorError): void
}

/** How far the backup of a partition is, as this replica knows it. */
export interface BackupStatus {
  /** Entries up to here are in the backup; null while this replica has shipped nothing. */
  readonly index: LogIndex | null
  /** Of the round that is under way; null between two. */
  readonly progress: Progress | null
  readonly lastError: string | null
}

/** Frames of one object, before compression. */
const pieceBytesMax = 8 * 1024 * 1024

/** Brings the snapshots and the log of a partition into a backup, while its replica leads. */
export class BackupShipper {
  readonly #parts: BackupParts
  readonly #lagMs: number
  readonly #closing = new AbortController()
  #shippedIndex: LogIndex | null = null
  /** The last entry of the newest snapshot that is there. */
  #snapshotIndex = 0
  /** The last entry without which the backup is not whole; null when it is. */
  #wholeAt: LogIndex | null = null
  #shipping: Promise<void> | null = null
  #progress: Progress | null = null
  #nextMs = 0
  #lastError: ClustorError | null = null

  constructor(parts: BackupParts, lagMs: number) {
    this.#parts = { ...parts, backup: parts.backup.until(this.#closing.signal) }
    this.#lagMs = lagMs
  }

  /** The first entry that this replica has yet to ship. */
  get neededFrom(): number {
    return this.#parts.isLeader() ? (this.#shippedIndex ?? 0) + 1 : Infinity
  }

  status(): BackupStatus {
    const lastError = this.#lastError?.message ?? null
    return { index: this.#shippedIndex, progress: this.#progress, lastError }
  }

  tick(nowMs: number): void {
    if (this.#shipping !== null) return
    if (!this.#parts.isLeader()) {
      // Another leader ships meanwhile: what is there is looked up again.
      this.#shippedIndex = null
      this.#lastError = null
    }
    if (nowMs < this.#nextMs) return
    this.#nextMs = nowMs + this.#lagMs
    // The status tells a failure; the next round tries again.
    if (this.#parts.isLeader()) this.ship().catch(() => undefined)
  }

  /** Ships everything that is applied now. @throws ERR_NOT_LEADER, ERR_BACKUP_FOREIGN, ERR_BACKUP_UNAVAILABLE */
  async ship(): Promise<BackupStatus> {
    // A round that is under way may end before what is applied now.
    if (this.#shipping !== null) await this.#shipping
    this.#assertLeader()
    this.#shipping ??= this.#round().finally(() => {
      this.#shipping = null
      this.#progress = null
    })
    await this.#shipping
    return this.status()
  }

  async close(): Promise<void> {
    this.#closing.abort(new ClustorError('ERR_CLOSED', 'the partition was closed'))
    await this.#shipping?.catch(() => undefined)
  }

  async #round(): Promise<void> {
    try {
      await this.#parts.backup.claim()
      this.#shippedIndex ??= await this.#lookUp()
      // The log comes first, for a snapshot takes long, unless only the snapshot has what is missing.
      if (this.#shippedIndex + 1 < this.#parts.firstIndex()) await this.#shipSnapshot()
      await this.#shipLog(this.#shippedIndex)
      await this.#shipSnapshot()
      await this.#markWhole()
      this.#lastError = null
    } catch (error) {
      const failure = asClustorError(error)
      const isInterrupted = this.#closing.signal.aborted || !this.#parts.isLeader()
      const isNews = failure.code !== this.#lastError?.code
      this.#lastError = failure
      if (isNews && !isInterrupted) this.#parts.onFailed(failure)
      throw failure
    }
  }

  async #lookUp(): Promise<LogIndex> {
    const { pieces, snapshots, wholeMs } = await this.#parts.backup.catalogue()
    const last = lastIndexOf(pieces)
    const piece = pieces.find(({ lastIndex }) => lastIndex === last)
    if (piece !== undefined && (await this.#contradictsLog(piece))) {
      const why = `has an entry ${last} that the log of this leader does not have`
      throw foreignBackup(this.#parts.backup.owner, why)
    }
    this.#wholeAt = wholeMs === null ? this.#parts.lastIndex() : null
    this.#snapshotIndex = snapshots.at(-1)?.index ?? 0
    return asIndex(last)
  }

  /** A leader has every committed entry (Raft §5.4), unless all disks of its cluster were put back to an earlier day. */
  async #contradictsLog(piece: LogPiece): Promise<boolean> {
    const index = asIndex(piece.lastIndex)
    if (index > this.#parts.lastIndex()) return true
    if (index < this.#parts.firstIndex()) return false
    const own = await this.#parts.read(index, index, pieceBytesMax)
    const stored = await this.#parts.backup.log(piece).catch((error: unknown) => {
      if (asClustorError(error).retryable) throw error
      // A piece that has rotted, or whose key is retired, proves nothing and must not stop the backup.
      return null
    })
    return stored !== null && Buffer.compare(sliceBatch(stored, index, 1).bytes, own.bytes) !== 0
  }

  async #shipSnapshot(): Promise<void> {
    const { backup, store } = this.#parts
    const { newest } = store
    // Another member's snapshot of the same entry has other bytes, and must not be written over.
    if (newest === null || newest.index <= this.#snapshotIndex) return
    const release = store.pin(newest)
    try {
      await backup.putSnapshot(newest, this.#count('shipping the snapshot', 'bytes', newest.bytes))
      this.#snapshotIndex = newest.index
    } catch (error) {
      if (asClustorError(error).code === 'ERR_SNAPSHOT_CORRUPT') store.noteDamage(newest)
      throw error
    } finally {
      release()
    }
  }

  async #shipLog(shipped: LogIndex): Promise<void> {
    const { backup, store } = this.#parts
    const last = this.#parts.appliedIndex()
    // What was cut before it was shipped is in the snapshot that is there.
    const firstIndex = Math.min(this.#parts.firstIndex(), this.#snapshotIndex + 1)
    let next = asIndex(Math.max(shipped + 1, firstIndex))
    this.#shippedIndex = asIndex(next - 1)
    const count = this.#count('shipping the log', 'entries', last - next + 1)
    while (next <= last) {
      const { range, bytes } = await this.#parts.read(next, last, pieceBytesMax)
      await backup.putLog(range, bytes, store.nowMs())
      this.#shippedIndex = range.lastIndex
      count(range.lastIndex - next + 1)
      next = asIndex(range.lastIndex + 1)
    }
  }

  /** Every step of progress is also where a replica that leads no more leaves the backup to its successor. */
  #count(step: string, unit: Progress['unit'], total: number): (more: number) => void {
    return countProgress({ step, unit, total }, (progress) => {
      this.#progress = progress
      this.#assertLeader()
    })
  }

  #assertLeader(): void {
    if (this.#parts.isLeader()) return
    throw new ClustorError('ERR_NOT_LEADER', 'only the leader of the partition can back it up')
  }

  async #markWhole(): Promise<void> {
    const { backup, store } = this.#parts
    if (this.#wholeAt === null || (this.#shippedIndex ?? 0) < this.#wholeAt) return
    await backup.markWhole(store.nowMs())
    this.#wholeAt = null
  }
}
