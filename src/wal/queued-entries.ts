import { Fifo } from '../base/fifo.js'
import { rangeOfFrames } from './frames.js'
import type { LogDriver } from './log-driver.js'
import type { FrameBatch } from './replica-log.js'
import { Truncations } from './truncations.js'
import { Waiters } from './waiters.js'

/** A submitted write with entries. */
export interface QueuedWrite {
  readonly sequence: number
  readonly firstIndex: number
  readonly entries: number
  readonly bytes: number
}

/** The entries that were submitted and are not durable yet. Their bytes are in the addon's queue, and are copied only for a reader. */
export class QueuedEntries {
  /** Tells readers of the entries that a failed write has dropped. */
  readonly failures = new Truncations()
  /** Woken when entries are submitted. */
  readonly readers = new Waiters()
  readonly #driver: Pick<LogDriver, 'native'>
  readonly #writes = new Fifo<QueuedWrite>()

  constructor(driver: Pick<LogDriver, 'native'>) {
    this.#driver = driver
  }

  add(write: QueuedWrite): void {
    this.#writes.push(write)
    if (!this.readers.isEmpty) this.readers.wake()
  }

  /** Writes are settled in order. One that was never added is ignored. */
  remove(write: QueuedWrite): void {
    if (this.#writes.peek() === write) this.#writes.shift()
  }

  /** Copies the write that holds an entry, and those behind it that fit into `bytesMax`. No truncation may be queued, because the
   *  indexes of the writes would not ascend.
   *  @returns null if the addon's queue does not hold the entry. */
  copy(index: number, bytesMax: number): FrameBatch | null {
    const parts: Uint8Array[] = []
    let byteCount = 0
    for (let position = this.#positionOf(index); ; position++) {
      const write = this.#writes.at(position)
      if (write === undefined) break
      const isWanted =
        parts.length === 0 ? write.firstIndex <= index : byteCount + write.bytes <= bytesMax
      const frames = isWanted ? this.#driver.native.queuedFrames(write.sequence) : null
      if (frames === null) break
      parts.push(frames)
      byteCount += frames.length
    }
    const bytes = parts.length > 1 ? Buffer.concat(parts) : parts[0]
    return bytes === undefined ? null : { range: rangeOfFrames(bytes), bytes }
  }

  /** The position of the first write that ends at or after an index. */
  #positionOf(index: number): number {
    let low = 0
    let high = this.#writes.length
    while (low < high) {
      const middle = (low + high) >>> 1
      const { firstIndex, entries } = this.#writes.at(middle) as QueuedWrite
      if (firstIndex + entries <= index) low = middle + 1
      else high = middle
    }
    return low
  }
}
