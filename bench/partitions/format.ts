import { formatMachine } from '../cluster/machine.js'
import type { FormattedReport } from '../report.js'
import type { CreationCost, PartitionsReport } from './run.js'
import type { SleepReport } from './sleep.js'

/** The report for people. */
export function formatPartitionsReport(report: PartitionsReport): FormattedReport {
  const kibibytes = (bytes: number): string => `${(bytes / 1024).toFixed(0)} KiB`
  const share = (report.busyPerSecond * 100) / report.onePerSecond
  const rows = [
    ...creationRows(report),
    [
      'processor of the busiest node while nothing happens',
      `${report.idleCpuPercent.toFixed(1)} %`,
    ],
    ['disk of a partition on each node', kibibytes(report.diskBytesEach)],
    ['memory of a partition on each node', kibibytes(report.memoryBytesEach)],
    ['file descriptors of a node', report.descriptorCount.toFixed(0)],
    ['messages for a lone write', report.loneWriteMessages.toFixed(0)],
    ['writes/s to one partition, at best', report.onePerSecond.toFixed(0)],
    [
      `… of ${report.clients} clients to ${report.busy} partitions`,
      `${report.busyPerSecond.toFixed(0)} (${share.toFixed(0)} %)`,
    ],
    ['from kill -9 of a node until all were read', `${(report.failoverMs / 1_000).toFixed(1)} s`],
    [
      'processor of the busiest node while it stays down',
      `${report.degradedCpuPercent.toFixed(1)} %`,
    ],
    ['partitions that the death of a follower wakes', String(report.wokenCount)],
  ]
  return tableOf(report, ['', ''], rows)
}

export function formatSleepReport(report: SleepReport): FormattedReport {
  const mebibytes = (bytes: number): string => `${(bytes / 2 ** 20).toFixed(0)} MiB`
  const row = (title: string, format: (cost: SleepReport['empty']) => string): string[] => [
    title,
    format(report.empty),
    format(report.asleep),
  ]
  const rows = [
    ...creationRows(report).map(([title, value]) => [title, '', value]),
    row('processor time of a restart, all nodes', (cost) => `${cost.restartCpuMs.toFixed(0)} ms`),
    row('file descriptors of a node', (cost) => cost.descriptorCount.toFixed(0)),
    row('disk of a node', (cost) => mebibytes(cost.diskBytes)),
    row('memory of a node', (cost) => mebibytes(cost.residentBytes)),
    ['… before its restart', '', mebibytes(report.usedResidentBytes)],
    row('processor of the busiest node', (cost) => `${cost.idleCpuPercent.toFixed(1)} %`),
    ['a write that wakes a partition', '', `${report.firstCallMs.toFixed(1)} ms`],
    ['a lone write to an open one', '', `${report.loneWriteMs.toFixed(1)} ms`],
  ]
  return tableOf(report, ['', 'none', 'asleep'], rows)
}

const creationRows = (cost: CreationCost): [title: string, value: string][] => [
  ['created, a second', cost.createdPerSecond.toFixed(1)],
  ['processor time of all nodes for one', `${cost.createCpuMs.toFixed(0)} ms`],
  ['… for one of the last quarter', `${cost.lastCreateCpuMs.toFixed(0)} ms`],
]

function tableOf(
  { machine, count, stateMachine }: PartitionsReport | SleepReport,
  head: string[],
  rows: string[][],
): FormattedReport {
  const title = `${count} ${stateMachine} partitions on three node processes`
  return { notes: [formatMachine(machine)], tables: [{ title, head, rows }] }
}
