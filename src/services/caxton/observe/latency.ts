export interface LatencySummary {
  readonly count: number
  readonly averageMs: number
  readonly p50Ms: number
  readonly p99Ms: number
}

const windowMs = 60_000

/** Neighbouring buckets differ by one per cent. */
const bucketsPerDoubling = 64

/** A sparse histogram. Each agent has two, and one of `perf_hooks` takes 360 KiB. */
interface Window {
  readonly counts: Map<number, number>
  sumMs: number
}

const newWindow = (): Window => ({ counts: new Map(), sumMs: 0 })

/** How long something took in the last minute or two. */
export class Latency {
  #recent = newWindow()
  #older = newWindow()
  #since = 0

  record(ms: number): void {
    this.#turnOver()
    const { counts } = this.#recent
    const bucket = Math.round(bucketsPerDoubling * Math.log2(Math.max(ms, 0.001)))
    counts.set(bucket, (counts.get(bucket) ?? 0) + 1)
    this.#recent.sumMs += ms
  }

  /** @returns null when nothing was recorded. */
  read(): LatencySummary | null {
    this.#turnOver()
    const buckets = [...this.#recent.counts, ...this.#older.counts].sort(([a], [b]) => a - b)
    const count = buckets.reduce((sum, [, each]) => sum + each, 0)
    if (count === 0) return null
    const quantileMs = (share: number): number => {
      let seen = 0
      const [bucket = 0] = buckets.find(([, each]) => (seen += each) >= share * count) ?? []
      return Math.round(1_000 * 2 ** (bucket / bucketsPerDoubling)) / 1_000
    }
    const averageMs = (this.#recent.sumMs + this.#older.sumMs) / count
    return { count, averageMs, p50Ms: quantileMs(0.5), p99Ms: quantileMs(0.99) }
  }

  #turnOver(): void {
    const now = performance.now()
    if (now - this.#since < windowMs) return
    this.#older = now - this.#since < 2 * windowMs ? this.#recent : newWindow()
    this.#recent = newWindow()
    this.#since = now
  }
}

/** How many things happened, and how many a second in the last ten. */
export class Rate {
  #total = 0
  readonly #samples: { readonly at: number; readonly total: number }[] = []

  get total(): number {
    return this.#total
  }

  add(count = 1): void {
    this.#total += count
  }

  /** To be called about once a second. */
  sample(): void {
    this.#samples.push({ at: performance.now(), total: this.#total })
    if (this.#samples.length > 10) this.#samples.shift()
  }

  perSecond(): number {
    const [first] = this.#samples
    if (first === undefined) return 0
    const seconds = (performance.now() - first.at) / 1_000
    return seconds <= 0 ? 0 : (this.#total - first.total) / seconds
  }
}
