import { createHistogram, performance } from 'node:perf_hooks'
import { setImmediate as nextTurn, setTimeout as pause } from 'node:timers/promises'
import type { ClosedLoop, LoopResult } from './closed-loop.js'
import { latenciesOf } from './closed-loop.js'

/** An open loop: requests follow a fixed schedule, whether or not earlier ones have been answered. */
export interface FixedRate extends ClosedLoop {
  readonly perSecond: number
}

/** Requests sent in one turn of the event loop, so that a generator that is behind still reads responses. */
const burstMax = 1_024
/** Bounds the generator's memory when the rate exceeds the capacity of the system. */
const inFlightMax = 16_384

/** Runs the load in this process. Latency counts from the scheduled send time, so a stall of the system or of the generator is
 *  charged to every request that it delays (no coordinated omission). Requests that fail, or are still unsent when the time is up,
 *  count as failed and have no latency. */
export async function runFixedRate(loop: FixedRate): Promise<LoopResult> {
  const latency = createHistogram()
  const intervalMs = 1_000 / loop.perSecond
  const firstMeasured = Math.ceil(loop.warmUpMs / intervalMs)
  const total = Math.ceil((loop.warmUpMs + loop.measuredMs) / intervalMs)
  const startMs = performance.now()
  const beginMs = startMs + loop.warmUpMs
  const endMs = beginMs + loop.measuredMs
  let [sent, inFlight, operations] = [0, 0, 0]
  const send = async (position: number): Promise<void> => {
    inFlight += 1
    try {
      await loop.request(position % loop.clients, position)
      const nowMs = performance.now()
      if (nowMs >= beginMs && nowMs < endMs) operations += 1
      const waitedMs = nowMs - (startMs + position * intervalMs)
      if (position >= firstMeasured) latency.record(Math.max(1, Math.round(waitedMs * 1e3)))
    } finally {
      inFlight -= 1
    }
  }
  const sendUntil = async (untilMs: number): Promise<void> => {
    for (;;) {
      const nowMs = performance.now()
      const due = Math.min(total, Math.floor((nowMs - startMs) / intervalMs) + 1)
      const last = Math.min(due, sent + burstMax, sent + inFlightMax - inFlight)
      // A failure is counted below, as a request without a latency.
      for (; sent < last; sent += 1) send(sent).catch(() => undefined)
      if (nowMs >= untilMs) return
      await (sent < due && inFlight < inFlightMax ? nextTurn() : pause(1))
      loop.signal.throwIfAborted()
    }
  }
  await sendUntil(beginMs)
  loop.onMeasured('begin')
  await sendUntil(endMs)
  loop.onMeasured('end')
  const isDrained = (): boolean => inFlight === 0
  while (!isDrained()) await pause(10, undefined, { signal: loop.signal })
  const failed = total - firstMeasured - latency.count
  return { operations, failed, seconds: loop.measuredMs / 1_000, ...latenciesOf(latency) }
}
