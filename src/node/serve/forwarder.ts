import { clientOfNode } from '../../client/client.js'
import type { Client } from '../../client/client.js'
import { ClustorError } from '../../base/errors.js'
import type { NodeConfig } from '../../config/node-config.js'
import type { Credentials } from '../../security/credentials.js'
import { formatSocketFile } from '../../transport/sockets.js'
import type { ClusterMembers } from '../members/cluster-members.js'
import { localSocketOf } from './directory-claim.js'
import { probeAddress } from '../../client/probe-address.js'

/** What the forwarder needs from its node. */
export interface ForwarderPorts {
  readonly config: NodeConfig
  /** Aborted when the node closes. */
  readonly signal: AbortSignal
  readonly members: ClusterMembers
  readonly credentials: Credentials | undefined
  /** Where this node listens for clients. */
  readonly ownAddress: () => string
  /** See ClientContext. */
  readonly onStoreCall: (partition: string) => void
}

/** Carries a node's own requests to the leader of a partition, wherever that is. It speaks the client protocol with the node's
 *  certificate, so retries, sessions and flow control are those of a remote client, and nodes of every release serve it. */
export class Forwarder {
  readonly #ports: ForwarderPorts
  #client: Client | null = null
  #isClosed = false

  constructor(ports: ForwarderPorts) {
    this.#ports = ports
  }

  /** Connects when it is first used, and follows the members of the cluster. @throws ERR_CLOSED */
  get client(): Client {
    if (this.#isClosed) throw new ClustorError('ERR_CLOSED', 'the node was closed')
    const { config, credentials } = this.#ports
    this.#client ??= clientOfNode({
      endpoints: () => this.#endpoints(),
      cluster: config.cluster,
      options: config.options,
      onStoreCall: this.#ports.onStoreCall,
      secure: credentials && (() => credentials.dialOptions()),
    })
    return this.#client
  }

  /** @returns why a client address does not accept this node; null if it does. */
  probe(address: string): Promise<ClustorError | null> {
    const { config, credentials, signal } = this.#ports
    const settings = {
      cluster: config.cluster,
      connectTimeoutMs: config.options.connectTimeoutMs,
      secure: credentials && (() => credentials.dialOptions()),
    }
    return probeAddress(address, settings, signal)
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await this.#client?.close()
  }

  #endpoints(): readonly string[] {
    const { members, ownAddress } = this.#ports
    const others = members.peers.flatMap(
      ({ replica }) => members.addressOf(replica)?.clientAddress ?? [],
    )
    const own = ownAddress() || formatSocketFile(localSocketOf(this.#ports.config.dataDir))
    return [own, ...others.filter((address) => address !== '')]
  }
}
