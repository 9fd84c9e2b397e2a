import { ClustorError } from '../../base/errors.js'
import type { LogIndex } from '../../base/ids.js'
import { asIndex } from '../../base/ids.js'
import type { PartitionBackup } from '../../snapshot/backup/partition-backup.js'
import type { SnapshotStore } from '../../snapshot/snapshot-store.js'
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
}

/** How far the backup of a partition is, as this replica knows it. */
export interface BackupStatus {
  /** Entries up to here are in the backup; null while this replica has shipped nothing. */
  readonly index: LogIndex | null
  readonly lastError: string | null
}

/** Frames of one object, before compression. */
const pieceBytesMax = 8 * 1024 * 1024

/** Brings the snapshots and the log of a partition into a backup, while its replica leads. */
export class BackupShipper {
  readonly #parts: BackupParts
  readonly #lagMs: number
  #shippedIndex: LogIndex | null = null
  /** Name of the newest snapshot that is there. */
  #shippedSnapshot = ''
  /** The last entry without which the backup is not whole; null when it is. */
  #wholeAt: LogIndex | null = null
  #shipping: Promise<BackupStatus> | null = null
  #nextMs = 0
  #lastError: ClustorError | null = null
  #closed = false

  constructor(parts: BackupParts, lagMs: number) {
    this.#parts = parts
    this.#lagMs = lagMs
  }

  status(): BackupStatus {
    return { index: this.#shippedIndex, lastError: this.#lastError?.message ?? null }
  }

  tick(nowMs: number): void {
    if (nowMs < this.#nextMs) return
    this.#nextMs = nowMs + this.#lagMs
    if (!this.#parts.isLeader()) {
      // Another leader ships meanwhile: what is there is looked up again.
      this.#shippedIndex = null
      return
    }
    // The status tells a failure; the next round tries again.
    this.ship().catch(() => undefined)
  }

  /** Ships everything that is applied now; joins a round that is under way. @throws what the archive says. */
  ship(): Promise<BackupStatus> {
    if (!this.#parts.isLeader()) return Promise.reject(notLeader())
    this.#shipping ??= this.#ship().finally(() => {
      this.#shipping = null
    })
    return this.#shipping
  }

  async close(): Promise<void> {
    this.#closed = true
    await this.#shipping?.catch(() => undefined)
  }

  async #ship(): Promise<BackupStatus> {
    try {
      const shipped = this.#shippedIndex ?? (await this.#lookUp())
      await this.#shipSnapshot()
      await this.#shipLog(shipped)
      await this.#markWhole()
      this.#lastError = null
      return this.status()
    } catch (error) {
      this.#lastError = asClustorError(error)
      throw this.#lastError
    }
  }

  async #lookUp(): Promise<LogIndex> {
    const { pieces, snapshots, wholeMs } = await this.#parts.backup.catalogue()
    this.#wholeAt = wholeMs === null ? this.#parts.lastIndex() : null
    const last = Math.max(0, ...pieces.map(({ lastIndex }) => lastIndex))
    this.#shippedSnapshot = snapshots.at(-1)?.key ?? ''
    return asIndex(Math.min(last, this.#parts.appliedIndex()))
  }

  async #shipSnapshot(): Promise<void> {
    const { backup, store } = this.#parts
    const { newest } = store
    if (newest === null || this.#shippedSnapshot.includes(newest.name)) return
    const release = store.pin(newest)
    try {
      await backup.putSnapshot(newest)
      this.#shippedSnapshot = newest.name
    } finally {
      release()
    }
  }

  async #shipLog(shipped: LogIndex): Promise<void> {
    const { backup, store } = this.#parts
    const last = this.#parts.appliedIndex()
    // What was cut before it was shipped is in the snapshot.
    let next = asIndex(Math.max(shipped + 1, this.#parts.firstIndex()))
    this.#shippedIndex = asIndex(next - 1)
    while (next <= last && !this.#closed) {
      const { range, bytes } = await this.#parts.read(next, last, pieceBytesMax)
      await backup.putLog(range, bytes, store.nowMs())
      this.#shippedIndex = range.lastIndex
      next = asIndex(range.lastIndex + 1)
    }
  }

  async #markWhole(): Promise<void> {
    const { backup, store } = this.#parts
    if (this.#wholeAt === null || (this.#shippedIndex ?? 0) < this.#wholeAt) return
    await backup.markWhole(store.nowMs())
    this.#wholeAt = null
  }
}

const notLeader = (): ClustorError =>
  new ClustorError('ERR_NOT_LEADER', 'the leader of the partition makes its backup')
