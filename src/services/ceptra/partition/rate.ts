/** The weight of the newest sample: at one a second, a change shows within about ten seconds. */
const weight = 0.2

/** How fast a count rises, as an exponentially weighted moving average. */
export class Rate {
  #perSecond: number | null = null
  #last: { readonly count: number; readonly atMs: number } | null = null

  get perSecond(): number {
    return this.#perSecond ?? 0
  }

  note(count: number, atMs: number): void {
    const last = this.#last
    this.#last = { count, atMs }
    if (last === null) return
    const sample = (1_000 * (count - last.count)) / Math.max(1, atMs - last.atMs)
    this.#perSecond = weight * sample + (1 - weight) * (this.#perSecond ?? sample)
  }
}
