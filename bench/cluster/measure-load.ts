import type { ClosedLoop } from './closed-loop.js'
import { runClosedLoop } from './closed-loop.js'
import { collectionCountIn } from './collections.js'
import { runFixedRate } from './fixed-rate.js'
import { cpuSecondsOf, residentBytesOf } from './processes.js'
import type { LoadSample, LoadShape, Servers } from './systems.js'
import { firstPutsCount, leadMs } from './systems.js'

/** Generates a load in this process, and measures the server processes meanwhile. */
export async function measureLoad(
  { load, clients, rate = null, seconds, payloadBytes }: LoadShape,
  request: ClosedLoop['request'],
  { pids, collectionsFile }: Servers,
  signal: AbortSignal,
): Promise<LoadSample> {
  let [cpuSeconds, collectionCount] = [0, 0]
  const loop: ClosedLoop = {
    clients,
    ...(load === 'first'
      ? { warmUpMs: 0, measuredMs: Infinity, operationsMax: firstPutsCount }
      : { warmUpMs: leadMs, measuredMs: seconds * 1000 }),
    request,
    signal,
    onMeasured: (edge) => {
      const used = cpuSecondsOf(pids)
      cpuSeconds = edge === 'begin' ? used : used - cpuSeconds
      const counted = collectionsFile === null ? 0 : collectionCountIn(collectionsFile)
      collectionCount = edge === 'begin' ? counted : counted - collectionCount
    },
  }
  const result = await (rate === null
    ? runClosedLoop(loop)
    : runFixedRate({ ...loop, perSecond: rate }))
  const bytes = result.operations * payloadBytes
  const fullCollectionsPerGib = (collectionCount * 2 ** 30) / Math.max(1, bytes * pids.length)
  return {
    operationsPerSecond: result.operations / result.seconds,
    failed: result.failed,
    p50Us: result.p50Us,
    p99Us: result.p99Us,
    p999Us: result.p999Us,
    serverCpuUs: (cpuSeconds * 1e6) / Math.max(1, result.operations),
    serverBytes: residentBytesOf(pids),
    megabytesPerSecond: bytes / result.seconds / 1e6,
    ...(collectionsFile !== null && { fullCollectionsPerGib }),
  }
}
