import { formatMachine } from './machine.js'
import type { ClusterFigures, ClusterRatio, LoadPoint } from './figures.js'
import type { ClusterReport } from './run.js'
import type { Spread } from './statistics.js'

/** A table of a report, as rows of text; the caller draws it. */
export interface ReportTable {
  readonly title: string
  readonly head: readonly string[]
  readonly rows: readonly (readonly string[])[]
}

/** Above this the machine was not quiet. */
const otherCoresMax = 0.3

/** The report for people: what was measured where, then figures with units, then ratios. */
export function formatReport(report: ClusterReport): { notes: string[]; tables: ReportTable[] } {
  const { payloadBytes, rounds, seconds, nodeFlags, tls, keyCount, host } = report.settings
  const notes = [
    formatMachine(report.machine),
    `three processes on loopback${tls ? ' with mutual TLS' : ''}, values of ${payloadBytes} B, ${rounds} rounds of alternating slices of ${seconds} s, ` +
      `node flags: ${nodeFlags.join(' ') || 'none'}`,
    ...(keyCount === 1 ? ['Every system writes one key.'] : []),
    ...(host.borrowsPayloads ? ['The state machine of `propose` has borrowsPayloads.'] : []),
    ...(host.heapBytes > 0
      ? [
          `The program of each embedded node keeps ${(host.heapBytes / 1e6).toFixed(0)} MB of objects.`,
        ]
      : []),
    ...(report.figures.some(({ otherCores }) => otherCores.median > otherCoresMax)
      ? [
          `Other processes used more than ${otherCoresMax} cores: expect better figures when they do not.`,
        ]
      : []),
    ...(report.machine.fileSystem === 'tmpfs'
      ? ['The data directory is on tmpfs, where a sync costs nothing: choose another with --dir.']
      : []),
  ]
  const tables = [figuresTable(report.figures)]
  if (report.ratios.length > 0) tables.push(ratiosTable(report.ratios))
  return { notes, tables }
}

function figuresTable(figures: readonly ClusterFigures[]): ReportTable {
  const hasDelays = figures.some(({ loopDelayMaxUs }) => loopDelayMaxUs !== undefined)
  return {
    title: 'median (min..max) over the rounds',
    head: [
      'system',
      'load',
      'clients',
      'ops/s',
      'p50 ms',
      'p99 ms',
      'p99.9 ms',
      'server CPU µs/op',
      'RSS MiB',
      'failed',
      'other cores',
      'MB/s',
      'full GCs/GiB',
      ...(hasDelays ? ['longest loop delay ms'] : []),
    ],
    rows: figures.map((row) => [
      row.system,
      ...loadCells(row),
      range(row.operationsPerSecond, (value) => value.toFixed(0)),
      range(row.p50Us, milliseconds),
      range(row.p99Us, milliseconds),
      milliseconds(row.p999Us.median),
      row.serverCpuUs.median.toFixed(1),
      (row.serverBytes.median / 2 ** 20).toFixed(0),
      String(row.failed),
      row.otherCores.median.toFixed(2),
      row.megabytesPerSecond.median.toFixed(1),
      row.fullCollectionsPerGib?.median.toFixed(0) ?? '',
      ...(hasDelays ? [row.loopDelayMaxUs ? range(row.loopDelayMaxUs, milliseconds) : ''] : []),
    ]),
  }
}

function ratiosTable(ratios: readonly ClusterRatio[]): ReportTable {
  return {
    title:
      'median of the ratios within each round (ops/s: more is better; the rest: less is better)',
    head: ['ratio', 'load', 'clients', 'ops/s', 'p50', 'p99', 'p99.9', 'server CPU/op', 'RSS'],
    rows: ratios.map((row) => [
      `${row.system} ÷ ${row.against}`,
      ...loadCells(row),
      ...[row.operationsPerSecond, row.p50, row.p99, row.p999, row.serverCpu, row.serverBytes].map(
        (ratio) => `${ratio.toFixed(2)} ×`,
      ),
    ]),
  }
}

const loadCells = ({ load, clients, rate }: LoadPoint): string[] =>
  rate === null ? [load, String(clients)] : [`${load} at ${rate}/s`, 'open loop']

const milliseconds = (microseconds: number): string => (microseconds / 1000).toFixed(2)

function range({ median, min, max }: Spread, format: (value: number) => string): string {
  return min === max ? format(median) : `${format(median)} (${format(min)}..${format(max)})`
}
