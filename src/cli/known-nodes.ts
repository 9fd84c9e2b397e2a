import { ClustorError } from '../client.js'
import type { Client, NodeRow } from '../client.js'

/** The nodes that a node knows. One outside a cluster refuses to list any, but its own status must stay reachable. */
export async function knownNodes(
  client: Client,
  options?: Parameters<Client['operate']>[2],
): Promise<readonly NodeRow[]> {
  try {
    return (await client.operate(null, { operation: 'nodes' }, options)) as readonly NodeRow[]
  } catch (error) {
    if (error instanceof ClustorError && error.code === 'ERR_UNAVAILABLE') return []
    throw error
  }
}
