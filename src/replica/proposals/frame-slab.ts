import { wordsOf } from '../../base/bytes.js'
import { readUint32, writeUint32 } from '../../base/integers.js'
import { assertOwned, drop, hold, lend } from '../../os/lent-bytes.js'
import { frameOverheadBytes, framePrefixBytes } from '../../wal/frames.js'
import type { BlankFrames } from '../../wal/replica-log.js'

const slabBytesMin = 1024
const slabBytesMax = 1024 * 1024
const noBytes = Buffer.alloc(0)

/** Consecutive frames of a slab. */
export interface SlabRun {
  readonly frames: Buffer | null
  readonly start: number
  readonly frameBytes: number
  readonly count: number
}

/** The memory of the proposals that wait for a batch. They are laid out as frames, each with its length in the place of its header,
 *  so that a run becomes part of a batch with one copy. */
export class FrameSlab {
  bytes: Buffer = noBytes
  words = wordsOf(noBytes)
  /** Earlier slabs in which proposals may still wait, oldest first. */
  readonly #retired: Buffer[] = []
  #end = 0
  #isUsed = false

  /** Makes room for the next frame, in other `bytes` if need be. @returns the offset of its payload. */
  reserve(payloadBytesMax: number): number {
    const neededBytes = payloadBytesMax + frameOverheadBytes
    if (this.#end + neededBytes > this.bytes.length) {
      const grownBytes = Math.min(slabBytesMax, Math.max(slabBytesMin, 2 * this.bytes.length))
      this.#replace(lend(Math.max(neededBytes, grownBytes)))
    }
    this.#isUsed = true
    return this.#end + framePrefixBytes
  }

  /** Keeps the reserved frame. @returns its offset. */
  commit(frameBytes: number): number {
    const start = this.#end
    writeUint32(this.bytes, start, frameBytes)
    this.#end += frameBytes
    return start
  }

  /** No frame is needed any more. */
  rewind(): void {
    this.#end = 0
  }

  /** Gives the memory up if nothing was reserved since the last call. */
  releaseIfIdle(): void {
    if (!this.#isUsed && this.bytes !== noBytes) this.#replace(noBytes)
    this.#isUsed = false
  }

  /** Returns the earlier slabs before that of the oldest waiting run; all of them without one. */
  releaseBefore(oldest: SlabRun | undefined): void {
    const retired = this.#retired
    while (retired.length > 0 && retired[0] !== oldest?.frames) drop(retired.shift() as Buffer)
  }

  #replace(bytes: Buffer): void {
    hold(bytes)
    if (this.bytes !== noBytes) this.#retired.push(this.bytes)
    this.bytes = bytes
    this.words = wordsOf(bytes)
    this.#end = 0
  }
}

/** Copies runs into one lent buffer. @param count and byteCount are those of all runs. */
export function gatherFrames(
  runs: readonly SlabRun[],
  count: number,
  byteCount: number,
): BlankFrames {
  const bytes = lend(byteCount)
  const byteLengths = new Uint32Array(count)
  let offset = 0
  for (let at = 0; at < runs.length;) {
    const { frames, start } = runs[at] as SlabRun
    let end = start
    for (let run = runs[at]; run?.frames === frames && run.start === end; run = runs[++at]) {
      end += run.frameBytes
    }
    if (frames !== null) assertOwned(frames)
    offset += frames?.copy(bytes, offset, start, end) ?? 0
  }
  for (let position = 0, at = 0; position < count; position++) {
    at += byteLengths[position] = readUint32(bytes, at)
  }
  return { bytes, byteLengths }
}
