import { drop, lendHeld, partOf } from '../os/lent-bytes.js'
import type { LogDriver } from './log-driver.js'
import type { BatchRequest } from './read-ahead.js'
import { toEntryRange } from './recovered.js'
import type { FrameBatch } from './replica-log.js'

/** The default size of a batch; a single larger entry still fits. */
export const readChunkBytes = 1024 * 1024

/** Bytes that were read from a log. They are a `Buffer`; the type is wider, so that a program may assign any Uint8Array to it. */
export interface LogBytes extends Uint8Array {
  /** Decodes the bytes, as a `Buffer` does. Default: UTF-8. */
  toString(encoding?: BufferEncoding, start?: number, end?: number): string
}

/** One entry of the log. */
export interface LogEntry {
  /** The entry's position in the log, as `append` returned it. */
  readonly index: number
  /** A view into the batch that was read, whose memory the log does not reuse without `borrowsPayloads`; keeping it keeps the batch. */
  readonly payload: LogBytes
  /** The `type` of its append; absent if that was 0. */
  readonly type?: number
}

/** Reads durable frames from disk, verified. The promise rejects with the package's errors. */
export async function readBatch(
  driver: LogDriver,
  { firstIndex, lastIndex, bytesMax, ownership }: BatchRequest,
): Promise<FrameBatch> {
  const lent: Buffer[] = []
  const lendRoom = (byteCount: number): Buffer => {
    const room = lendHeld(byteCount)
    lent.push(room)
    return room
  }
  const allocate = ownership === 'borrow' ? lendRoom : undefined
  const read = await driver.ask((native) => native.read(firstIndex, lastIndex, bytesMax, allocate))
  // Only a result proves that the addon's thread has stopped writing. After a failure the room is left to the garbage collector.
  lent.forEach(drop)
  const { bytes, frameBytes } = read
  const frames = frameBytes === bytes.length ? bytes : partOf(bytes, 0, frameBytes)
  return { range: toEntryRange(read), bytes: frames }
}
