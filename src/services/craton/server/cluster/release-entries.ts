import type { Logger } from '../telemetry/log.js'
import { walSegmentBytes } from './engine.js'
import type { Replica } from './replica.js'

/** A log that has not changed for so long has time for a snapshot. */
const idleMs = 10_000

/** The Raft log holds a second copy of each event. This releases it when a segment is sealed, and when the log falls idle. It runs
 *  as long as the replica is open. */
export async function releaseEntries(replica: Replica, logger: Logger): Promise<void> {
  const { log } = replica
  let { segment } = log.end
  while (!replica.isClosed && !log.isClosed) {
    await log.synced.next(idleMs)
    const isSealed = log.end.segment > segment
    segment = log.end.segment
    const isIdle = performance.now() - log.appliedFromMs >= idleMs
    if (!(isSealed || isIdle) || !isWorthASnapshot(replica)) continue
    await replica.forgetEntries().catch((error: unknown) => {
      // The engine takes its own snapshots too, and reports why they fail.
      logger.debug({ problem: (error as Error).message }, 'Applied entries were not released')
    })
  }
}

/** A snapshot copies the whole state. Taking one only if it frees more than its own size keeps the work per event constant. */
function isWorthASnapshot(replica: Replica): boolean {
  if (replica.isClosed || replica.log.isClosed) return false
  const { logBytes, bytes, pausedFor } = replica.snapshotStatus()
  return pausedFor === null && logBytes >= Math.max(walSegmentBytes, bytes)
}
