/** Writes entries that are known to be committed to a log that no replica has open. */
import { asIndex, noReplica } from '../../base/ids.js'
import type { LogIndex } from '../../base/ids.js'
import { countWithin, joinBatches, sliceBatch } from '../../wal/frames.js'
import { persist } from '../../wal/replica-log.js'
import type { FrameBatch, ReplicaLog } from '../../wal/replica-log.js'

const gatheredBytesMax = 1024 * 1024

/** @returns the index behind the entries. */
export async function append(log: ReplicaLog, frames: FrameBatch): Promise<LogIndex> {
  const { lastIndex, byteLengths, firstIndex } = frames.range
  for (let next = firstIndex; next <= lastIndex;) {
    const position = next - firstIndex
    const left = byteLengths.length - position
    const { count } = countWithin(byteLengths, position, left, log.writeBytesMax)
    const part = sliceBatch(frames, next, count)
    const term = part.range.runs.at(-1)?.term
    if (term === undefined) break
    const hardState = { term, vote: noReplica, commitIndex: part.range.lastIndex }
    await persist(log, { hardState, frames: part })
    next = asIndex(part.range.lastIndex + 1)
  }
  return asIndex(lastIndex + 1)
}

/** Appends many small batches together, because each write takes a sync and at least one block of the disk. */
export class GatheredAppends {
  readonly #log: ReplicaLog
  #batches: FrameBatch[] = []
  #byteCount = 0

  constructor(log: ReplicaLog) {
    this.#log = log
  }

  /** @param frames must not be lent. @returns the index behind the entries, which are in the log only after `flush`. */
  async add(frames: FrameBatch): Promise<LogIndex> {
    if (this.#byteCount + frames.bytes.length > gatheredBytesMax) await this.flush()
    if (frames.bytes.length > 0) this.#batches.push(frames)
    this.#byteCount += frames.bytes.length
    return asIndex(frames.range.lastIndex + 1)
  }

  async flush(): Promise<void> {
    const batches = this.#batches
    this.#batches = []
    this.#byteCount = 0
    if (batches.length > 0) await append(this.#log, joinBatches(batches))
  }
}
