import { invariant } from '../base/invariant.js'
import type { LogIndex } from '../base/ids.js'
import { drop, hold, lendJoined } from '../os/lent-bytes.js'
import { countWithin, entryCount, joinBatches, sliceBatch } from './frames.js'
import type { FrameBatch } from './replica-log.js'

/** What a cached batch costs beside its frames: its objects and the header of its buffer, about. */
const batchOverheadBytes = 256

/** Frames of this size are worth a call of their own, so they are not copied to join their neighbours. */
const unjoinedBytesMin = 128 * 1024

interface CachedBatch extends FrameBatch {
  readonly memoryBytes: number
}

/** The newest frames of a log, in one contiguous piece, bounded in bytes; the oldest go first. */
export class FrameCache {
  readonly #bytesMax: number
  readonly #batches: CachedBatch[] = []
  /** The batches before this position have been evicted; the array is compacted when half of it is. */
  #head = 0
  #bytes = 0

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  get bytes(): number {
    return this.#bytes
  }

  /** Adds the newest frames. Frames that do not continue the cached ones replace them. */
  push(batch: FrameBatch): void {
    const last = this.#batches.at(-1)
    if (last !== undefined && last.range.lastIndex + 1 !== batch.range.firstIndex) this.clear()
    this.#add(batch)
    while (this.#bytes > this.#bytesMax && this.#head < this.#batches.length) this.#evict()
    this.#compact()
  }

  /** Forgets the batches that end before an index, while more than `keptBytes` remain. */
  release(firstNeeded: () => LogIndex, keptBytes: number): void {
    if (this.#bytes <= keptBytes) return
    const index = firstNeeded()
    for (let oldest = this.#batches[this.#head]; oldest !== undefined;) {
      if (oldest.range.lastIndex >= index || this.#bytes - cost(oldest) < keptBytes) break
      this.#evict()
      oldest = this.#batches[this.#head]
    }
    this.#compact()
  }

  /** Forgets entries at `index` and above. */
  truncateFrom(index: LogIndex): void {
    for (let batch = this.#batches.at(-1); batch !== undefined; batch = this.#batches.at(-1)) {
      if (batch.range.lastIndex < index || this.#batches.length === this.#head) return
      this.#batches.pop()
      this.#forget(batch)
      if (batch.range.firstIndex < index) {
        this.#add(sliceBatch(batch, batch.range.firstIndex, index - batch.range.firstIndex))
      }
    }
  }

  clear(): void {
    for (const batch of this.#batches.slice(this.#head)) this.#forget(batch)
    this.#batches.length = 0
    this.#head = 0
  }

  has(index: LogIndex): boolean {
    return this.#find(index) >= 0
  }

  /** Entries from firstIndex on, up to lastIndex and bytesMax but at least one; null without firstIndex. Their bytes may be lent. */
  get(firstIndex: LogIndex, lastIndex: LogIndex, bytesMax: number): FrameBatch | null {
    let position = this.#find(firstIndex)
    if (position < 0) return null
    const first = this.#batches[position] as FrameBatch
    const isWhole = first.range.firstIndex === firstIndex && first.range.lastIndex === lastIndex
    if (isWhole && first.bytes.length <= bytesMax) return first
    const parts: FrameBatch[] = []
    let next = firstIndex
    let bytesLeft = bytesMax
    for (; next <= lastIndex && position < this.#batches.length; position++) {
      const batch = this.#batches[position]
      invariant(batch !== undefined, 'W2', { position })
      const offset = next - batch.range.firstIndex
      const wanted = Math.min(lastIndex, batch.range.lastIndex) - next + 1
      const { count, bytes } = countWithin(batch.range.byteLengths, offset, wanted, bytesLeft)
      if (parts.length > 0 && (bytes > bytesLeft || bytes >= unjoinedBytesMin)) break
      parts.push(sliceBatch(batch, next, count))
      next = (next + count) as LogIndex
      bytesLeft -= bytes
      if (count < wanted || bytesLeft <= 0 || bytes >= unjoinedBytesMin) break
    }
    return joinBatches(parts)
  }

  /** The position of the batch that holds an index, or -1. */
  #find(index: LogIndex): number {
    let low = this.#head
    let high = this.#batches.length - 1
    // Most calls ask for the newest batch or the one before it, so the search begins there.
    for (let middle = Math.max(low, high - 1); low <= high; middle = (low + high) >>> 1) {
      const range = this.#batches[middle]?.range
      invariant(range !== undefined, 'W2', { middle })
      if (index < range.firstIndex) high = middle - 1
      else if (index > range.lastIndex) low = middle + 1
      else return middle
    }
    return -1
  }

  #add(batch: FrameBatch): void {
    const kept = owned(batch)
    hold(kept.bytes)
    this.#batches.push(kept)
    this.#bytes += cost(kept)
  }

  #forget(batch: CachedBatch): void {
    this.#bytes -= cost(batch)
    drop(batch.bytes)
  }

  #evict(): void {
    const batch = this.#batches[this.#head]
    invariant(batch !== undefined && entryCount(batch.range) > 0, 'W2', { head: this.#head })
    this.#forget(batch)
    this.#batches[this.#head] = tombstone
    this.#head += 1
  }

  #compact(): void {
    if (this.#head < 64 || this.#head * 2 < this.#batches.length) return
    this.#batches.splice(0, this.#head)
    this.#head = 0
  }
}

/** A batch keeps all of its buffer. The size is noted, because a program may transfer the buffer of a payload. */
const cost = ({ memoryBytes }: CachedBatch): number => memoryBytes + batchOverheadBytes

/** Stands where an evicted batch was, so that its bytes can be collected. */
const tombstone: CachedBatch = {
  range: {
    firstIndex: 0 as LogIndex,
    lastIndex: 0 as LogIndex,
    runs: [],
    byteLengths: new Uint32Array(0),
  },
  bytes: new Uint8Array(0),
  memoryBytes: 0,
}

/** A view into a far larger buffer (a socket's chunk) would keep all of it alive: such bytes are copied. */
function owned({ range, bytes: given }: FrameBatch): CachedBatch {
  const isTight = given.buffer.byteLength <= 2 * given.length + batchOverheadBytes
  const bytes = isTight ? given : lendJoined([given])
  return { range, bytes, memoryBytes: bytes.buffer.byteLength }
}
