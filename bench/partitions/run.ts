import { readdir, rm, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { freeAddresses } from '../../src/cli/dev/free-ports.js'
import { DevCluster } from '../../src/cli/dev/dev-cluster.js'
import { Client } from '../../src/client.js'
import { runClosedLoop } from '../cluster/closed-loop.js'
import type { Machine } from '../cluster/machine.js'
import { describeMachine } from '../cluster/machine.js'
import { cpuSecondsOf, descriptorCountOf, residentBytesOf } from '../cluster/processes.js'
import { makeWorkDirectory } from '../work-directory.js'
import { countAwake, countSent } from './census.js'
import { createStore, openStore } from './stores.js'
import type { BenchMachine, Store } from './stores.js'

/** What to measure. */
export interface PartitionsBench {
  readonly directory: string
  readonly machine: BenchMachine
  readonly count: number
  /** Partitions that are being created at the same time. */
  readonly atOnce: number
  /** Partitions that are written to at the same time, and by how many clients together. */
  readonly busy: number
  readonly clients: number
  readonly seconds: number
  readonly onProgress: (text: string) => void
  readonly signal: AbortSignal
}

export interface CreationCost {
  readonly createdPerSecond: number
  /** Processor time of the three nodes together for one partition, which a busy machine distorts least. */
  readonly createCpuMs: number
  /** The same for the last quarter of them. */
  readonly lastCreateCpuMs: number
}

/** The whole measurement, as `--json` prints it. */
export interface PartitionsReport extends CreationCost {
  readonly benchmark: 'partitions'
  readonly machine: Machine
  readonly stateMachine: BenchMachine
  readonly count: number
  /** Of a node, in percent of a core, while nothing happens; the busiest one. */
  readonly idleCpuPercent: number
  readonly diskBytesEach: number
  readonly memoryBytesEach: number
  /** Of a node, on average. */
  readonly descriptorCount: number
  /** Replication messages of all nodes for one write to a silent partition. */
  readonly loneWriteMessages: number
  /** From `kill -9` of a node until every partition has answered a linearizable read. */
  readonly failoverMs: number
  /** As idleCpuPercent, while that node is down. */
  readonly degradedCpuPercent: number
  /** Silent partitions that wake when a node dies that leads none. */
  readonly wokenCount: number
  readonly busy: number
  readonly clients: number
  /** The most writes that one partition took, and those of all clients spread over the busy ones. */
  readonly onePerSecond: number
  readonly busyPerSecond: number
}

/** Time for partitions to fall silent. */
const settleMs = 4_000
/** A session has 1,024 proposals under way at most. */
const clientsOfSession = 1_000

/** An overloaded machine should give slow figures, and not end the run. */
const requestTimeoutMs = 60_000

/** Three node processes with default options that hold many partitions: idle, busy, and without one of the nodes. */
export const benchPartitions = (bench: PartitionsBench): Promise<PartitionsReport> =>
  withCluster(bench, [], measure)

export async function withCluster<Report>(
  bench: PartitionsBench,
  flags: readonly string[],
  run: (cluster: DevCluster, bench: PartitionsBench) => Promise<Report>,
): Promise<Report> {
  const directory = await makeWorkDirectory(bench.directory)
  const cluster = new DevCluster({
    cluster: 'bench',
    directory,
    addresses: await freeAddresses(3),
    nodeFlags: ['--durability=group', ...flags],
    ephemeral: false,
    onLine: () => undefined,
    onExit: (name, how) => bench.onProgress(`${name} ended: ${how}`),
  })
  cluster.startAll()
  try {
    return await run(cluster, { ...bench, directory, busy: Math.min(bench.busy, bench.count) })
  } finally {
    await cluster.stopAll()
    await rm(directory, { recursive: true, force: true })
  }
}

async function measure(cluster: DevCluster, bench: PartitionsBench): Promise<PartitionsReport> {
  const { count, busy, clients, directory, signal } = bench
  const { pids } = cluster
  await using client = await connect(cluster, signal)
  const [memory, disk] = [residentBytesOf(pids), await bytesBelow(directory)]
  return {
    ...{ benchmark: 'partitions', machine: describeMachine(directory), count, busy, clients },
    stateMachine: bench.machine,
    ...(await createAll(cluster, client, bench)),
    idleCpuPercent: await idleCpuPercent(cluster, bench),
    memoryBytesEach: (residentBytesOf(pids) - memory) / 3 / count,
    diskBytesEach: ((await bytesBelow(directory)) - disk) / 3 / count,
    descriptorCount: descriptorCountOf(pids) / 3,
    loneWriteMessages: await loneWriteMessages(cluster, client, bench),
    onePerSecond: Math.max(
      // All clients together may overload one partition, which would flatter the many.
      await writesPerSecond(cluster, {
        ...bench,
        busy: 1,
        clients: Math.min(clients, clientsOfSession),
      }),
      await writesPerSecond(cluster, { ...bench, busy: 1 }),
    ),
    busyPerSecond: await writesPerSecond(cluster, bench),
    failoverMs: await failOver(cluster, client, bench),
    degradedCpuPercent: await idleCpuPercent(cluster, bench),
    wokenCount: await killFollower(cluster, bench),
  }
}

export async function connect({ endpoints }: DevCluster, signal: AbortSignal): Promise<Client> {
  for (;;) {
    try {
      const client = await Client.connect({ endpoints, signal, requestTimeoutMs })
      await client.keyValue('default').put('ready', 'yes')
      return client
    } catch {
      await pause(100, undefined, { signal })
    }
  }
}

export async function createAll(
  { pids }: DevCluster,
  client: Client,
  bench: PartitionsBench,
): Promise<CreationCost> {
  const { count } = bench
  const lastCount = Math.ceil(count / 4)
  const cpuMs = (): number => cpuSecondsOf(pids) * 1_000
  const startMs = cpuMs()
  let [doneCount, lastStartMs] = [0, startMs]
  const tookMs = await forEachPartition(bench, async (number) => {
    await createStore(client, bench.machine, `p${number}`)
    doneCount += 1
    if (doneCount === count - lastCount) lastStartMs = cpuMs()
    if (doneCount % 100 === 0) bench.onProgress(`${doneCount} partitions`)
  })
  return {
    createdPerSecond: (count * 1_000) / tookMs,
    createCpuMs: (cpuMs() - startMs) / count,
    lastCreateCpuMs: (cpuMs() - lastStartMs) / lastCount,
  }
}

async function failOver(
  cluster: DevCluster,
  client: Client,
  bench: PartitionsBench,
): Promise<number> {
  const { signal } = bench
  const stores = await openStores(client, bench)
  await pause(settleMs, undefined, { signal })
  bench.onProgress('killing n3')
  await cluster.kill('n3')
  return forEachPartition(bench, async (number) => stores[number]?.read())
}

/** n3 has been down, so it leads nothing when it is back. */
async function killFollower(cluster: DevCluster, bench: PartitionsBench): Promise<number> {
  const { signal } = bench
  bench.onProgress('starting n3, and killing it again')
  cluster.start('n3')
  do await pause(settleMs, undefined, { signal })
  while (await countAwake(cluster, 0).then(Boolean, () => true))
  await cluster.kill('n3')
  return countAwake(cluster, settleMs)
}

/** Without the heartbeats of the partitions that are never silent. */
async function loneWriteMessages(
  cluster: DevCluster,
  client: Client,
  bench: PartitionsBench,
): Promise<number> {
  const { busy, signal } = bench
  const stores = await openStores(client, { ...bench, count: busy })
  const writeAll = async (): Promise<void> => {
    for (const store of stores) await store.write('lone')
    await pause(settleMs, undefined, { signal })
  }
  // The first write also opens a session.
  await writeAll()
  const idle = await countSent(cluster)
  await pause(settleMs, undefined, { signal })
  const before = await countSent(cluster)
  await writeAll()
  const after = await countSent(cluster)
  const idlePerMs = (before.count - idle.count) / (before.atMs - idle.atMs)
  return (after.count - before.count - idlePerMs * (after.atMs - before.atMs)) / busy
}

export async function openStores(client: Client, bench: PartitionsBench): Promise<Store[]> {
  const stores: Store[] = []
  await forEachPartition(bench, async (number) => {
    stores[number] = await openStore(client, bench.machine, `p${number}`)
  })
  return stores
}

/** @returns how long it took, in milliseconds. */
async function forEachPartition(
  { count, atOnce, signal }: PartitionsBench,
  act: (number: number) => Promise<unknown>,
): Promise<number> {
  const startMs = performance.now()
  let next = 0
  const work = async (): Promise<void> => {
    while (next < count && !signal.aborted) await act(next++)
  }
  await Promise.all(Array.from({ length: atOnce }, work))
  signal.throwIfAborted()
  return performance.now() - startMs
}

/** Of the busiest process. */
export async function idleCpuPercent(
  { pids }: DevCluster,
  { seconds, signal, onProgress }: PartitionsBench,
): Promise<number> {
  onProgress(`idle for ${seconds} s`)
  await pause(settleMs, undefined, { signal })
  const before = pids.map((pid) => ({ pid, used: cpuSecondsOf([pid]) }))
  await pause(seconds * 1_000, undefined, { signal })
  return (Math.max(...before.map(({ pid, used }) => cpuSecondsOf([pid]) - used)) * 100) / seconds
}

async function writesPerSecond(cluster: DevCluster, bench: PartitionsBench): Promise<number> {
  const { busy, clients, signal } = bench
  bench.onProgress(`${clients} clients write to ${busy} of them`)
  const length = Math.ceil(clients / busy / clientsOfSession)
  const connections = await Promise.all(Array.from({ length }, () => connect(cluster, signal)))
  try {
    const opened = connections.map((each) => openStores(each, { ...bench, count: busy }))
    const stores = (await Promise.all(opened)).flat()
    const { operations, seconds } = await runClosedLoop({
      ...{ clients, signal, warmUpMs: 3_000, measuredMs: bench.seconds * 1_000 },
      request: async (client) => stores[client % stores.length]?.write(`k${client}`),
      onMeasured: () => undefined,
    })
    return operations / seconds
  } finally {
    await Promise.all(connections.map((each) => each.close()))
  }
}

export async function bytesBelow(directory: string): Promise<number> {
  const names = await readdir(directory, { recursive: true })
  let bytes = 0
  for (const name of names) {
    // A file that is being replaced may be gone.
    const found = await stat(join(directory, name)).catch(() => null)
    bytes += (found?.blocks ?? 0) * 512
  }
  return bytes
}
