import { ClustorError } from '../../base/errors.js'

/** A client that is sent away for this long, and keeps coming back, has found no node with a leader. */
const searchMsMax = 10_000
/** That takes at least this many visits, so that a few unrelated ones do not count as a search. */
const visitsMin = 4
/** Refusals within this time belong to one visit of a client with several subscriptions. */
const visitMs = 100
/** A client that stays away for this long was served elsewhere. */
const absenceMsMax = 5_000
/** For this long all subscriptions of the client fail; one that it starts afterwards gets a search of its own. */
const failingMs = 1_000

interface Search {
  readonly startedMs: number
  visitedMs: number
  visits: number
  failedMs: number | null
}

/** Decides for one connection whether a subscription on a replica without a leader moves on or fails. The node decides, because
 *  clients of earlier releases retry a retryable error without limit. */
export class SubscriptionRedirects {
  readonly #searches = new Map<string, Search>()

  /** @param error ERR_NO_LEADER. @returns ERR_UNAVAILABLE, which sends the client to its next endpoint, or the error itself. */
  refusal(partition: string, error: ClustorError, nowMs: number): ClustorError {
    const search = this.#searchOf(partition, nowMs)
    if (nowMs - search.visitedMs >= visitMs) {
      search.visits += 1
      search.visitedMs = nowMs
    }
    if (nowMs - search.startedMs < searchMsMax || search.visits < visitsMin) {
      return new ClustorError('ERR_UNAVAILABLE', error.message, { fields: error.fields })
    }
    search.failedMs ??= nowMs
    return error
  }

  #searchOf(partition: string, nowMs: number): Search {
    const known = this.#searches.get(partition)
    const isCurrent =
      known !== undefined &&
      nowMs - known.visitedMs < absenceMsMax &&
      nowMs - (known.failedMs ?? nowMs) < failingMs
    if (isCurrent) return known
    const search = { startedMs: nowMs, visitedMs: nowMs, visits: 1, failedMs: null }
    this.#searches.set(partition, search)
    return search
  }
}
