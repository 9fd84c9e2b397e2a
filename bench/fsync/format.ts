import type { ReportTable } from '../cluster/format.js'
import { formatMachine } from '../cluster/machine.js'
import { formatLatency } from '../format-latency.js'
import type { FsyncMethod } from './loops.js'
import type { FsyncFigures } from './recorder.js'
import type { FsyncReport } from './run.js'
import type { Verdict } from './verdict.js'
import { loopOf } from './verdict.js'

const barColumns = 40

/** What a loop does, in words. */
export function loopName({ method, inFlight }: FsyncFigures): string {
  const names: Record<FsyncMethod, string> = {
    'single-preallocated': 'one preallocated file',
    'single-extending': 'one growing file',
    'two-ordered': 'two files, in order',
    'two-parallel': 'two files, in parallel',
    concurrent: `${inFlight} ${inFlight === 1 ? 'sync' : 'syncs'} in flight`,
    'log-append': 'clustor log append',
    'log-append-inline': 'clustor log append, inline',
  }
  return names[method]
}

/** The report for a terminal: where it was measured, the figures, the histogram of appends, and last the verdict. */
export function formatFsyncReport(report: FsyncReport): {
  readonly notes: readonly string[]
  readonly tables: readonly ReportTable[]
  readonly conclusion: readonly string[]
} {
  return {
    notes: notesOf(report),
    tables: [figuresTable(report), histogramTable(loopOf(report, 'log-append'))],
    conclusion: verdictLines(report.verdict),
  }
}

/** Where and how the disk was measured. */
export function notesOf({ machine, settings }: FsyncReport): string[] {
  const { directory, payloadBytes, rounds, seconds, operations, schedulerSliceUs } = settings
  const length = seconds === null ? `${operations} per loop and round` : `${seconds} s`
  const slice = `Like the log, the loops ask for a short scheduler slice (${schedulerSliceUs} µs), so on a busy machine fio reports higher latencies.`
  return [
    formatMachine(machine),
    `Synced writes of ${payloadBytes} B in ${directory}: ${length}, ${rounds} ${rounds === 1 ? 'round' : 'rounds'}.`,
    ...(schedulerSliceUs === null ? [] : [slice]),
  ]
}

/** One row for each loop. */
export function figuresTable({ figures }: FsyncReport): ReportTable {
  return {
    title: 'Latency in µs, over all samples',
    head: ['loop', 'p50', 'p99', 'p99.9', 'max', 'per second', 'samples', '÷ one file'],
    rows: figures.map((loop) => [
      loopName(loop),
      ...[loop.p50Us.median, loop.p99Us.median, loop.p999Us, loop.maxUs].map((us) =>
        us.toFixed(us < 10 ? 1 : 0),
      ),
      loop.operationsPerSecond.median.toFixed(0),
      String(loop.samples),
      `${loop.ratio.toFixed(2)} ×`,
    ]),
  }
}

/** Adjacent buckets are merged, so that the table fits a terminal. */
function histogramTable({ histogram, samples }: FsyncFigures): ReportTable {
  const width = Math.ceil(histogram.length / 12)
  const merged = Array.from({ length: Math.ceil(histogram.length / width) }, (_, row) => {
    const buckets = histogram.slice(row * width, (row + 1) * width)
    const count = buckets.reduce((sum, bucket) => sum + bucket.count, 0)
    return { toUs: buckets.at(-1)?.toUs ?? 0, count }
  })
  const largest = Math.max(...merged.map(({ count }) => count))
  let below = 0
  return {
    title: 'Histogram of log appends',
    head: ['below', 'appends', 'cumulative', ''],
    rows: merged.map(({ toUs, count }) => {
      below += count
      const bar = '█'.repeat(Math.round((barColumns * count) / largest)) || (count > 0 ? '▏' : '')
      return [formatLatency(toUs), String(count), `${((100 * below) / samples).toFixed(2)} %`, bar]
    }),
  }
}

function verdictLines(verdict: Verdict): string[] {
  const { commitLatency, secondSync, electionTimeout, settings, warnings } = verdict
  const { timeoutMs, requiredMs, safe } = electionTimeout
  return [
    `Commit latency: ${formatLatency(commitLatency.p50Us)} (p99 ${formatLatency(commitLatency.p99Us)}), plus a network round trip and processing time.`,
    `Second sync: ${secondSync.summary}`,
    `Election timeout: ${timeoutMs} ms is ${safe ? 'safe' : 'too short'}; this disk needs at least ${requiredMs} ms.`,
    `Settings to change:${settings.length === 0 ? ' none.' : ''}`,
    ...settings.map(
      ({ option, value, reason }) => `  ${option} = ${JSON.stringify(value)}  # ${reason}`,
    ),
    ...warnings.map((warning) => `Warning: ${warning}`),
    `Verdict: ${verdict.rating.replace('-', ' ')}. ${verdict.summary}`,
  ]
}
