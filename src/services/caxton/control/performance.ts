import type { Host } from '../host/host.js'
import type { LatencySummary } from '../observe/latency.js'

interface PerformanceReport {
  readonly routing: LatencySummary | null
  readonly processing: LatencySummary | null
  readonly startup: LatencySummary | null
}

/** The thresholds that `caxton cluster performance` shows. */
const targets = [
  ['Message routing P50', 'routing', 'p50Ms', 0.1],
  ['Message routing P99', 'routing', 'p99Ms', 1],
  ['Message processing P50', 'processing', 'p50Ms', 1],
  ['Message processing P99', 'processing', 'p99Ms', 10],
  ['Agent startup P50', 'startup', 'p50Ms', 10],
  ['Agent startup P99', 'startup', 'p99Ms', 100],
] as const

export function ownPerformance({ measures }: Host): PerformanceReport {
  return {
    routing: measures.routing.read(),
    processing: measures.processing.read(),
    startup: measures.startup.read(),
  }
}

/** The worst node counts: an average would hide it. */
export async function performanceRows(host: Host): Promise<unknown> {
  const { rows, silent } = await host.reports.gather<PerformanceReport>('performance')
  const metrics = targets.map(([metric, what, percentile, targetMs]) => {
    const found = rows.flatMap((row) => row[what]?.[percentile] ?? [])
    const actualMs = found.length === 0 ? null : Math.max(...found)
    return { metric, target_ms: targetMs, actual_ms: actualMs, status: judge(actualMs, targetMs) }
  })
  return { metrics, silent }
}

const judge = (actualMs: number | null, targetMs: number): string =>
  actualMs === null ? 'n/a' : actualMs <= targetMs ? 'OK' : 'DEGRADED'
