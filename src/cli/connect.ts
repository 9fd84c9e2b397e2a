import { addAbortListener } from 'node:events'

import { Client, ClustorError } from '../client.js'
import { didYouMean } from '../base/near-miss.js'
import { viewCluster } from './cluster-view.js'
import type { CommandContext } from './context.js'
import type { ClientFlags } from './flags.js'
import { defaultEndpoints } from './flags.js'

/** Connects to the cluster that the flags name.
 *  @throws ERR_UNAVAILABLE when no endpoint answers in time; ERR_CLUSTER_MISMATCH when it is not the cluster of `--cluster`. */
export async function connect(flags: ClientFlags, context: CommandContext): Promise<Client> {
  const client = await connectToAny(flags, context)
  try {
    await assertPartition(client, flags, context)
    return client
  } catch (error) {
    await client.close()
    throw error
  }
}

/** A partition that no node holds is told at once: a client would look for it until its deadline.
 *  @throws ERR_PARTITION_UNKNOWN naming those that there are. */
async function assertPartition(
  client: Client,
  { endpoints, identity, partition, timeout }: ClientFlags,
  { signal }: CommandContext,
): Promise<void> {
  const names = partitionsOf(await client.status({ signal, timeoutMs: timeout }))
  // A node that has just started may hold none yet.
  if (names.length === 0 || names.includes(partition)) return
  const nodes = await viewCluster(endpoints, partition, signal, identity)
  if (nodes.some((node) => node.reachable)) return
  // Not every node holds every partition. Who may not ask for all of them hears of those that were seen.
  const rows = await client.cluster.partitions().catch(() => [])
  const all = [...new Set([...names, ...rows.map((row) => row.partition)])]
  if (all.includes(partition)) return
  const message = `there is no partition ${partition}; the cluster has ${all.join(', ')}${didYouMean(partition, all)}`
  throw new ClustorError('ERR_PARTITION_UNKNOWN', message, { fields: { partition } })
}

/** Awaits a call of `client.cluster`, which takes no signal. Ctrl-C closes the client instead. */
export async function unlessInterrupted<Value>(
  call: Promise<Value>,
  client: Client,
  { signal }: CommandContext,
): Promise<Value> {
  using _ = addAbortListener(signal, () => void client.close().catch(() => undefined))
  return await call.finally(() => signal.throwIfAborted())
}

export function partitionsOf(status: unknown): readonly string[] {
  const { partitions } = status as { readonly partitions?: readonly { partition: string }[] }
  return (partitions ?? []).map(({ partition }) => partition)
}

/** The same for a command that is about the cluster, whichever partitions it has. */
export async function connectToAny(flags: ClientFlags, context: CommandContext): Promise<Client> {
  // The node at hand, if there is one: it writes down who changes something, and names the leader.
  const local = flags.endpoints.filter((endpoint) => endpoint.startsWith('unix:'))
  try {
    return await Client.connect({
      endpoints: local.length > 0 ? local : flags.endpoints,
      cluster: flags.cluster,
      identity: flags.identity,
      requestTimeoutMs: flags.timeout,
      signal: context.signal,
    })
  } catch (error) {
    const unavailable = error instanceof ClustorError && error.code === 'ERR_UNAVAILABLE'
    if (!unavailable || flags.endpoints !== defaultEndpoints) throw error
    const message = `${error.message}; start a cluster with clustor dev, or name one with --endpoints`
    throw new ClustorError('ERR_UNAVAILABLE', message, { cause: error, fields: error.fields })
  }
}
