import { viewOf } from '../../base/bytes.js'
import { ClustorError } from '../../base/errors.js'
import { readUint32 } from '../../base/integers.js'
import {
  adopt,
  discard,
  drop,
  hold,
  isLent,
  lendHeld,
  partOf,
  surrender,
} from '../../os/lent-bytes.js'
import { lengthPrefixBytes } from './frame-types.js'

/** A body that is not there yet gets this much memory ahead of its bytes, or `growth` times what has arrived. */
const eagerBytesMax = 64 * 1024
/** By how much that memory grows when it is full. A chunk of a snapshot takes one step; doubling leaves twice its size as garbage. */
const growth = 17

/** Is offered the body `bytes[start, end)` before a view is made of it. @returns whether it has taken it. */
export type TakeBody = (bytes: Buffer, start: number, end: number) => boolean

/** Whether bodies of a type may be lent (os/lent-bytes.ts). */
export type BorrowsBody = (type: number) => boolean

/** Cuts a byte stream into frames. A body that lies within one chunk is handed out as a view of it; one that spans chunks is
 *  copied into memory that grows with what has arrived, so that a length alone costs its sender nothing and us nothing.
 *  docs/reference/protocol.md, "Frames". */
export class FrameReader {
  takeBody: TakeBody | undefined
  /** Without it no body is lent, and no chunk may be. */
  borrows: BorrowsBody | undefined
  readonly #onBody: (body: Buffer) => void
  #bodyBytesMax: number
  readonly #prefix = Buffer.alloc(lengthPrefixBytes)
  #prefixBytes = 0
  /** The body that spans chunks: its memory so far, its length, and how much has arrived. */
  #partial: Buffer | null = null
  #partialBodyBytes = 0
  #partialBytes = 0
  /** What came after `pause`. */
  readonly #held: Buffer[] = []
  #paused = false
  #stopped = false

  /** @param onBody gets each body, at least one byte; valid for as long as it is referenced, unless it is borrowed. */
  constructor(bodyBytesMax: number, onBody: (body: Buffer) => void) {
    this.#bodyBytesMax = bodyBytesMax
    this.#onBody = onBody
  }

  /** Changes the limit for the frames to come. */
  setBodyBytesMax(bodyBytesMax: number): void {
    this.#bodyBytesMax = bodyBytesMax
  }

  /** Takes the next chunk of the stream and hands out what is complete.
   *  @throws ERR_FRAME_TOO_LARGE for a body over the limit, before memory is taken; ERR_PROTOCOL for an empty one; and
   *  whatever onBody throws. The reader is useless afterwards. */
  push(chunk: Buffer): void {
    const isLentChunk = this.borrows !== undefined && isLent(chunk)
    let offset = 0
    while (offset < chunk.length && !this.#stopped) {
      if (this.#paused) {
        hold(chunk)
        this.#held.push(partOf(chunk, offset, chunk.length))
        return
      }
      if (this.#partial !== null) offset = this.#fill(chunk, offset)
      else offset = this.#startBody(chunk, offset, isLentChunk)
    }
  }

  /** As `push`, for a chunk to which nothing else refers. Node.js allocates one for each read, and has no public way to reuse it on an
   *  accepted socket, so it is freed as soon as possible. */
  pushOwn(chunk: Buffer): void {
    if (this.borrows === undefined) this.push(chunk)
    else if (this.#isOnlyCopied(chunk)) {
      this.push(chunk)
      discard(chunk)
    } else {
      adopt(chunk)
      this.push(chunk)
    }
  }

  get isPaused(): boolean {
    return this.#paused
  }

  /** Hands out no more bodies, not even of the chunk at hand, until `resume`. */
  pause(): void {
    this.#paused = true
  }

  /** Goes on with what is held. @throws as push. */
  resume(): void {
    this.#paused = false
    for (const chunk of this.#held.splice(0)) {
      drop(chunk)
      this.push(chunk)
    }
  }

  /** Drops everything that comes. */
  stop(): void {
    this.#stopped = true
    this.#held.length = 0
    this.#partial = null
  }

  /** Whether all of a chunk belongs to the body that is under way, which spares it the cost of a loan. */
  #isOnlyCopied(chunk: Buffer): boolean {
    if (this.#partial === null || this.#paused) return false
    return chunk.length <= this.#partialBodyBytes - this.#partialBytes
  }

  #startBody(chunk: Buffer, offset: number, isLentChunk: boolean): number {
    let start = offset
    let bodyBytes: number
    if (this.#prefixBytes === 0 && chunk.length - offset >= lengthPrefixBytes) {
      bodyBytes = readUint32(chunk, offset)
      start += lengthPrefixBytes
    } else {
      const end = offset + lengthPrefixBytes - this.#prefixBytes
      this.#prefixBytes += chunk.copy(this.#prefix, this.#prefixBytes, offset, end)
      if (this.#prefixBytes < lengthPrefixBytes) return chunk.length
      this.#prefixBytes = 0
      bodyBytes = this.#prefix.readUInt32LE(0)
      start = end
    }
    this.#assertBodyBytes(bodyBytes)
    if (chunk.length - start >= bodyBytes) {
      this.#handOut(chunk, start, start + bodyBytes, isLentChunk)
      return start + bodyBytes
    }
    const eagerBytes = Math.max(eagerBytesMax, (chunk.length - start) * growth)
    this.#partial = this.#allocate(Math.min(bodyBytes, eagerBytes))
    this.#partialBodyBytes = bodyBytes
    this.#partialBytes = 0
    return start
  }

  #fill(chunk: Buffer, offset: number): number {
    const end = Math.min(chunk.length, offset + this.#partialBodyBytes - this.#partialBytes)
    const partial = this.#grown(this.#partialBytes + end - offset)
    this.#partialBytes += chunk.copy(partial, this.#partialBytes, offset, end)
    if (this.#partialBytes === this.#partialBodyBytes) {
      this.#partial = null
      drop(partial)
      this.#handOut(partial, 0, partial.length, isLent(partial))
    }
    return end
  }

  #handOut(bytes: Buffer, start: number, end: number, areLent: boolean): void {
    if (areLent && this.borrows?.(bytes[start] ?? 0) !== true) surrender(bytes)
    if (this.takeBody?.(bytes, start, end) === true) return
    this.#onBody(areLent ? partOf(bytes, start, end) : viewOf(bytes, start, end))
  }

  /** Memory for a body that spans chunks. */
  #allocate(byteCount: number): Buffer {
    return this.borrows === undefined ? Buffer.allocUnsafeSlow(byteCount) : lendHeld(byteCount)
  }

  #grown(neededBytes: number): Buffer {
    let partial = this.#partial ?? Buffer.allocUnsafeSlow(0)
    if (neededBytes > partial.length) {
      const bytes = Math.min(this.#partialBodyBytes, Math.max(neededBytes, partial.length * growth))
      const larger = this.#allocate(bytes)
      partial.copy(larger, 0, 0, this.#partialBytes)
      drop(partial)
      partial = larger
    }
    this.#partial = partial
    return partial
  }

  #assertBodyBytes(bodyBytes: number): void {
    if (bodyBytes === 0) throw new ClustorError('ERR_PROTOCOL', 'a frame has an empty body')
    if (bodyBytes > this.#bodyBytesMax) {
      const message = `a frame of ${bodyBytes} bytes exceeds the limit of ${this.#bodyBytesMax}`
      throw new ClustorError('ERR_FRAME_TOO_LARGE', message, {
        fields: { bodyBytes, limitBytes: this.#bodyBytesMax },
      })
    }
  }
}
