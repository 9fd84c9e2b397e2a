import type { ReportTable } from '../cluster/format.js'
import { formatMachine } from '../cluster/machine.js'
import { median, spread } from '../cluster/statistics.js'
import type { Measurement, Restart, SqlReport, SystemName } from './run.js'
import { accountsPerBranch, isShopLoad } from './system.js'
import type { LoadName, NodeFigures } from './system.js'

const head = [
  'system',
  'clients',
  'transactions/s',
  'range',
  'p99 ms',
  'CPU µs',
  'KiB written',
  'write calls',
  'waits',
  'stall ms',
  'MiB',
  'elections',
]

const whole = (value: number): string => Math.round(value).toLocaleString('en-US')

export function formatSqlReport(report: SqlReport): {
  notes: string[]
  tables: ReportTable[]
  conclusion: string[]
} {
  const { machine, settings, measurements, restarts } = report
  const { systems, loads, scale, rounds, seconds } = settings
  return {
    notes: [
      formatMachine(machine),
      ...new Set(measurements.map(({ system, version }) => `${system}: ${version}`)),
      `${whole(scale * accountsPerBranch)} accounts; medians of ${rounds} × ${seconds} s. A ratio is the median of those within each round. CPU time, bytes and calls are those of all nodes for one transaction, and waits those of the leader's event loop; stall and memory are the largest of any node.`,
    ],
    tables: loads.map((load) => ({
      title: load,
      head,
      rows: systems.flatMap((system) => groupsOf(report, system, load).map(rowOf)),
    })),
    conclusion: [
      ...loads.flatMap((load) => comparisonLines(report, load)),
      ...systems.flatMap((system) => restartLines(system, restarts)),
    ],
  }
}

/** The slices for each number of clients. It is empty if the system has not run the load. */
function groupsOf(report: SqlReport, system: SystemName, load: LoadName): Measurement[][] {
  const slices = report.measurements.filter((each) => each.system === system && each.load === load)
  if (slices.length === 0) return []
  return report.settings.clients.map((count) => slices.filter(({ clients }) => clients === count))
}

function comparisonLines(report: SqlReport, load: LoadName): string[] {
  const { systems, clients } = report.settings
  const best = (system: SystemName): number =>
    Math.max(...groupsOf(report, system, load).map((group) => median(group.map(rateOf))))
  const compare = (system: SystemName, other: SystemName, what = '', figure = rateOf): string[] => {
    const [groups, divisors] = [groupsOf(report, system, load), groupsOf(report, other, load)]
    if (system === other || groups.length === 0 || divisors.length === 0) return []
    const ratios = groups.map((group, at) => {
      const ratio = median(group.map((each, round) => figure(each) / figure(divisors[at]?.[round])))
      return `${Number.isNaN(ratio) ? '-' : ratio.toFixed(2)} (${clients[at]})`
    })
    return [`${system}, ${load}, ${what}÷ ${other} by number of clients: ${ratios.join(', ')}`]
  }
  const withPostgres = (system: SystemName): string[] => {
    const lines = compare(system, 'postgres')
    if (lines.length === 0 || isShopLoad(load)) return lines
    const ratio = (best(system) / best('postgres')).toFixed(2)
    return [...lines, `${system}, ${load}: ${ratio} × the best rate of postgres`]
  }
  return [
    ...systems.filter((system) => system !== 'large').flatMap(withPostgres),
    ...compare('large', 'database'),
    ...compare('database', 'baseline'),
    ...compare('database', 'baseline', 'CPU time ', (each) => each?.nodes?.cpuUs ?? NaN),
    ...compare('database', 'baseline', 'write calls ', (each) => each?.nodes?.writeCalls ?? NaN),
    ...compare('database', 'baseline', 'memory ', (each) => each?.nodes?.residentBytes ?? NaN),
  ]
}

const rateOf = (slice: Measurement | undefined): number => slice?.perSecond ?? NaN

function restartLines(system: SystemName, restarts: readonly Restart[]): string[] {
  const times = restarts.filter((each) => each.system === system).map(({ seconds }) => seconds)
  if (times.length === 0) return []
  return [`${system}: first write ${median(times).toFixed(1)} s after a kill of all nodes`]
}

function rowOf(group: readonly Measurement[]): string[] {
  const { system, clients, nodes } = group[0] as Measurement
  const rate = spread(group.map(({ perSecond }) => perSecond))
  const all = (field: keyof NodeFigures): number[] => group.map((each) => each.nodes?.[field] ?? 0)
  const ofNodes = [
    median(all('p99Ms')).toFixed(1),
    whole(median(all('cpuUs'))),
    (median(all('writtenBytes')) / 1024).toFixed(1),
    median(all('writeCalls')).toFixed(2),
    median(all('leaderWaits')).toFixed(2),
    whole(Math.max(...all('stallMs'))),
    whole(Math.max(...all('residentBytes')) / 2 ** 20),
    whole(all('elections').reduce((sum, count) => sum + count)),
  ]
  return [
    system,
    String(clients),
    whole(rate.median),
    `${whole(rate.min)}–${whole(rate.max)}`,
    ...ofNodes.map((cell) => (nodes === undefined || cell === 'NaN' ? '-' : cell)),
  ]
}
