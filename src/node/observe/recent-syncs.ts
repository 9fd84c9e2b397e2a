import type { TimeCount } from '../../native/log-stats.js'

/** Counts of syncs, by the upper bound of their time. */
type Counts = ReadonlyMap<number, number>

const sampleMs = 2_500
/** Thousands of logs are sampled less often, so that it takes less than a percent of a processor. */
const sampleMsPerLog = 5
/** The oldest of so many samples is up to ten seconds old. */
const samplesMax = 4
/** A few syncs show a disk that is very slow; it takes many to tell a slightly slow one from a busy moment. */
const [syncsMin, verySlowMs, syncsMinToBeSure] = [5, 100, 128]

/** How long the syncs of a node's logs have taken lately. The logs count since they were opened, so this keeps earlier counts. */
export class RecentSyncs {
  readonly #syncTimes: () => Iterable<readonly TimeCount[]>
  #samples: readonly Counts[] = []
  #timer: NodeJS.Timeout | undefined

  constructor(syncTimes: () => Iterable<readonly TimeCount[]>) {
    this.#syncTimes = syncTimes
  }

  start(): void {
    const logs = [...this.#syncTimes()]
    this.#samples = [...this.#samples, countsOf(logs)].slice(-samplesMax)
    const pauseMs = Math.max(sampleMs, logs.length * sampleMsPerLog)
    this.#timer = setTimeout(() => this.start(), pauseMs).unref()
  }

  /** 0 if there were too few to tell. */
  get medianMs(): number {
    const now = [...countsOf(this.#syncTimes())].sort(([a], [b]) => a - b)
    const [before] = this.#samples
    const recent = now.map(([upToMs, count]) => ({
      upToMs,
      count: count - (before?.get(upToMs) ?? 0),
    }))
    // A log that was closed meanwhile has taken its counts with it.
    if (recent.some(({ count }) => count < 0)) return 0
    const total = recent.reduce((sum, { count }) => sum + count, 0)
    let below = 0
    const medianMs = recent.find(({ count }) => (below += count) > total / 2)?.upToMs ?? 0
    return total >= (medianMs > verySlowMs ? syncsMin : syncsMinToBeSure) ? Math.round(medianMs) : 0
  }

  close(): void {
    clearTimeout(this.#timer)
  }
}

function countsOf(logs: Iterable<readonly TimeCount[]>): Counts {
  const counts = new Map<number, number>()
  for (const times of logs) {
    for (const { upToMs, count } of times) counts.set(upToMs, (counts.get(upToMs) ?? 0) + count)
  }
  return counts
}
