import { Client } from '../client.js'
import type { ClientOptions, NodeRow } from '../client.js'
import { defaultEndpoints } from './flags.js'

const askMs = 1_000

/** The default addresses only guess at three nodes. A command that asks every node takes the cluster's own list instead, when it gets one. */
export async function withoutGuesses(options: ClientOptions): Promise<readonly string[]> {
  if (options.endpoints !== defaultEndpoints) return options.endpoints
  const listed = (await nodesAt(options)).map(({ clientListen }) => clientListen)
  return listed.length === 0 || listed.includes('') ? defaultEndpoints : listed
}

/** The members of the cluster; none when no node tells them within a second. */
export async function nodesAt(options: ClientOptions): Promise<readonly NodeRow[]> {
  try {
    await using client = await Client.connect({ ...options, requestTimeoutMs: askMs })
    return (await client.operate(null, { operation: 'nodes' })) as readonly NodeRow[]
  } catch {
    // The command's own request meets the same refusal, and reports it.
    return []
  }
}
