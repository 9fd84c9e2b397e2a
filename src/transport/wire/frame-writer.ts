import { placeBytes, viewOf } from '../../base/bytes.js'
import { writeUint32 } from '../../base/integers.js'
import { assertOwned, drop, hold, isLent, lentBytesMin, surrender } from '../../os/lent-bytes.js'
import { inMicrotask } from './microtask.js'
import { lengthPrefixBytes } from './frame-types.js'

/** Memory in which small frames are gathered. */
const slabBytes = 64 * 1024
/** Many connections send only a few small frames at a time. */
const firstSlabBytes = 4 * 1024
/** A writer that fills its slab within a turn gets a larger one, up to this. */
const slabBytesMax = 256 * 1024
/** Blocks up to this size are copied next to their head: cheaper than one more buffer for the system call. */
const copiedBlockBytesMax = 16 * 1024

/** Where the bytes go: a socket, as far as it is needed. */
export interface ByteSink {
  readonly writableLength: number
  write(bytes: Uint8Array, written?: (error?: Error | null) => void): boolean
  cork(): void
  uncork(): void
}

/** Gathers the frames of a turn and writes them at its end, with one system call as long as the system takes them. */
export class FrameWriter {
  readonly #sink: ByteSink
  readonly #reusesMemory: boolean
  #slab = Buffer.alloc(0)
  #slabStart = 0
  #slabEnd = 0
  #segments: Uint8Array[] = []
  /** The lent ones among them. Each is held until the sink has written it. */
  #lent: Uint8Array[] = []
  #segmentBytes = 0
  #scheduled = false
  #ended = false

  /** @param reusesMemory the sink refers to no written bytes once its `writableLength` is 0, as a socket does. */
  constructor(sink: ByteSink, { reusesMemory = false } = {}) {
    this.#sink = sink
    this.#reusesMemory = reusesMemory
  }

  /** Bytes that the operating system has not taken. */
  get queuedBytes(): number {
    return this.#segmentBytes + this.#slabEnd - this.#slabStart + this.#sink.writableLength
  }

  /** Starts a frame: `headBytes` of its body are to be written into `buffer` from the returned offset on, at once; the
   *  rest, `bodyBytes - headBytes`, follows by `block`. */
  begin(headBytes: number, bodyBytes: number): number {
    this.#makeRoom(lengthPrefixBytes + headBytes)
    writeUint32(this.#slab, this.#slabEnd, bodyBytes)
    const offset = this.#slabEnd + lengthPrefixBytes
    this.#slabEnd = offset + headBytes
    this.#schedule()
    return offset
  }

  /** Where `begin` said that the head goes. */
  get buffer(): Buffer {
    return this.#slab
  }

  /** Adds bytes to the body begun last. They must not change until they are sent; lent ones are held for that long. */
  block(bytes: Uint8Array): void {
    // Tests lend a few bytes, and must reach the same code with them.
    const isHeld = bytes.length > 4 * lentBytesMin && isLent(bytes)
    if (bytes.length <= copiedBlockBytesMax && !isHeld) {
      if (bytes.length >= lentBytesMin) assertOwned(bytes)
      this.#makeRoom(bytes.length)
      placeBytes(this.#slab, this.#slabEnd, bytes)
      this.#slabEnd += bytes.length
      return
    }
    this.#seal()
    this.#push(bytes)
    if (!isHeld) return
    hold(bytes)
    this.#lent.push(bytes)
  }

  /** Queues a whole body. */
  frame(body: Uint8Array): void {
    this.begin(0, body.length)
    this.block(body)
  }

  /** Writes what is gathered, now. */
  flush(): void {
    this.#scheduled = false
    this.#seal()
    const segments = this.#segments
    this.#segments = []
    this.#segmentBytes = 0
    const written = this.#lent.length === 0 ? undefined : this.#takeLent()
    const last = segments.pop()
    if (last === undefined || this.#ended) return
    if (segments.length === 0) {
      this.#sink.write(last, written)
      return
    }
    this.#sink.cork()
    for (const segment of segments) this.#sink.write(segment)
    this.#sink.write(last, written)
    this.#sink.uncork()
  }

  /** @returns the callback of their write. After an error the system may still refer to them, so they are never used again. */
  #takeLent(): (error?: Error | null) => void {
    const lent = this.#lent
    this.#lent = []
    lent.forEach(assertOwned)
    return (error) => lent.forEach(error ? surrender : drop)
  }

  /** Drops what is gathered and everything that follows. */
  end(): void {
    this.#ended = true
    this.flush()
  }

  // Frames of a turn come from several microtasks: answers that wait for one promise settle in a row. A tick queued by a
  // microtask runs when no microtask is left, and before the event loop looks at any socket.
  #schedule(): void {
    if (this.#scheduled) return
    this.#scheduled = true
    inMicrotask(this.#afterMicrotasks)
  }

  readonly #afterMicrotasks = (): void => {
    process.nextTick(this.#flushScheduled)
  }

  readonly #flushScheduled = (): void => {
    this.flush()
  }

  #makeRoom(bytes: number): void {
    if (this.#slabStart === this.#slabEnd && this.#reusesMemory && this.queuedBytes === 0) {
      this.#slabStart = this.#slabEnd = 0
    }
    if (this.#slab.length - this.#slabEnd >= bytes) return
    const grownBytes = this.#slabStart === 0 ? Math.min(slabBytesMax, 2 * this.#slab.length) : 0
    this.#seal()
    const leastBytes = this.#slab.length === 0 ? firstSlabBytes : slabBytes
    this.#slab = Buffer.allocUnsafeSlow(Math.max(leastBytes, grownBytes, bytes))
    this.#slabStart = 0
    this.#slabEnd = 0
  }

  #seal(): void {
    if (this.#slabEnd === this.#slabStart) return
    this.#push(viewOf(this.#slab, this.#slabStart, this.#slabEnd))
    this.#slabStart = this.#slabEnd
  }

  #push(segment: Uint8Array): void {
    this.#segments.push(segment)
    this.#segmentBytes += segment.length
  }
}
