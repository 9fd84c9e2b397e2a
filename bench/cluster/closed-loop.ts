import type { Histogram } from 'node:perf_hooks'
import { createHistogram, performance } from 'node:perf_hooks'

/** A load of clients that each wait for their answer before they send the next request. */
export interface ClosedLoop {
  readonly clients: number
  readonly warmUpMs: number
  readonly measuredMs: number
  /** Ends the measured time early. */
  readonly operationsMax?: number
  /** Sends one request for a client and resolves with its answer. */
  readonly request: (client: number, round: number) => Promise<unknown>
  readonly signal: AbortSignal
  /** Called when the measured time begins and when it ends. */
  readonly onMeasured: (edge: 'begin' | 'end') => void
}

/** Latency percentiles in microseconds. */
export interface Latencies {
  readonly p50Us: number
  readonly p99Us: number
  readonly p999Us: number
}

/** What the clients saw in the measured time. */
export interface LoopResult extends Latencies {
  readonly operations: number
  readonly seconds: number
  readonly failed: number
}

/** Runs the load in this process. Requests are counted when their answer arrives within the measured time. */
export async function runClosedLoop(loop: ClosedLoop): Promise<LoopResult> {
  const latency = createHistogram()
  const beginAt = performance.now() + loop.warmUpMs
  let [begunAt, endedAt, operations, failed] = [0, 0, 0, 0]
  const over = (): boolean => endedAt > 0 || loop.signal.aborted
  // The generator shares its cores with the servers, so a request costs one await and one clock reading.
  const client = async (id: number): Promise<void> => {
    for (let round = 0, now = performance.now(); !over(); round += 1) {
      const sentAt = now
      let answered = true
      try {
        await loop.request(id, round)
      } catch {
        answered = false
      }
      now = performance.now()
      if (begunAt === 0) {
        if (now < beginAt) continue
        begunAt = now
        loop.onMeasured('begin')
      } else if (endedAt === 0) {
        if (answered) operations += 1
        else failed += 1
        latency.record(Math.max(1, Math.round((now - sentAt) * 1e3)))
        if (now - begunAt >= loop.measuredMs || operations + failed === loop.operationsMax) {
          endedAt = now
          loop.onMeasured('end')
        }
      }
    }
  }
  await Promise.all(Array.from({ length: loop.clients }, (_, id) => client(id)))
  loop.signal.throwIfAborted()
  return { operations, failed, seconds: (endedAt - begunAt) / 1000, ...latenciesOf(latency) }
}

/** Reads the percentiles of a histogram of microseconds. */
export function latenciesOf(histogram: Histogram): Latencies {
  return {
    p50Us: histogram.percentile(50),
    p99Us: histogram.percentile(99),
    p999Us: histogram.percentile(99.9),
  }
}
