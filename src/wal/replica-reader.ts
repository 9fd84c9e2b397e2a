import { asIndex } from '../base/ids.js'
import type { FrameCache } from './frame-cache.js'
import type { LogDriver } from './log-driver.js'
import { readBatch } from './log-reader.js'
import { ReadAhead, type BatchRequest } from './read-ahead.js'
import type { FrameBatch } from './replica-log.js'

/** Enough for a replay and a few subscribers that are behind. A subscriber that leaves may leave its batch here. */
const batchesAheadMax = 4

/** Reads a replica's log from disk. A caller that got only a part of its range is expected to ask for the rest, which is read ahead. */
export class ReplicaReader {
  readonly #readAhead: ReadAhead
  readonly #cache: Pick<FrameCache, 'has'>
  #suspensionCount = 0

  constructor(driver: LogDriver, cache: Pick<FrameCache, 'has'>) {
    this.#readAhead = new ReadAhead((request) => readBatch(driver, request), batchesAheadMax)
    this.#cache = cache
  }

  async read(request: BatchRequest): Promise<FrameBatch> {
    const batch = await this.#readAhead.read(request)
    const nextIndex = asIndex(batch.range.lastIndex + 1)
    const isNeeded = nextIndex <= request.lastIndex && !this.#cache.has(nextIndex)
    if (isNeeded && this.#suspensionCount === 0) {
      this.#readAhead.start({ ...request, firstIndex: nextIndex })
    }
    return batch
  }

  /** Drops what was read ahead, and reads nothing ahead until the returned function is called. */
  suspendReadAhead(): () => void {
    this.#readAhead.discard()
    this.#suspensionCount += 1
    return () => {
      this.#suspensionCount -= 1
    }
  }
}
