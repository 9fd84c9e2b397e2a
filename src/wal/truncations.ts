interface Truncation {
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
  #newest: Truncation = { from: Infinity, next: null }

  /** Registers a submitted truncation.
   *  @returns the function to call with its outcome. A truncation that failed has dropped nothing. */
  begin(from: number): (error: Error | null) => void {
    let resolve: () => void
    const pending = { from, settled: new Promise<void>((settle) => (resolve = settle)) }
    this.#pending.add(pending)
    return (error) => {
      this.#pending.delete(pending)
      resolve()
      if (error !== null) return
      const truncation = { from, next: null }
      this.#newest.next = truncation
      this.#newest = truncation
    }
  }

  /** Waits for the outcome of the submitted truncations that would drop the entry at `index`. */
  async settle(index: number): Promise<void> {
    const reaching = [...this.#pending].filter(({ from }) => from <= index)
    await Promise.all(reaching.map(({ settled }) => settled))
  }

  /** @returns a function that gives the lowest index dropped since its previous call, or Infinity. */
  watch(): () => number {
    let seen = this.#newest
    return () => {
      let lowest = Infinity
      for (; seen.next !== null; seen = seen.next) lowest = Math.min(lowest, seen.next.from)
      return lowest
    }
  }
}
