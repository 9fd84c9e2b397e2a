interface Counts {
  readonly taken: number
  readonly futureSkew: number
}

const windowMs = 60_000
const refusalsMin = 3

/** Tells whether most events of the last minute were refused for being ahead of the leader's clock. Not part of the state. */
export class RecentRefusals {
  #samples: (Counts & { readonly atMs: number })[] = []

  /** @param isCurrent whether the replica has caught up. Sampling begins then, so that a replay does not count as recent. */
  note({ taken, futureSkew }: Counts, atMs: number, isCurrent: boolean): void {
    const last = this.#samples.at(-1)
    if (last === undefined ? !isCurrent : atMs - last.atMs < 500) return
    this.#samples = this.#samples.filter((sample) => atMs - sample.atMs <= windowMs)
    this.#samples.push({ taken, futureSkew, atMs })
  }

  get isMostlyFuture(): boolean {
    const [first, last] = [this.#samples[0], this.#samples.at(-1)]
    if (first === undefined || last === undefined) return false
    const refused = last.futureSkew - first.futureSkew
    return refused >= refusalsMin && refused > last.taken - first.taken
  }
}
