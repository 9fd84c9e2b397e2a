interface Truncation {
  /** Its position among the submitted truncations, from 1 on. */
  readonly sequence: number
  readonly from: number
  next: Truncation | null
}

interface PendingTruncation {
  readonly from: number
  readonly settled: Promise<void>
}

/** Tells readers which entries were dropped while they read. A reset counts as a truncation from index 0.
 *
 *  Completed truncations form a list from older to newer ones, of which the log holds only the end. So a reader that is abandoned
 *  needs no cleanup. */
export class Truncations {
  readonly #pending = new Set<PendingTruncation>()
  #newest: Truncation = { sequence: 0, from: Infinity, next: null }
  #submittedCount = 0

  /** The lowest index that a submitted truncation is about to drop, or Infinity. */
  get lowestPending(): number {
    return [...this.#pending].reduce((lowest, { from }) => Math.min(lowest, from), Infinity)
  }

  /** Registers a submitted truncation.
   *  @returns the function to call with its outcome. A truncation that failed has dropped nothing. */
  begin(from: number): (error: Error | null) => void {
    const sequence = ++this.#submittedCount
    let resolve: () => void
    const pending = { from, settled: new Promise<void>((settle) => (resolve = settle)) }
    this.#pending.add(pending)
    return (error) => {
      this.#pending.delete(pending)
      resolve()
      if (error !== null) return
      const truncation = { sequence, from, next: null }
      this.#newest.next = truncation
      this.#newest = truncation
    }
  }

  /** Waits for the outcome of the submitted truncations that would drop the entry at `index`. */
  async settle(index: number): Promise<void> {
    const reaching = [...this.#pending].filter(({ from }) => from <= index)
    await Promise.all(reaching.map(({ settled }) => settled))
  }

  /** Watches the truncations that are submitted from now on.
   *  @returns a function that gives the lowest index dropped since its previous call, or Infinity. */
  watch(): () => number {
    const earlierCount = this.#submittedCount
    let seen = this.#newest
    return () => {
      let lowest = Infinity
      for (; seen.next !== null; seen = seen.next) {
        if (seen.next.sequence > earlierCount) lowest = Math.min(lowest, seen.next.from)
      }
      return lowest
    }
  }
}
