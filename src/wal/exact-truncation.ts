/** Removes a prefix up to an exact index (docs/reference/wal-segments.md, "Removing a prefix"). */
import { isNoSpaceCode } from '../base/errors.js'
import { toClustorError } from '../native/native-error.js'
import type { AppendQueue } from './append-queue.js'
import type { LogDriver } from './log-driver.js'
import type { LogChange, LogState } from './log-state.js'
import { prefixTruncationOf } from './write-request.js'

interface TruncatedLog {
  readonly driver: LogDriver
  readonly appends: AppendQueue
  /** Includes the effect of queued writes. */
  readonly firstIndex: () => number
}

/** Records the first index, and then removes the segments below it. A later call removes those that a crash or `close` has left.
 *  If there is no space for the record, the segments go first: that needs only the ledger. */
export async function truncateExactly(log: TruncatedLog, before: number): Promise<void> {
  const { driver, appends } = log
  if (!hasSomethingToRecord(log, before)) return
  const previousTerm = appends.termAt(before - 1)
  try {
    await recordFirstIndex(log, before)
  } catch (error) {
    if (!isNoSpaceCode(toClustorError(error).code) || appends.metadata === null) throw error
    // The queued writes have failed too, and the caller may have meant their entries.
    const isDurable = before <= driver.stats().durableIndex + 1
    if (!isDurable || appends.termAt(before - 1) !== previousTerm) throw error
    await driver.ask((native) => native.truncatePrefix(before))
    if (driver.stats().firstIndex >= before) return
    // Until the writes behind the failed one are settled, a new one would share their error.
    if (!driver.closed && !driver.ready) driver.commitAll()
    await recordFirstIndex(log, before)
  }
  try {
    await driver.ask((native) => native.truncatePrefix(before))
  } catch (error) {
    if (toClustorError(error).code !== 'ERR_CLOSED') throw error
  }
}

/** A log without metadata gets none unless its first index moves, or it still knows the term before it. */
function hasSomethingToRecord({ appends, firstIndex }: TruncatedLog, before: number): boolean {
  const index = firstIndex()
  return appends.metadata !== null || before > index || appends.termAt(index - 1) !== 0
}

function recordFirstIndex({ appends, firstIndex }: TruncatedLog, before: number): Promise<void> {
  return new Promise((resolve, reject) => {
    const prepare = (state: LogState): LogChange => prefixTruncationOf(before, state, firstIndex())
    appends.change(prepare, (error) => {
      if (error === null) resolve()
      else reject(error)
    })
  })
}
