/** What one voter's disk has left for small writes. The voter is asked in the background, so no write waits for its answer. */

/** Pages may take this share of an answer. The rest is for their log, and for writes that the voter has not applied yet. */
const usableShare = 1 / 4
const answerMs = 2_000

export class VoterRoom {
  readonly #ask: () => Promise<number>
  /** A voter counts as having room until it answers otherwise. */
  #grantedBytes = Infinity
  #spentBytes = 0
  #askedMs = -Infinity
  #isAsking = false

  /** @param ask resolves to the voter's `DiskBudget.offerRoom`. */
  constructor(ask: () => Promise<number>) {
    this.#ask = ask
  }

  /** Counts the pages of a write. @returns whether the voter has room for them without a claim. */
  spend(pageBytes: number, nowMs: number): boolean {
    const isOutdated = nowMs - this.#askedMs > answerMs || this.#spentBytes > this.#grantedBytes / 2
    if (isOutdated && !this.#isAsking) this.#renew(nowMs)
    this.#spentBytes += pageBytes
    return this.#spentBytes <= this.#grantedBytes
  }

  #renew(nowMs: number): void {
    const earlierBytes = this.#spentBytes
    const take = (roomBytes: number): void => {
      this.#grantedBytes = usableShare * roomBytes
      this.#spentBytes -= earlierBytes
      this.#isAsking = false
    }
    this.#askedMs = nowMs
    this.#isAsking = true
    this.#ask().then(take, () => take(Infinity))
  }
}
