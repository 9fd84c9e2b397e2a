import { clientOfNode, connectAhead } from '../../client/client.js'
import type { Client } from '../../client/client.js'
import { backoffMs } from '../../base/backoff.js'
import { ClustorError } from '../../base/errors.js'
import type { ReplicaId } from '../../base/ids.js'
import type { NodeConfig } from '../../config/node-config.js'
import type { Credentials } from '../../security/credentials.js'
import type { TcpPeerTransport } from '../../transport/peer/peer-transport.js'
import type { TaskGroup } from '../common/task-group.js'
import type { ClusterMembers } from '../members/cluster-members.js'
import { probeAddress } from '../../client/probe-address.js'
import type { ForwardedRequests } from './forwarded-requests.js'

/** What the forwarder needs from its node. */
export interface ForwarderPorts {
  readonly config: NodeConfig
  /** Aborted when the node closes. */
  readonly signal: AbortSignal
  readonly tasks: Pick<TaskGroup, 'every'>
  readonly members: ClusterMembers
  readonly credentials: Credentials | undefined
  readonly transport: Pick<TcpPeerTransport, 'callAddressOf' | 'status'>
  readonly forwarded: Pick<ForwardedRequests, 'connectToSelf'>
  /** See ClientContext. */
  readonly onStoreCall: (partition: string) => void
}

/** The attempts to connect ahead since the node last connected to a peer. */
interface Attempts {
  readonly connects: number
  count: number
  nextMs: number
}

/** A peer at its limit of connections closes an idle one for each attempt, so they become rare. */
const connectDelays = { msMin: 1_000, msMax: 60_000 }

/** Carries a node's own requests to the leader of a partition, wherever that is. It speaks the client protocol with the node's
 *  certificate, so retries, sessions and flow control are those of a remote client, and nodes of every release serve it.
 *
 *  It reaches its own node in memory, and a peer at the peer port. Only a peer that is older, or that this node could not dial, is
 *  called at its client port. */
export class Forwarder {
  readonly #ports: ForwarderPorts
  #attempts = new Map<ReplicaId, Attempts>()
  #client: Client | null = null
  #isClosed = false

  constructor(ports: ForwarderPorts) {
    this.#ports = ports
    ports.tasks.every('connect to its peers', connectDelays.msMin, () => this.#connectAhead())
  }

  /** Connects when it is first used, and follows the members of the cluster. @throws ERR_CLOSED */
  get client(): Client {
    if (this.#isClosed) throw new ClustorError('ERR_CLOSED', 'the node was closed')
    const { config, credentials, forwarded } = this.#ports
    this.#client ??= clientOfNode({
      endpoints: () => this.#endpoints(),
      cluster: config.cluster,
      options: config.options,
      onStoreCall: this.#ports.onStoreCall,
      secure: credentials && (() => credentials.dialOptions()),
      ofNode: {
        connectInMemory: (address) => (address === this.#self ? forwarded.connectToSelf() : null),
        endpointNamedBy: (error) => this.#endpointNamedBy(error),
      },
    })
    return this.#client
  }

  /** @returns why a client address does not accept this node; null if it does. */
  probe(address: string, paddingBytes: number): Promise<ClustorError | null> {
    const { config, credentials, signal } = this.#ports
    const settings = {
      cluster: config.cluster,
      connectTimeoutMs: config.options.connectTimeoutMs,
      secure: credentials && (() => credentials.dialOptions()),
    }
    return probeAddress(address, { ...settings, paddingBytes }, signal)
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await this.#client?.close()
  }

  /** A node that runs out of descriptors gives up its leaderships, and could then not connect to its successors. */
  #connectAhead(): void {
    if (this.#client === null || this.#isClosed) return
    const [{ transport }, earlier, nowMs] = [this.#ports, this.#attempts, performance.now()]
    this.#attempts = new Map()
    for (const { replica, connects } of transport.status()) {
      const known = earlier.get(replica)
      const attempts = known?.connects === connects ? known : { connects, count: 0, nextMs: 0 }
      this.#attempts.set(replica, attempts)
      const address = transport.callAddressOf(replica)
      if (address === null || nowMs < attempts.nextMs) continue
      attempts.nextMs = nowMs + backoffMs(connectDelays, attempts.count++)
      connectAhead(this.#client, address)
    }
  }

  /** The endpoint that stands for this node. It is no address, because other machines may use each of this node's. */
  get #self(): string {
    return `${this.#ports.config.nodeId} (this node)`
  }

  #endpoints(): readonly string[] {
    const others = this.#ports.members.peers.map(({ replica }) => this.#endpointOf(replica))
    return [this.#self, ...others.filter((endpoint) => endpoint !== null)]
  }

  #endpointOf(replica: ReplicaId): string | null {
    const { transport, members } = this.#ports
    const address = transport.callAddressOf(replica) ?? members.addressOf(replica)?.clientAddress
    return address === undefined || address === '' ? null : address
  }

  #endpointNamedBy({ fields: { leader, leaderHint } }: ClustorError): string | null {
    const { members, config } = this.#ports
    if (leader === config.nodeId) return this.#self
    const named = members.peers.find(({ node, replica }) =>
      typeof leader === 'string'
        ? node === leader
        : members.addressOf(replica)?.clientAddress === leaderHint,
    )
    if (named !== undefined) return this.#endpointOf(named.replica)
    return leaderHint === members.addressOf(members.self)?.clientAddress ? this.#self : null
  }
}
