/** The writes that one partition must hold, and those that it must not. Each has its own key. */
export class WriteLedger {
  /** Key to version. */
  readonly #acknowledged = new Map<string, number>()
  /** Key to the reason why it must be absent. */
  readonly #forbidden = new Map<string, string>()
  #history = 0
  #keyCount = 0

  /** The number of times that the operator has abandoned writes of this partition. */
  get history(): number {
    return this.#history
  }

  /** The highest acknowledged version; 0 if there is none. */
  get lastVersion(): number {
    return Math.max(0, ...this.#acknowledged.values())
  }

  /** An unused key, which names the current history. */
  nextKey(): string {
    return `${ledgerPrefix}${this.#history}/${++this.#keyCount}`
  }

  isCurrent(key: string): boolean {
    return key.startsWith(`${ledgerPrefix}${this.#history}/`)
  }

  /** A write that was in flight when its history ended may belong to either history, and is ignored. */
  acknowledge(key: string, version: number): void {
    if (this.isCurrent(key)) this.#acknowledged.set(key, version)
  }

  /** Records a write that failed with the outcome `not-applied`. */
  refuse(key: string): void {
    if (this.isCurrent(key)) this.#forbidden.set(key, 'was reported as not applied')
  }

  /** Starts another history, which keeps the writes up to an index.
   *  @param later whether the writes after that index are `removed`, or `uncertain` to survive. */
  abandon(keptIndex: number, later: 'removed' | 'uncertain'): void {
    this.#history += 1
    for (const [key, version] of this.#acknowledged) {
      if (version <= keptIndex) continue
      this.#acknowledged.delete(key)
      if (later === 'removed') this.#forbidden.set(key, 'was abandoned')
    }
  }

  /** Compares the ledger with a linearizable read of all its keys and versions.
   *  @returns the discrepancy, or null. */
  async check(read: () => Promise<ReadonlyMap<string, number>>): Promise<string | null> {
    const expected = [...this.#acknowledged]
    const stored = await read()
    const lost = expected.filter(([key, version]) => stored.get(key) !== version)
    if (lost.length > 0) {
      return `${lost.length} of ${expected.length} acknowledged writes are missing or changed: ${sample(lost)}`
    }
    const found = [...this.#forbidden].find(([key]) => stored.has(key))
    return found === undefined ? null : `${found[0]} is stored although it ${found[1]}`
  }

  /** Checks the keys that one subscription has delivered, by index in order of delivery.
   *  @returns the discrepancy, or null. */
  checkDelivery(delivered: ReadonlyMap<number, string>): string | null {
    // A subscription that has not reached the current history owes nothing of it.
    if (![...delivered.values()].some((key) => this.isCurrent(key))) return null
    const [first, last] = [Math.min(...delivered.keys()), Math.max(...delivered.keys())]
    const skipped = [...this.#acknowledged].filter(
      ([key, version]) => version >= first && version <= last && delivered.get(version) !== key,
    )
    if (skipped.length === 0) return null
    return `a subscriber skipped ${skipped.length} writes without an error: ${sample(skipped)}`
  }
}

export const ledgerPrefix = 'write/'

const sample = (writes: readonly (readonly [string, number])[]): string =>
  writes
    .slice(0, 3)
    .map(([key, version]) => `${key} at ${version}`)
    .join(', ')
