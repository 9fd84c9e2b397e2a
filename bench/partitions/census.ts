/** What the nodes of a benchmark say about their partitions and connections. */
import { setTimeout as pause } from 'node:timers/promises'
import type { DevCluster } from '../../src/cli/dev/dev-cluster.js'
import { Client } from '../../src/client.js'
import type { PlainNodeStatus } from '../../src/client.js'

const pollMs = 20
const sleepPollMs = 250

/** Replication messages that the running nodes have sent so far, and when they were asked. */
export async function countSent(cluster: DevCluster): Promise<{ count: number; atMs: number }> {
  await using nodes = await askEach(cluster)
  const atMs = performance.now()
  const peers = (await nodes.statuses()).flatMap((status) => status.peers)
  return { count: peers.reduce((sum, peer) => sum + peer.sentMessages, 0), atMs }
}

/** The created partitions that any running node shows as awake within a time. It polls, and may miss a very short wake. */
export async function countAwake(cluster: DevCluster, forMs: number): Promise<number> {
  await using nodes = await askEach(cluster)
  const awake = new Set<string>()
  const endMs = performance.now() + forMs
  do {
    for (const { partition, quiesced } of (await nodes.statuses()).flatMap((s) => s.partitions))
      if (!quiesced && partition !== 'default') awake.add(partition)
    await pause(pollMs)
  } while (performance.now() < endMs)
  return awake.size
}

/** Resolves when each node has so many sleeping partitions, and has opened the others. */
export async function untilAsleep(
  cluster: DevCluster,
  count: number,
  signal: AbortSignal,
): Promise<void> {
  const areAsleep = async (): Promise<boolean> => {
    await using nodes = await askEach(cluster)
    return (await nodes.statuses()).every(
      ({ sleepingCount, partitions }) =>
        sleepingCount === count && partitions.some(({ leader }) => leader !== null),
    )
  }
  while (!(await areAsleep().catch(() => false))) await pause(sleepPollMs, undefined, { signal })
}

async function askEach(
  cluster: DevCluster,
): Promise<AsyncDisposable & { statuses(): Promise<PlainNodeStatus[]> }> {
  const running = cluster.addresses.filter(({ name }) => cluster.pidOf(name) !== null)
  const clients = await Promise.all(
    running.map(({ clientListen }) => Client.connect({ endpoints: [clientListen] })),
  )
  return {
    statuses: () => Promise.all(clients.map((client) => client.status())),
    [Symbol.asyncDispose]: async () => {
      await Promise.all(clients.map((client) => client.close()))
    },
  }
}
