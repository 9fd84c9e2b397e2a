import type { LogDriver } from './log-driver.js'
import { toEntryRange } from './recovered.js'
import type { FrameBatch } from './replica-log.js'

/** How much a walk through the log has in memory at once; a single larger entry still fits. */
export const readChunkBytes = 1024 * 1024

/** One entry of the log. */
export interface LogEntry {
  /** The entry's position in the log, as `append` returned it. */
  readonly index: number
  /** A view into the batch that was read, whose memory the log does not reuse; keeping it keeps the batch. */
  readonly payload: Uint8Array
}

/** Reads durable frames from disk, verified. The promise rejects with the package's errors. */
export async function readBatch(
  driver: LogDriver,
  firstIndex: number,
  lastIndex: number,
  bytesMax: number,
): Promise<FrameBatch> {
  const read = await driver.ask((native) => native.read(firstIndex, lastIndex, bytesMax))
  return { range: toEntryRange(read), bytes: read.bytes }
}
