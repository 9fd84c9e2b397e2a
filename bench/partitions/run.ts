import { mkdir, mkdtemp, readdir, readFile, rm, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { freeAddresses } from '../../src/cli/dev/free-ports.js'
import { LocalCluster } from '../../src/cli/dev/local-cluster.js'
import { Client } from '../../src/client.js'
import type { Machine } from '../cluster/machine.js'
import { describeMachine } from '../cluster/machine.js'

/** What to measure. */
export interface PartitionsBench {
  readonly directory: string
  readonly count: number
  /** Partitions that are being created at the same time. */
  readonly atOnce: number
  readonly seconds: number
  readonly onProgress: (text: string) => void
  readonly signal: AbortSignal
}

/** The whole measurement, as `--json` prints it. */
export interface PartitionsReport {
  readonly benchmark: 'partitions'
  readonly machine: Machine
  readonly count: number
  readonly createdPerSecond: number
  /** Processor time of the three nodes together for one of them: what a busy machine does not distort. */
  readonly createCpuMs: number
  /** Of a node, in percent of a core, while nothing happens; the busiest one. */
  readonly idleCpuPercent: number
  readonly diskBytesEach: number
  readonly memoryBytesEach: number
}

/** Logs as small as they can be: most of many partitions hold little. */
const smallLogs = [
  '--segment-bytes=256KiB',
  '--payload-bytes-max=128KiB',
  '--proposal-bytes-max=64KiB',
  '--ledger-bytes-max=64KiB',
  '--headroom-bytes=64KiB',
  '--spares-max=0',
]
const quiesceMs = 2_000

/** Three node processes that hold many partitions in which nothing happens. */
export async function benchPartitions(bench: PartitionsBench): Promise<PartitionsReport> {
  const { count, seconds, onProgress, signal } = bench
  await mkdir(bench.directory, { recursive: true })
  const directory = await mkdtemp(join(bench.directory, 'clustor-partitions-'))
  const cluster = new LocalCluster({
    cluster: 'bench',
    directory,
    addresses: await freeAddresses(3),
    nodeFlags: [...smallLogs, `--quiesce-ms=${quiesceMs}`, '--durability=group'],
    ephemeral: false,
    onLine: () => undefined,
    onExit: (name, how) => onProgress(`${name} ended: ${how}`),
  })
  cluster.startAll()
  try {
    const client = await connect(cluster, signal)
    const before = await memoryOf(cluster)
    const cpuBefore = await cpuTicksOfAll(cluster)
    const createdPerSecond = await createAll(client, bench)
    const createCpuMs = (((await cpuTicksOfAll(cluster)) - cpuBefore) * 10) / count
    await client.close()
    onProgress('waiting until nothing happens')
    await pause(3 * quiesceMs, undefined, { signal })
    onProgress(`idle for ${seconds} s`)
    const idleCpuPercent = await cpuPercent(cluster.pids, seconds, signal)
    const memory = (await memoryOf(cluster)) - before
    const diskBytes = (await bytesBelow(directory)) / 3
    return {
      ...{ benchmark: 'partitions', machine: describeMachine(directory), count },
      ...{ createdPerSecond, createCpuMs, idleCpuPercent },
      diskBytesEach: diskBytes / count,
      memoryBytesEach: memory / 3 / count,
    }
  } finally {
    await cluster.stopAll()
    await rm(directory, { recursive: true, force: true })
  }
}

async function connect({ endpoints }: LocalCluster, signal: AbortSignal): Promise<Client> {
  for (;;) {
    try {
      const client = await Client.connect({ endpoints, signal })
      await client.keyValue('default').put('ready', 'yes')
      return client
    } catch {
      await pause(100, undefined, { signal })
    }
  }
}

async function createAll(client: Client, bench: PartitionsBench): Promise<number> {
  const startMs = performance.now()
  let next = 0
  const create = async (): Promise<void> => {
    while (next < bench.count) {
      const number = next++
      if (number % 100 === 0) bench.onProgress(`${number} partitions`)
      await client.cluster.createPartition({ partition: `p${number}`, machine: 'key-value' })
    }
  }
  await Promise.all(Array.from({ length: bench.atOnce }, create))
  return (bench.count * 1_000) / (performance.now() - startMs)
}

/** Of the busiest process. */
async function cpuPercent(
  pids: readonly number[],
  seconds: number,
  signal: AbortSignal,
): Promise<number> {
  const before = await Promise.all(pids.map(cpuTicksOf))
  await pause(seconds * 1_000, undefined, { signal })
  const after = await Promise.all(pids.map(cpuTicksOf))
  // The kernel counts in hundredths of a second.
  return Math.max(...after.map((ticks, at) => (ticks - (before[at] ?? 0)) / seconds))
}

const cpuTicksOfAll = async ({ pids }: LocalCluster): Promise<number> =>
  (await Promise.all(pids.map(cpuTicksOf))).reduce((sum, ticks) => sum + ticks, 0)

async function cpuTicksOf(pid: number): Promise<number> {
  const fields = (await readFile(`/proc/${pid}/stat`, 'utf8')).replace(/^.*\) /, '').split(' ')
  return Number(fields[11]) + Number(fields[12])
}

async function memoryOf({ pids }: LocalCluster): Promise<number> {
  const sizes = pids.map(async (pid) => {
    const text = await readFile(`/proc/${pid}/status`, 'utf8')
    return Number(/VmRSS:\s+(\d+)/.exec(text)?.[1]) * 1024
  })
  return (await Promise.all(sizes)).reduce((sum, bytes) => sum + bytes, 0)
}

async function bytesBelow(directory: string): Promise<number> {
  const names = await readdir(directory, { recursive: true })
  let bytes = 0
  for (const name of names) bytes += (await stat(join(directory, name))).blocks * 512
  return bytes
}
