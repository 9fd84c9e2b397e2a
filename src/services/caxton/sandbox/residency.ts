/** Something that a worker keeps in memory: a sandbox, or the program that sandboxes are made from. */
export interface Cached {
  /** Frees it. */
  readonly evict: () => void
  readonly idleMsMax: number
}

/** Small sandboxes weigh little, but each has its bookkeeping in two threads. */
const overheadBytes = 2 * 1024
const idleCountMax = 20_000

/** Keeps what the workers hold within a budget, by evicting what has been idle longest. What is in use is counted, but stays. */
export class Residency {
  readonly #budgetBytes: number
  readonly #bytes = new Map<object, number>()
  /** Since when each has been idle, the oldest first. */
  readonly #idle = new Map<Cached, number>()
  #totalBytes = 0

  constructor(budgetBytes: number) {
    this.#budgetBytes = budgetBytes
  }

  get totalBytes(): number {
    return this.#totalBytes
  }

  resize(item: object, bytes: number): void {
    this.#totalBytes += bytes + overheadBytes - (this.#bytes.get(item) ?? 0)
    this.#bytes.set(item, bytes + overheadBytes)
  }

  use(item: Cached): void {
    this.#idle.delete(item)
  }

  release(item: Cached): void {
    this.#idle.delete(item)
    this.#idle.set(item, performance.now())
  }

  forget(item: object): void {
    this.#totalBytes -= this.#bytes.get(item) ?? 0
    this.#bytes.delete(item)
    this.#idle.delete(item as Cached)
  }

  trim(): void {
    const fits = (): boolean =>
      this.#totalBytes <= this.#budgetBytes && this.#idle.size <= idleCountMax
    if (fits()) return
    for (const item of this.#idle.keys()) {
      item.evict()
      if (fits()) return
    }
  }

  evictExpired(): void {
    const now = performance.now()
    for (const [item, since] of this.#idle) if (now - since > item.idleMsMax) item.evict()
  }
}
