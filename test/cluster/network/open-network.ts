import { LinkNetwork } from './link-network.js'
import { NamespaceNetwork } from './namespace-network.js'
import type { Network, NetworkName } from './network.js'

/** Network namespaces where this machine allows them, else proxies; or the one that is asked for.
 *  @throws Error when namespaces are asked for and cannot be made, with the reason of the system. */
export async function openNetwork(nodeCount: number, name?: NetworkName): Promise<Network> {
  if (name === 'proxies') return LinkNetwork.open(nodeCount)
  try {
    return await NamespaceNetwork.open(nodeCount)
  } catch (error) {
    if (name === 'namespaces') throw error
    return LinkNetwork.open(nodeCount)
  }
}
