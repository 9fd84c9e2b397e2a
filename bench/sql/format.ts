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
  'stall ms',
  'MiB',
  'elections',
]

const whole = (value: number): string => Math.round(value).toLocaleString('en-US')

export function formatSqlReport({ machine, settings, measurements, restarts }: SqlReport): {
  notes: string[]
  tables: ReportTable[]
  conclusion: string[]
} {
  const { systems, loads, scale, rounds, seconds } = settings
  const groupsOf = (system: SystemName, load: LoadName): Measurement[][] =>
    settings.clients.map((clients) =>
      measurements.filter(
        (each) => each.system === system && each.load === load && each.clients === clients,
      ),
    )
  const ratesOf = (system: SystemName, load: LoadName): number[] =>
    groupsOf(system, load).map((group) => median(group.map(({ perSecond }) => perSecond)))
  const best = (system: SystemName, load: LoadName): number => Math.max(...ratesOf(system, load))
  const quotientsOf = (system: SystemName, load: LoadName): string => {
    const others = ratesOf('postgres', load)
    return ratesOf(system, load)
      .map((rate, at) => `${(rate / (others[at] ?? NaN)).toFixed(2)} (${settings.clients[at]})`)
      .join(', ')
  }
  const compared = systems.includes('postgres')
    ? systems.filter((system) => system !== 'postgres')
    : []
  return {
    notes: [
      formatMachine(machine),
      ...new Set(measurements.map(({ system, version }) => `${system}: ${version}`)),
      `${whole(scale * accountsPerBranch)} accounts; medians of ${rounds} × ${seconds} s. CPU time and bytes are those of all nodes for one transaction; stall and memory are the largest of any node.`,
    ],
    tables: loads.map((load) => ({
      title: load,
      head,
      rows: systems.flatMap((system) => groupsOf(system, load).map(rowOf)),
    })),
    conclusion: [
      ...compared.flatMap((system) =>
        loads.map((load) =>
          isShopLoad(load)
            ? `${system}, ${load}, ÷ postgres by number of clients: ${quotientsOf(system, load)}`
            : `${system}, ${load}: ${(best(system, load) / best('postgres', load)).toFixed(2)} × the best rate of postgres`,
        ),
      ),
      ...systems.flatMap((system) => restartLines(system, restarts)),
    ],
  }
}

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
