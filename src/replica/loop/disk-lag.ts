interface Indexes {
  readonly lastIndex: number
  readonly commitIndex: number
  readonly durableIndex: number
}

/** Among equal disks, a write that just misses a sync takes twice as long as on the others. */
const slowdownMin = 4

/** Measures, in one leadership, how long committed entries wait for the leader's own disk. It follows one entry at a time. */
export class DiskLag {
  /** The waits of the entries that were late, less the time in which entries were not. */
  lostMs = 0
  /** When an entry was last late, or else the start of the leadership. */
  lateAtMs: number
  readonly #lagMsMax: number
  #index = 0
  #appendedMs = 0
  /** Up to when the entry's wait has been counted; null before its commit. */
  #countedMs: number | null = null
  #isLate = false
  #isStored = true
  #sampledMs: number

  constructor(lagMsMax: number, nowMs: number) {
    this.#lagMsMax = lagMsMax
    this.#sampledMs = this.lateAtMs = nowMs
  }

  sample(nowMs: number, { lastIndex, commitIndex, durableIndex }: Indexes): void {
    const passedMs = nowMs - this.#sampledMs
    this.#sampledMs = nowMs
    if (this.#isStored) {
      if (lastIndex === this.#index) return
      this.#index = lastIndex
      this.#appendedMs = nowMs - passedMs
      this.#countedMs = null
      this.#isLate = false
    }
    this.#isStored = durableIndex >= this.#index
    if (!this.#isStored && commitIndex >= this.#index) this.#wait(nowMs)
    else if (this.#isStored && !this.#isLate)
      this.lostMs = Math.max(0, this.lostMs - (nowMs - this.#appendedMs))
  }

  #wait(nowMs: number): void {
    const sinceMs = (this.#countedMs ??= nowMs)
    this.#isLate ||=
      nowMs - sinceMs >= this.#lagMsMax &&
      nowMs - this.#appendedMs >= slowdownMin * (sinceMs - this.#appendedMs)
    if (!this.#isLate) return
    this.lostMs += nowMs - sinceMs
    this.#countedMs = this.lateAtMs = nowMs
  }
}
