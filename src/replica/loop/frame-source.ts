import { createHash } from 'node:crypto'

import { ClustorError } from '../../base/errors.js'
import type { LogIndex } from '../../base/ids.js'
import { asIndex } from '../../base/ids.js'
import type { Ownership } from '../../os/lent-bytes.js'
import { surrender } from '../../os/lent-bytes.js'
import type { Core } from '../../raft/core.js'
import type { FrameBatch, ReplicaLog } from '../../wal/replica-log.js'
import type { ReadyExecutor } from './ready-executor.js'

/** What stays cached although nothing needs it. Under load, more than `usual` reaches V8's old generation, where it holds its memory
 *  until a full collection. That is worth it only for subscribers, who are often slightly behind. */
const keptBytes = { usual: 128 * 1024, withSubscribers: 2 * 1024 * 1024 }

/** Where the frames of this replica's entries are: in memory, with the writes that a full disk refused, or on disk. */
export class FrameSource {
  /** The subscriptions that are open. */
  subscriberCount = 0
  readonly #log: ReplicaLog
  readonly #executor: ReadyExecutor
  #waiters: (() => void)[] = []
  #stopped = false

  constructor(log: ReplicaLog, executor: ReadyExecutor) {
    this.#log = log
    this.#executor = executor
  }

  /** Frames from memory, at least one entry and at most bytesMax bytes; null when only the disk has them. */
  recent(
    firstIndex: LogIndex,
    lastIndex: LogIndex,
    bytesMax: number,
    ownership: Ownership = 'keep',
  ): FrameBatch | null {
    const batch =
      this.#log.cached(firstIndex, lastIndex, bytesMax) ??
      this.#executor.refusedFrames(firstIndex, lastIndex, bytesMax)
    if (batch !== null && ownership === 'keep') surrender(batch.bytes)
    return batch
  }

  /** Frames from disk, at least one entry; waits until the first of them is durable. What a truncation under way has replaced
   *  is not given out any more, although the disk still shows it.
   *  @throws ERR_INDEX_COMPACTED, ERR_LOG_CORRUPT; ERR_CLOSED when the replica stops first. */
  async read(
    firstIndex: LogIndex,
    lastIndex: LogIndex,
    bytesMax: number,
    ownership?: Ownership,
  ): Promise<FrameBatch> {
    await this.whenDurable(firstIndex)
    const lastReadable = Math.min(lastIndex, this.#executor.readableIndex)
    return await this.#log.read(firstIndex, asIndex(lastReadable), bytesMax, ownership)
  }

  /** What tells an entry from another one at its index; null when a snapshot has replaced it. @throws as `read`. */
  async digest(index: LogIndex): Promise<string | null> {
    try {
      const batch = this.recent(index, index, 1, 'borrow') ?? (await this.read(index, index, 1))
      const hash = createHash('sha256').update(`${batch.range.runs[0]?.term} `)
      return hash.update(this.#log.payload(batch, 0)).digest('base64url')
    } catch (error) {
      if (error instanceof ClustorError && error.code === 'ERR_INDEX_COMPACTED') return null
      throw error
    }
  }

  /** Resolves when an entry is on stable storage. @throws ERR_CLOSED when the replica stops first. */
  async whenDurable(index: LogIndex): Promise<void> {
    while (index > this.#executor.readableIndex) await this.#nextDurable()
  }

  /** Lets go of the frames in memory that are durable, applied, and on every follower. */
  release(core: Pick<Core, 'status'>): void {
    const firstNeeded = (): LogIndex => {
      const { appliedIndex, progress } = core.status()
      const copied = progress.map(({ matchIndex }) => matchIndex)
      return asIndex(Math.min(this.#executor.readableIndex, appliedIndex, ...copied) + 1)
    }
    const { usual, withSubscribers } = keptBytes
    this.#log.releaseCached(firstNeeded, this.subscriberCount > 0 ? withSubscribers : usual)
  }

  /** The durable index has moved. */
  notifyDurable(): void {
    const waiters = this.#waiters
    if (waiters.length === 0) return
    this.#waiters = []
    for (const wake of waiters) wake()
  }

  /** Nothing becomes durable any more. */
  stop(): void {
    this.#stopped = true
    this.notifyDurable()
  }

  async #nextDurable(): Promise<void> {
    if (!this.#stopped) await new Promise<void>((resolve) => this.#waiters.push(resolve))
    if (this.#stopped) throw new ClustorError('ERR_CLOSED', 'the partition has stopped')
  }
}
