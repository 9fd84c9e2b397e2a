import { createHistogram, performance } from 'node:perf_hooks'
import { setImmediate as nextTurn, setTimeout as pause } from 'node:timers/promises'
import { ClustorError } from '../../src/client.js'

/** Requests that come whether the earlier ones are answered or not, as those of many independent callers do. */
export interface OpenLoop {
  readonly perSecond: number
  readonly warmUpMs: number
  readonly measuredMs: number
  /** One for each connection; they take turns. */
  readonly senders: readonly ((round: number) => Promise<unknown>)[]
  readonly signal: AbortSignal
}

/** What the callers saw in the measured time. */
export interface OpenLoopResult {
  /** What was really sent: the loading process has its limits, too. */
  readonly offeredPerSecond: number
  readonly admittedPerSecond: number
  readonly refusedPerSecond: number
  /** Requests that ended in another way. */
  readonly failed: number
  readonly p50Ms: number
  readonly p99Ms: number
  /** How much later or sooner than said there was room again: actual time ÷ `retryAfterMs`, of the median refusal. */
  readonly retryAfterRatio: number
  /** Part of the refusals whose `retryAfterMs` was right within a factor of two. */
  readonly retryAfterRight: number
}

interface Refusal {
  /** When each of those writes was answered among which it would have waited, and how many were before it. */
  readonly answeredAtMs: readonly number[]
  readonly answeredBefore: number
  readonly atMs: number
  readonly retryAfterMs: number
  readonly waitingEntries: number
}

/** Sent in one turn at most: a loading process that has fallen behind still reads its answers. */
const burstMax = 1_024
/** One refusal of so many is followed up. */
const sampleCount = 61

/** Sends at a steady rate, in small groups: a timer is not exact to less than a millisecond. */
export async function runOpenLoop(loop: OpenLoop): Promise<OpenLoopResult> {
  const startMs = performance.now()
  const endMs = startMs + loop.warmUpMs + loop.measuredMs
  const seen = new Seen(startMs + loop.warmUpMs, endMs)
  const senders = loop.senders.map((send) => ({ send, answeredAtMs: [] }))
  for (let sent = 0, nowMs = startMs; nowMs < endMs; nowMs = performance.now()) {
    const due = Math.floor(((nowMs - startMs) * loop.perSecond) / 1_000)
    const count = Math.min(due - sent, burstMax) / senders.length
    for (const { send, answeredAtMs } of senders) {
      const { answered, failed } = seen.handlers(nowMs, answeredAtMs)
      for (let at = 0; at < count; at++, seen.underWay++) send(sent++).then(answered, failed)
    }
    await (sent < due ? nextTurn() : pause(1))
    loop.signal.throwIfAborted()
  }
  while (seen.underWay > 0) await pause(10, undefined, { signal: loop.signal })
  return seen.result()
}

/** Notes what becomes of each request. */
class Seen {
  readonly #fromMs: number
  readonly #untilMs: number
  readonly #latency = createHistogram()
  readonly #answeredAtMs: number[] = []
  readonly #refusals: Refusal[] = []
  /** Requests without an answer. */
  underWay = 0
  #refused = 0
  #failed = 0

  constructor(fromMs: number, untilMs: number) {
    this.#fromMs = fromMs
    this.#untilMs = untilMs
  }

  /** For the requests that one connection sends at one time. */
  handlers(
    sentMs: number,
    ownAnswers: number[],
  ): { answered: () => void; failed: (error: unknown) => void } {
    const counts = sentMs >= this.#fromMs
    return {
      answered: () => {
        const nowMs = performance.now()
        this.underWay -= 1
        this.#answeredAtMs.push(nowMs)
        ownAnswers.push(nowMs)
        if (counts) this.#latency.record(Math.max(1, Math.round((nowMs - sentMs) * 1e3)))
      },
      failed: (error) => {
        this.underWay -= 1
        if (counts) this.#noteFailure(error, ownAnswers)
      },
    }
  }

  result(): OpenLoopResult {
    const perSecond = (count: number): number => (count * 1_000) / (this.#untilMs - this.#fromMs)
    const ratios = this.#refusals.flatMap(ratioOf).sort((a, b) => a - b)
    const right = ratios.filter((ratio) => ratio >= 0.5 && ratio <= 2)
    return {
      offeredPerSecond: perSecond(this.#latency.count + this.#refused + this.#failed),
      admittedPerSecond: perSecond(this.#latency.count),
      refusedPerSecond: perSecond(this.#refused),
      failed: this.#failed,
      p50Ms: this.#latency.percentile(50) / 1e3,
      p99Ms: this.#latency.percentile(99) / 1e3,
      retryAfterRatio: ratios[Math.floor(ratios.length / 2)] ?? Number.NaN,
      retryAfterRight: right.length / Math.max(1, ratios.length),
    }
  }

  #noteFailure(error: unknown, ownAnswers: readonly number[]): void {
    const fields = error instanceof ClustorError && error.code === 'ERR_BUSY' ? error.fields : {}
    const { retryAfterMs, waitingEntries, reason } = fields
    if (typeof retryAfterMs !== 'number' || typeof waitingEntries !== 'number') {
      this.#failed += 1
    } else if (this.#refused++ % sampleCount === 0) {
      const answeredAtMs = reason === 'ClientBacklog' ? ownAnswers : this.#answeredAtMs
      const moment = { answeredBefore: answeredAtMs.length, atMs: performance.now() }
      this.#refusals.push({ answeredAtMs, ...moment, retryAfterMs, waitingEntries })
    }
  }
}

/** There is room when half of what waited has its answer. Nothing for a refusal behind which the run ended. */
function ratioOf({
  answeredAtMs,
  answeredBefore,
  atMs,
  retryAfterMs,
  waitingEntries,
}: Refusal): number[] {
  const answeredMs = answeredAtMs[answeredBefore + Math.ceil(waitingEntries / 2)]
  return answeredMs === undefined ? [] : [(answeredMs - atMs) / retryAfterMs]
}
