import type { ReportTable } from '../cluster/format.js'
import { formatMachine } from '../cluster/machine.js'
import type { PartitionsReport } from './run.js'

/** The report for people. */
export function formatPartitionsReport(report: PartitionsReport): {
  notes: string[]
  tables: ReportTable[]
} {
  const kibibytes = (bytes: number): string => `${(bytes / 1024).toFixed(0)} KiB`
  const share = (report.busyPerSecond * 100) / report.onePerSecond
  const rows = [
    ['created, a second', report.createdPerSecond.toFixed(1)],
    ['processor time of all nodes for one', `${report.createCpuMs.toFixed(0)} ms`],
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
  return {
    notes: [formatMachine(report.machine)],
    tables: [
      {
        title: `${report.count} ${report.stateMachine} partitions on three node processes`,
        head: ['', ''],
        rows,
      },
    ],
  }
}
