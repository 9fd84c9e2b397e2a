/** Stops a statement whose result is too large, before the driver copies it (native/sqlite/result_limit.h). */
import { CallStopped } from '../../machine/storage/storage.js'
import { loadAddon } from '../../native/addon.js'
import type { NativeConnection } from '../../native/sqlite.js'
import { outcomeOf } from './sql-errors.js'

export interface ResultLimit {
  /** The exact text of the statement, without a semicolon. */
  readonly sql: string
  readonly isWrite: boolean
  /** The limit for all texts and blobs of the result together. */
  readonly bytesMax: number
}

/** A read has exceeded its limit. Its transaction goes on. */
export class ResultTooLarge extends RangeError {}

/** A connection has one limit at a time, so finish this iterator before the next one begins.
 *  @throws ResultTooLarge; CallStopped for a write, since SQLite has rolled its transaction back. */
export function* limitedRows(
  handle: NativeConnection,
  source: Iterator<unknown>,
  { sql, isWrite, bytesMax }: ResultLimit,
): Generator<unknown, void> {
  const { sqlite } = loadAddon()
  sqlite.beginResultLimit(handle, sql, bytesMax)
  try {
    for (let next = source.next(); next.done !== true; next = source.next()) yield next.value
  } catch (error) {
    if (outcomeOf(error) !== 'stopped' || !sqlite.endResultLimit(handle)) throw error
    const reason = `the rows that it returns exceed ${bytesMax} bytes; return fewer or smaller values`
    throw isWrite ? new CallStopped('ERR_TOO_LARGE', reason) : new ResultTooLarge(reason)
  } finally {
    sqlite.endResultLimit(handle)
    source.return?.()
  }
}
