/** Reads one cached entry on the event loop, which costs less than the trip to a thread. */
import { rangeOfFrames } from './frames.js'
import type { LogDriver } from './log-driver.js'
import type { BatchRequest } from './read-ahead.js'
import type { FrameBatch } from './replica-log.js'

/** A loop of such reads never lets the event loop turn. So after this many, the reads of all logs go to threads until it has. */
export const readsPerTurnMax = 64

let remainingCount = readsPerTurnMax

/** @returns null if a thread must read the entries. Only that read reports errors. */
export function readSingle(
  driver: LogDriver,
  { firstIndex, lastIndex }: BatchRequest,
): FrameBatch | null {
  if (firstIndex !== lastIndex || remainingCount === 0 || driver.closed) return null
  const bytes = driver.native.readIfCached(firstIndex)
  if (bytes === null) return null
  if (--remainingCount === 0) setImmediate(() => (remainingCount = readsPerTurnMax))
  return { range: rangeOfFrames(bytes), bytes }
}
