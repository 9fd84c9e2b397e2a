import type { ClustorError } from '../../base/errors.js'
import type { Timers } from '../../base/timers.js'

/** Time for a busy node to hear of a member, or to open a partition. */
const graceMs = 10_000
/** The other side chooses the messages, so their number needs a bound. */
const refusalsMax = 256

/** Nodes hear of a new member or partition at different times, and refuse each other until then. That is a problem only if it lasts. */
export class GracePeriod {
  readonly #timers: Timers
  readonly #forgetMs: number
  /** By message, the least recent first. */
  readonly #refusals = new Map<string, { readonly firstMs: number; readonly lastMs: number }>()

  /** @param retryMsMax the longest pause after which a refusal that lasts comes again. */
  constructor(timers: Timers, retryMsMax: number) {
    this.#timers = timers
    this.#forgetMs = graceMs / 2 + retryMsMax
  }

  /** Notes an error. @returns true for such a refusal, except once, when it outlasts the period. */
  hides({ code, message, fields }: ClustorError): boolean {
    if (code !== 'ERR_PARTITION_UNKNOWN' && fields['unknownReplica'] === undefined) return false
    const nowMs = this.#timers.now()
    this.#forgetBefore(nowMs - this.#forgetMs)
    const { firstMs = nowMs, lastMs = nowMs } = this.#refusals.get(message) ?? {}
    this.#refusals.delete(message)
    if (this.#refusals.size < refusalsMax) this.#refusals.set(message, { firstMs, lastMs: nowMs })
    const endMs = firstMs + graceMs
    return nowMs < endMs || lastMs >= endMs
  }

  #forgetBefore(sinceMs: number): void {
    for (const [message, { lastMs }] of this.#refusals) {
      if (lastMs >= sinceMs) return
      this.#refusals.delete(message)
    }
  }
}
