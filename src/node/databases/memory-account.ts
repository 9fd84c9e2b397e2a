/** The part of the disk budget for key-value stores and typed machines in memory (docs/explanation/databases.md, "Disk space").
 *
 *  Their data is in the log, which only a snapshot of the whole state lets them cut. So the space that is too small for a whole segment
 *  is kept for that snapshot, for deletions, and for the writes that take the place of deleted data. */
import { ClustorError } from '../../base/errors.js'
import type { Options } from '../../config/options.js'
import type { Replica } from '../../replica/replica.js'
import { reserveBytesMin, reserveStepBytes, startBytes } from '../common/volume.js'
import type { Volume } from '../common/volume.js'
import type { UnusedLogs } from './unused-logs.js'
import { describeBytes, newSegmentBytes } from './write-need.js'
import type { ClaimResult, ClaimSize } from './write-need.js'

export interface MemoryAccountPorts {
  readonly options: Options
  /** Of the logs. */
  readonly volume: Volume
  readonly holdsSnapshots: boolean
  readonly unusedLogs: UnusedLogs
  /** Returns what must stay free on the volume for other writes. */
  readonly wantedBytes: () => number
  /** Frees what the node's logs have preallocated in vain, and refills the reserve from it. */
  readonly gatherSpace: () => Promise<void>
}

/** The end of a segment that is taken only by a claim, so that writes leave something to a deletion. */
const tailEndBytes = 1024 * 1024
/** How long a log makes short segments after a claim, and how long the status shows a refusal. */
const memoryMs = 10_000
const room: ClaimResult = { kind: 'room' }

export class MemoryAccount {
  readonly replica: Replica
  readonly #ports: MemoryAccountPorts
  /** A state that stays below its largest size reuses the space of deleted data. */
  #stateBytesMax = 0
  #lowSpaceUntilMs: number | null = null
  #shortUntilMs: number | null = null
  #hasBeenAsked = false

  constructor(replica: Replica, ports: MemoryAccountPorts) {
    this.replica = replica
    this.#ports = ports
    this.#noteState()
  }

  /** What writes can take without a claim. */
  roomBytes(): number {
    this.#hasBeenAsked = true
    const tailBytes = Math.max(0, this.#tailFreeBytes - tailEndBytes)
    const spareBytes = Math.max(0, this.#usableBytes - reserveBytesMin)
    const { isCopyOnWrite } = this.#ports.volume
    if (spareBytes >= this.#nextSegmentBytes) return spareBytes + (isCopyOnWrite ? 0 : tailBytes)
    return isCopyOnWrite ? Math.min(tailBytes, spareBytes) : tailBytes
  }

  /** Call it when the earlier writes are applied. It frees space if that can be enough. */
  async claim(size: ClaimSize): Promise<ClaimResult> {
    const { volume, gatherSpace, wantedBytes } = this.#ports
    this.#noteState()
    if (!volume.isCopyOnWrite && size.logBytes + tailEndBytes <= this.#tailFreeBytes) return room
    await gatherSpace()
    // Otherwise each write into a short segment would cause a snapshot.
    if (this.#logBytes(size) === 0 && this.#leavesSnapshot(size)) return room
    if (this.#missingBytes(size) > 0) {
      // That removes the log's spares.
      this.#economize()
      await volume.refresh()
    }
    // A long log is compacted before short segments take the space that its snapshot may need.
    const isDue = this.#missingBytes(size) > 0 || (this.#needsShortSegment(size) && this.#isLogLong)
    const maySnapshotFit = !this.#ports.holdsSnapshots || this.#stateBytes < this.#usableBytes
    if (isDue && maySnapshotFit) {
      await this.replica.snapshots.reclaim()
      await volume.refresh()
    }
    const missingBytes = this.#missingBytes(size)
    if (missingBytes > 0 && !this.#admitsAnyway(size)) return this.#refuse(missingBytes)
    if (missingBytes === 0) this.#endShortage()
    const logBytes = this.#logBytes(size)
    if (logBytes === 0) return room
    this.#economize()
    await volume.release(wantedBytes() + logBytes)
    return room
  }

  /** Whether it has lately been short of space, or still is. */
  get isShort(): boolean {
    const wasShort = this.#shortUntilMs !== null || this.#lowSpaceUntilMs !== null
    return wasShort || this.replica.snapshots.isLogFull
  }

  /** Call it several times a second, unless the volume has plenty of space and `isShort` is false. */
  async poll(): Promise<void> {
    const { volume } = this.#ports
    const nowMs = performance.now()
    this.#noteState()
    if (nowMs >= (this.#shortUntilMs ?? Infinity)) this.#endShortage()
    if (nowMs >= (this.#lowSpaceUntilMs ?? Infinity)) this.#leaveLowSpaceMode()
    const isStale = this.#hasBeenAsked && volume.isCopyOnWrite
    this.#hasBeenAsked = false
    if (isStale) await volume.refresh()
    if (this.replica.snapshots.isLogFull) await this.#makeWayOut()
  }

  get #stateBytes(): number {
    return this.replica.readLocal((machine) => machine.stateBytes ?? 0).value
  }

  /** An estimate. A snapshot also holds sessions, events and the changes for watches, which only the last one tells. */
  get #snapshotBytes(): number {
    if (!this.#ports.holdsSnapshots) return 0
    const stateBytes = this.#stateBytes
    const keptShare = Math.min(1, stateBytes / Math.max(1, this.#stateBytesMax))
    return Math.max(stateBytes, keptShare * this.replica.snapshots.status().bytes)
  }

  /** Whether a snapshot would free much more than it takes. */
  get #isLogLong(): boolean {
    return this.replica.snapshots.logDiskBytes > 2 * (this.#stateBytes + tailEndBytes)
  }

  get #tailFreeBytes(): number {
    return this.#ports.unusedLogs.tailFreeBytes(this.replica)
  }

  /** The segments of a log that starts small double in length. */
  get #nextSegmentBytes(): number {
    const { segmentBytes, snapshots } = this.replica
    return Math.min(segmentBytes, snapshots.logDiskBytes + tailEndBytes)
  }

  /** With the reserve. */
  get #usableBytes(): number {
    const { volume, wantedBytes } = this.#ports
    return volume.freeBytes + volume.reserveBytes - wantedBytes()
  }

  #noteState(): void {
    this.#stateBytesMax = Math.max(this.#stateBytesMax, this.#stateBytes)
  }

  /** The free space that the entries take. */
  #logBytes(size: ClaimSize): number {
    const { options, volume } = this.#ports
    const tailFreeBytes = volume.isCopyOnWrite ? 0 : this.#tailFreeBytes
    return newSegmentBytes(size, { options, sharesVolume: false, tailFreeBytes })
  }

  #needsShortSegment({ logBytes }: ClaimSize): boolean {
    const spareBytes = this.#usableBytes - reserveBytesMin
    return logBytes > this.#tailFreeBytes && spareBytes < this.#nextSegmentBytes
  }

  /** For a write that leaves the reserve, and that begins a short segment only if a snapshot still fits. */
  #missingBytes(size: ClaimSize): number {
    const spareBytes = this.#usableBytes - reserveBytesMin
    const logBytes = this.#logBytes(size)
    // The state may grow by as much as the new segment holds.
    const growthBytes = this.#ports.holdsSnapshots ? logBytes : 0
    const keptBytes = this.#needsShortSegment(size) ? this.#snapshotBytes + growthBytes : 0
    return Math.max(0, Math.ceil(logBytes + keptBytes - spareBytes))
  }

  /** Whether a write may take the space of the snapshot, or the reserve. */
  #admitsAnyway(size: ClaimSize): boolean {
    const logBytes = this.#logBytes(size)
    const leftBytes = this.#usableBytes - logBytes
    if (size.isDeletion === true) return logBytes === 0 || leftBytes >= startBytes
    const deletedBytes = this.#stateBytesMax - this.#stateBytes
    const keptBytes = deletedBytes > 0 ? 2 * startBytes : reserveBytesMin
    if (size.addedBytes <= deletedBytes && leftBytes >= keptBytes) return true
    if (!this.#leavesSnapshot(size)) return false
    // Compaction cannot remove the segment of the newest entry.
    if (this.#isLogLong) this.replica.snapshots.endSegment()
    return true
  }

  /** Such a write may borrow the reserve, because the snapshot gives its space back. */
  #leavesSnapshot(size: ClaimSize): boolean {
    // Only the last attempt tells whether a snapshot fits on another volume.
    const { lastError } = this.replica.snapshots.status()
    if (!this.#ports.holdsSnapshots && lastError !== null) return false
    const leftBytes = this.#usableBytes - this.#logBytes(size) - size.logBytes
    return leftBytes - this.#snapshotBytes >= startBytes
  }

  #refuse(missingBytes: number): ClaimResult {
    const message = `its disk needs ${describeBytes(missingBytes)} more; free that space, or delete data`
    this.replica.snapshots.shortage = new ClustorError('ERR_DISK_FULL', message)
    this.#shortUntilMs = performance.now() + memoryMs
    // A majority may still admit the write, which must not take the space of this replica's snapshot.
    this.#leaveLowSpaceMode()
    return { kind: 'short', missingBytes }
  }

  /** The log has refused entries that this node did not admit, or whose space another program has taken. A snapshot goes first. */
  async #makeWayOut(): Promise<void> {
    const { volume, gatherSpace, wantedBytes } = this.#ports
    const { taking, isDue, lastError } = this.replica.snapshots.status()
    await gatherSpace()
    if (taking || (isDue && lastError === null)) return
    this.#economize()
    await volume.release(Math.max(wantedBytes(), volume.freeBytes + reserveStepBytes))
  }

  #economize(): void {
    this.#lowSpaceUntilMs = performance.now() + memoryMs
    this.replica.snapshots.economize({ keptFreeBytes: 0, logBytesMax: Infinity })
  }

  #leaveLowSpaceMode(): void {
    this.#lowSpaceUntilMs = null
    this.replica.snapshots.economize(null)
  }

  #endShortage(): void {
    this.#shortUntilMs = null
    this.replica.snapshots.shortage = null
  }
}
