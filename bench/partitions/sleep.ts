/** `clustor bench partitions --sleep`: what sleeping partitions cost, beside the same cluster without them. */
import { setTimeout as pause } from 'node:timers/promises'
import type { DevCluster } from '../../src/cli/dev/dev-cluster.js'
import type { ReportTable } from '../cluster/format.js'
import { describeMachine, formatMachine } from '../cluster/machine.js'
import type { Machine } from '../cluster/machine.js'
import { cpuSecondsOf, descriptorCountOf, residentBytesOf } from '../cluster/processes.js'
import { untilAsleep } from './census.js'
import { connect, createAll, idleCpuPercent, withCluster } from './run.js'
import type { PartitionsBench } from './run.js'
import { openStore } from './stores.js'
import type { BenchMachine } from './stores.js'

/** After a restart of all nodes. */
interface Cost {
  /** Of the three nodes together, until all have opened. */
  readonly restartCpuMs: number
  /** Of a node, on average. */
  readonly descriptorCount: number
  readonly residentBytes: number
  /** Of the busiest node. */
  readonly idleCpuPercent: number
}

export interface SleepReport {
  readonly benchmark: 'sleeping-partitions'
  readonly machine: Machine
  readonly stateMachine: BenchMachine
  readonly count: number
  readonly empty: Cost
  readonly asleep: Cost
  /** Medians of a write to a partition that sleeps, and to one that is open and silent. */
  readonly firstCallMs: number
  readonly loneWriteMs: number
}

const sampleCountMax = 15
const silenceMs = 300

export const benchSleep = (bench: PartitionsBench): Promise<SleepReport> =>
  withCluster(bench, ['--sleep-after-ms=2s'], measure)

async function measure(cluster: DevCluster, bench: PartitionsBench): Promise<SleepReport> {
  const { count, signal, directory, machine: stateMachine } = bench
  await using client = await connect(cluster, signal)
  const empty = await restart(cluster, { ...bench, count: 0 })
  await createAll(client, bench)
  await untilAsleep(cluster, count, signal)
  const asleep = await restart(cluster, bench)
  const names = Array.from({ length: Math.min(count, sampleCountMax) }, (_, at) => `p${at}`)
  const stores = await Promise.all(names.map((name) => openStore(client, stateMachine, name)))
  await Promise.all(stores.map((store) => store.write('first')))
  await untilAsleep(cluster, count, signal)
  const [firstCalls, loneWrites]: [number[], number[]] = [[], []]
  for (const store of stores) {
    for (const durations of [firstCalls, loneWrites]) {
      const startMs = performance.now()
      await store.write('lone')
      durations.push(performance.now() - startMs)
      await pause(silenceMs, undefined, { signal })
    }
  }
  return {
    ...{ benchmark: 'sleeping-partitions', machine: describeMachine(directory) },
    ...{ stateMachine, count, empty, asleep },
    firstCallMs: medianOf(firstCalls),
    loneWriteMs: medianOf(loneWrites),
  }
}

async function restart(cluster: DevCluster, bench: PartitionsBench): Promise<Cost> {
  bench.onProgress(`restarting with ${bench.count} partitions`)
  await cluster.stopAll()
  cluster.startAll()
  await untilAsleep(cluster, bench.count, bench.signal)
  const { pids } = cluster
  return {
    restartCpuMs: cpuSecondsOf(pids) * 1_000,
    idleCpuPercent: await idleCpuPercent(cluster, bench),
    descriptorCount: descriptorCountOf(pids) / 3,
    residentBytes: residentBytesOf(pids) / 3,
  }
}

const medianOf = (values: readonly number[]): number =>
  values.toSorted((a, b) => a - b)[values.length >> 1] ?? 0

/** The report for people. */
export function formatSleepReport(report: SleepReport): { notes: string[]; tables: ReportTable[] } {
  const row = (title: string, format: (cost: Cost) => string): string[] => [
    title,
    format(report.empty),
    format(report.asleep),
  ]
  const rows = [
    row('processor time of a restart, all nodes', (cost) => `${cost.restartCpuMs.toFixed(0)} ms`),
    row('file descriptors of a node', (cost) => cost.descriptorCount.toFixed(0)),
    row('memory of a node', (cost) => `${(cost.residentBytes / 2 ** 20).toFixed(0)} MiB`),
    row('processor of the busiest node', (cost) => `${cost.idleCpuPercent.toFixed(1)} %`),
    ['a write that wakes a partition', '', `${report.firstCallMs.toFixed(1)} ms`],
    ['a lone write to an open one', '', `${report.loneWriteMs.toFixed(1)} ms`],
  ]
  const title = `sleeping ${report.stateMachine} partitions on three node processes`
  return {
    notes: [formatMachine(report.machine)],
    tables: [{ title, head: ['', 'none', String(report.count)], rows }],
  }
}
