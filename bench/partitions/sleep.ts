/** `clustor bench partitions --sleep`: what sleeping partitions cost, beside the same cluster without them. */
import { setTimeout as pause } from 'node:timers/promises'
import type { DevCluster } from '../../src/cli/dev/dev-cluster.js'
import { describeMachine } from '../cluster/machine.js'
import type { Machine } from '../cluster/machine.js'
import { cpuSecondsOf, descriptorCountOf, residentBytesOf } from '../cluster/processes.js'
import { median } from '../cluster/statistics.js'
import { untilAsleep } from './census.js'
import { bytesBelow, connect, createAll, idleCpuPercent, openStores, withCluster } from './run.js'
import type { CreationCost, PartitionsBench } from './run.js'
import type { BenchMachine } from './stores.js'

/** After a restart of all nodes. */
interface Cost {
  /** Of the three nodes together, until all have opened. */
  readonly restartCpuMs: number
  /** Of a node, on average. */
  readonly descriptorCount: number
  readonly residentBytes: number
  readonly diskBytes: number
  /** Of the busiest node. */
  readonly idleCpuPercent: number
}

export interface SleepReport extends CreationCost {
  readonly benchmark: 'sleeping-partitions'
  readonly machine: Machine
  readonly stateMachine: BenchMachine
  readonly count: number
  readonly empty: Cost
  readonly asleep: Cost
  /** Of a node that has created them all, before its restart. */
  readonly usedResidentBytes: number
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
  const creation = await createAll(cluster, client, bench)
  await untilAsleep(cluster, count, signal)
  const usedResidentBytes = residentBytesOf(cluster.pids) / 3
  const asleep = await restart(cluster, bench)
  const stores = await openStores(client, { ...bench, count: Math.min(count, sampleCountMax) })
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
    ...{ stateMachine, count, empty, asleep, usedResidentBytes, ...creation },
    firstCallMs: median(firstCalls),
    loneWriteMs: median(loneWrites),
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
    diskBytes: (await bytesBelow(bench.directory)) / 3,
  }
}
