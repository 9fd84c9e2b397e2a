import type { LogIndex } from '../../src/base/ids.js'
import { asIndex } from '../../src/base/ids.js'
import type { Random } from '../../src/base/random.js'
import { openStorage } from '../../src/node/replicas/partition-storage.js'
import type { PartitionStorage } from '../../src/node/replicas/partition-storage.js'
import type { HardState } from '../../src/raft/ready.js'
import type { SnapshotStore } from '../../src/snapshot/snapshot-store.js'
import { chunkFile } from '../../src/snapshot/stored-snapshot.js'
import type { FrameBatch, ReplicaLog } from '../../src/wal/replica-log.js'
import { emptyContents } from '../support/log-contents.js'
import { MemoryFiles } from '../support/memory-files.js'
import type { FaultCounts } from './faults.js'
import { SteppedFiles } from './stepped-files.js'

/** A log, as checkers see it without asking the process that works on it. */
export interface LogView {
  /** Writes of the running process that it was not answered yet. */
  readonly queuedWrites: number
  /** Whether the log takes no writes any more, until a new process opens what is durable. */
  readonly isBroken: boolean
  /** The term and vote that would survive a crash. */
  readonly durableHardState: HardState
  /** An entry that the running process wrote, durable or not. */
  submittedEntry(index: number): FrameBatch | undefined
  /** An entry that would survive a crash. */
  durableEntry(index: number): FrameBatch | undefined
}

/** The disk of one node, which outlives its processes, and its faults. Equal seeds and equal calls give equal answers. A log begins anew
 *  behind a snapshot that was installed, so there may be two: the one that counts is the one that `current.json` names. */
export abstract class Disk<Log extends LogView = LogView> implements LogView {
  /** Out of 100 steps, the disk completes writes in so many. */
  flushPercent = 100
  /** Whether what was durable is damaged: the log is of no use any more. */
  isRotten = false
  /** Whether a snapshot was damaged here, which nobody may have seen yet. */
  hadSnapshotRot = false
  /** Whether a sync was made to fail; it may be one of a log that is just beginning anew. */
  hadFailingSync = false
  /** By the directory in which it stands. */
  protected readonly logs = new Map<string, Log>()
  /** The one that a process has open. */
  protected open: Log | null = null
  #files = new MemoryFiles()
  #stepped = new SteppedFiles(this.#files)
  #snapshots: SnapshotStore | null = null

  abstract isFull: boolean
  /** A log as a process opens it. @param startIndex given: it begins there, and nothing of it is there yet. */
  protected abstract openLog(directory: string, startIndex?: LogIndex): Promise<ReplicaLog>
  /** Time passes: writes that wait are completed, or refused for want of space, oldest first. */
  protected abstract stepLog(): Promise<void> | void
  /** The process dies. Of its writes under way a prefix may have reached the disk. */
  protected abstract crashLog(): void
  /** The next sync fails: the log is broken. */
  abstract failSync(): void
  /** What is durable is damaged, and found to be so. */
  abstract rot(): void
  /** Ends the faults that last. */
  abstract calm(): void

  get queuedWrites(): number {
    return this.open?.queuedWrites ?? 0
  }

  get isBroken(): boolean {
    return this.open?.isBroken ?? false
  }

  /** Whether the log that counts has what the process has written but for so many writes: not while it begins anew, nor when a full disk
   *  has refused some. */
  hasAllBut(pendingWrites: number): boolean {
    return this.open === this.#counting && this.queuedWrites === pendingWrites
  }

  get durableHardState(): HardState {
    return this.#counting?.durableHardState ?? emptyContents().hardState
  }

  /** Entries up to this one are in a snapshot that is durable here. */
  get coveredIndex(): LogIndex {
    return this.#snapshots?.newest?.index ?? asIndex(0)
  }

  submittedEntry(index: number): FrameBatch | undefined {
    return this.#counting?.submittedEntry(index)
  }

  durableEntry(index: number): FrameBatch | undefined {
    return this.#counting?.durableEntry(index)
  }

  /** Everything as a new process finds it, through the code that nodes run; one process at a time.
   *  @throws ERR_DISK_FULL */
  async openStorage(nowMs: () => number): Promise<PartitionStorage> {
    const files = new SteppedFiles(this.#files)
    this.#stepped = files
    const storage = await openStorage(
      {
        directory: '/data',
        identity: { cluster: 'sim', partition: 'p', replica: 1 },
        snapshotsKept: 1,
        answerBeforeSync: false,
        currentKeys: () => undefined,
      },
      {
        files,
        nowMs,
        openLog: ({ walDirectory = '', startIndex }) =>
          this.openLog(walDirectory, startIndex === undefined ? undefined : asIndex(startIndex)),
        hasLog: (directory) => Promise.resolve(this.logs.has(directory)),
      },
    )
    files.isAtOnce = false
    this.#snapshots = storage.snapshots
    return storage
  }

  /** A bit flips in a chunk of the snapshot that counts. @returns false without one. */
  rotSnapshot(position: number): boolean {
    const newest = this.#snapshots?.newest
    const chunks = newest?.manifest.chunks ?? []
    const at = position % chunks.length
    const chunk = chunks[at]
    if (!newest || chunk === undefined) return false
    this.#files.rot(`${newest.directory}/${chunkFile(at)}`, (position >>> 8) % chunk.len)
    this.hadSnapshotRot = true
    return true
  }

  async step(): Promise<void> {
    this.#stepped.step()
    await this.stepLog()
  }

  crash(): void {
    this.#files = this.#files.restarted()
    this.#stepped.die()
    this.crashLog()
  }

  get #counting(): Log | null {
    if (this.#snapshots === null) return this.open
    return this.logs.get(this.#snapshots.logDirectory) ?? null
  }
}

export type CreateDisk = (random: Random, faults: FaultCounts) => Disk
