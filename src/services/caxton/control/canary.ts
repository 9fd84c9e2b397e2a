/** Judges a canary by the responses that its clients got, and by the invocations that it ran. */

export interface ResponseCounts {
  readonly total: number
  /** Responses with a status of 500 or above, or invocations that failed. */
  readonly failed: number
}

/** Few enough that a fault which begins late is not diluted by hours of success. */
const responsesKept = 1_000
const failuresMin = 3
/** How far the canary's share of failures may exceed that of the other nodes. */
const excessShareMax = 0.05

/** The outcomes of the latest client requests, or invocations, of one node. */
export class RecentResponses {
  readonly #responses: { readonly at: number; readonly failed: boolean }[] = []
  #count = 0

  add(status: number, at = performance.now()): void {
    this.record({ at, failed: status >= 500 })
  }

  record(outcome: { readonly at: number; readonly failed: boolean }): void {
    this.#responses[this.#count % responsesKept] = outcome
    this.#count += 1
  }

  within(lastMs: number, now = performance.now()): ResponseCounts {
    const recent = this.#responses.filter(({ at }) => now - at <= lastMs)
    return { total: recent.length, failed: recent.filter(({ failed }) => failed).length }
  }
}

/** @returns why the canary is worse than the other nodes, or null. Errors that all nodes share are not its fault. */
export function excessErrors(
  canary: ResponseCounts,
  others: readonly ResponseCounts[],
  describe = (share: string): string => `answered ${share} requests with a server error`,
): string | null {
  const total = others.reduce((sum, counts) => sum + counts.total, 0)
  const failed = others.reduce((sum, counts) => sum + counts.failed, 0)
  const share = total === 0 ? 0 : failed / total
  const excess = canary.failed - share * canary.total
  // Three standard deviations: chance alone should not pause an upgrade.
  const chance = 3 * Math.sqrt(canary.total * share * (1 - share))
  if (excess < Math.max(failuresMin, chance, excessShareMax * canary.total)) return null
  return `${describe(`${canary.failed} of ${canary.total}`)}; the other nodes ${failed} of ${total}`
}
