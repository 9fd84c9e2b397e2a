/** Builds the parts of a node in dependency order, and closes them in the order that keeps acknowledged writes safe. */
import { EventEmitter } from 'node:events'

import { emptyControlState } from '../control-plane/control-state.js'
import type { Partition } from '../replica/replica.js'
import { CallGuard } from '../security/call-guard.js'
import type { TcpPeerTransport } from '../transport/peer/peer-transport.js'
import { ControlFeeds } from './control/control-feeds.js'
import { Forwarder } from './forwarder.js'
import { openFoundation } from './foundation.js'
import type { Foundation } from './foundation.js'
import { TypedPartitions } from './machines/typed-partitions.js'
import { areOtherClusters } from './members/cluster-id.js'
import { otherCluster } from './members/former-cluster.js'
import { connectPeers } from './members/peer-network.js'
import type { PeerNetwork } from './members/peer-network.js'
import { assertServes, isPartOfLeaving } from './members/phase.js'
import type { NodeOptions } from './node-options.js'
import type { NodeStatus } from './node-status.js'
import { Administration } from './observe/administration.js'
import { CatchUp } from './observe/catch-up.js'
import { standingOf } from './observe/standing.js'
import { openCluster } from './open-cluster.js'
import type { ClusterParts } from './open-cluster.js'
import type { PartitionEvents } from './partitions/host-ports.js'
import { PartitionHost } from './partitions/partition-host.js'
import { PartitionOpener } from './partitions/partition-opener.js'
import { directoriesOf } from './partitions/volumes.js'
import { PeerCalls } from './peer-calls.js'
import { ClientListeners } from './serve/client-listeners.js'
import { listenForPeers } from './serve/listen-for-peers.js'
import { nodeService } from './serve/node-service.js'
import type { NodeRepairs } from './serve/operate-repairs.js'

/** Opens a node's parts and its listeners. @throws as Node.open. */
export async function openParts({ admin, registry, ...options }: NodeOptions): Promise<NodeParts> {
  // Keys change and peers call only in later turns of the event loop, when `parts` exists.
  const base = await openFoundation(options, (ring) => parts.host.rotateKeys(ring))
  const { config, members, credentials, leftBehind, onProblem } = base
  const calls = new PeerCalls(({ clusterId }) => {
    if (areOtherClusters(clusterId, members.clusterId))
      throw otherCluster(config, 'the calling node')
  })
  const transport = await listenForPeers(config, members, {
    onCall: (request) => calls.answer(request),
    onPull: (request) => parts.host.serveSnapshot(request),
    introduce: () => parts.cluster.membership.contact.introduce(),
    onHello: (hello) => parts.cluster.membership.contact.greet(hello),
    onProblem: (error) => {
      const wasReplaced = (name: string): boolean => parts.host.repairs.wasReplaced(name)
      if (!base.replacesStaleLogs()) leftBehind.note(error, members.self, wasReplaced)
      if (!isPartOfLeaving(parts.cluster.membership.phase, error)) onProblem(error)
    },
    credentials,
  })
  const parts: NodeParts = new NodeParts(base, transport, calls)
  try {
    await parts.listen({ admin, registry })
    return parts
  } catch (error) {
    await parts.close()
    throw error
  }
}

/** What a node is made of. */
export class NodeParts {
  readonly base: Foundation
  readonly transport: TcpPeerTransport
  readonly guard: CallGuard
  readonly forwarder: Forwarder
  readonly host: PartitionHost
  readonly cluster: ClusterParts
  readonly typed: TypedPartitions
  readonly opener: PartitionOpener
  readonly administration: Administration
  #clients: ClientListeners | null = null

  constructor(base: Foundation, transport: TcpPeerTransport, calls: PeerCalls) {
    const { config, members, onProblem } = base
    const network = connectPeers(config.cluster, { ...base, transport })
    const events: PartitionEvents = new EventEmitter()
    this.base = base
    this.transport = transport
    this.guard = CallGuard.of(config, onProblem, {
      knowsRules: () => members.knowsRules,
      assertServes: (call) => assertServes(config.nodeId, this.cluster.membership.phase, call),
    })
    const forwarder = new Forwarder({ ...base, ownAddress: () => this.#clientAddress })
    this.forwarder = forwarder
    this.host = this.#openHost(network, events)
    const common = { ...base, ...network, host: this.host, transport, forwarder, events, calls }
    const catchUp = new CatchUp({
      host: this.host,
      hasControl: () => members.hasControl,
      wanted: (status) => this.cluster.membership.control?.placement.expected(status) ?? null,
    })
    this.cluster = openCluster({
      ...common,
      facts: () => this.administration.watch.facts(0),
      onStarted: () => catchUp.started(),
    })
    this.typed = new TypedPartitions({ ...common, ...this.cluster })
    this.opener = new PartitionOpener(config, this.host, this.cluster.membership, onProblem)
    this.administration = this.#openAdministration(network, catchUp)
    calls.add({ ...this.typed.peerHandlers(), facts: () => this.administration.watch.answer() })
    events.on('opened', (replica) => {
      this.typed.opened(replica.name)
      catchUp.opened(replica)
    })
    events.on('closed', (name) => {
      this.administration.writes.forget(name)
      catchUp.forget(name)
    })
  }

  async listen({
    admin,
    registry,
  }: { [Name in 'admin' | 'registry']: NodeOptions[Name] }): Promise<void> {
    const { config, members, credentials, onProblem } = this.base
    const { host: partitions, administration, guard, repairs } = this
    const { membership, operations: cluster } = this.cluster
    const node = {
      nodeId: config.nodeId,
      repairs,
      cluster,
      status: (): NodeStatus => this.status(),
    }
    const service = nodeService(node, config, { partitions, administration, membership, guard })
    this.#clients = await ClientListeners.open(config, service, credentials, onProblem)
    members.noteListening({ listen: this.transport.address, clientListen: this.#clientAddress })
    await administration.open(admin, registry, credentials)
    await membership.contact.firstStart
  }

  get repairs(): NodeRepairs {
    const { host, cluster } = this
    return {
      list: () => host.repairs.list(),
      damagedFiles: () => cluster.copies.damagedFiles(),
      forget: () => cluster.copies.forget(),
      replace: (name) => host.replace(name),
    }
  }

  get feeds(): ControlFeeds {
    const { control } = this.cluster.membership
    return new ControlFeeds({ control, members: this.base.members, host: this.host })
  }

  partition(name: string): Partition | undefined {
    return this.host.get(name) ?? this.opener.pending().find((each) => each.name === name)
  }

  status(): NodeStatus {
    const { config, members } = this.base
    return {
      cluster: config.cluster,
      node: config.nodeId,
      replica: members.self,
      listen: this.transport.address,
      clientListen: this.#clientAddress,
      adminListen: this.administration.listener?.addresses ?? [],
      peers: this.transport.status(),
      partitions: [...this.host.ofUser(), ...this.opener.pending()].map((each) => each.status()),
    }
  }

  async close(): Promise<void> {
    const { keys, credentials, members } = this.base
    this.typed.close()
    const closed = Promise.all([this.forwarder.close(), this.host.closeAll()])
    await this.cluster.membership.close()
    await closed
    // Tells the others how far the logs came.
    await this.cluster.anchors.close()
    await keys.close()
    credentials?.close()
    await Promise.all([this.#clients?.close(), this.transport.close(), this.administration.close()])
    await this.guard.close()
    await members.idle()
  }

  get #clientAddress(): string {
    return this.#clients?.address ?? this.base.config.clientListen
  }

  /** Without a control plane there is nobody who could say that all know a gate. */
  #mayUse(gate: string): boolean {
    return this.cluster.membership.control?.gates.includes(gate) ?? true
  }

  /** The host exists first; it consults its guards only when it opens or runs a partition. */
  #openHost({ isConnected }: PeerNetwork, events: PartitionEvents): PartitionHost {
    const { base, transport, forwarder } = this
    const { keys, members, anchorTable } = base
    return new PartitionHost({
      ...base,
      ...{ transport, forwarder, events, isConnected },
      keys: keys.start(members.rules.keyEpoch),
      hasControl: () => members.hasControl,
      isAnchored: (name, created) => anchorTable.get(members.self, name)?.created === created,
      found: () => this.cluster.membership.found,
      halt: (reason) => this.cluster.membership.halt(reason),
      mayUse: (gate) => this.#mayUse(gate),
      peersWithout: (gate) => this.cluster.membership.contact.peersWithout(gate),
      readGateOf: (name) => this.cluster.membership.control?.proofs.gateOf(name),
      isAbsentEverywhere: (name, signal) => this.cluster.census.isAbsentEverywhere(name, signal),
      assertNewest: (log) => this.cluster.staleLogs.assertNewest(log),
      release: (log, options) => this.cluster.staleLogs.release(log, options),
      observerOf: (name) => this.administration.writes.observerOf(name),
    })
  }

  #openAdministration({ call }: PeerNetwork, catchUp: CatchUp): Administration {
    const { config, members, keys, logger } = this.base
    const { membership, operations, overrides, comparisons, copies, signal } = this.cluster
    return new Administration({
      cluster: config.cluster,
      node: config.nodeId,
      dataDir: config.dataDir,
      keysFile: config.keysFile,
      directories: directoriesOf(config),
      members,
      wanted: () => membership.control?.state ?? emptyControlState,
      whyNotSettled: (partition) => membership.whyNotSettled(partition),
      call: (address, request) => call(address, request),
      channel: (name, listener) => this.transport.datagrams.open(name, listener),
      mayUse: (gate) => this.#mayUse(gate),
      standing: () => ({
        ...standingOf(membership, members),
        keptCopies: signal.aborted ? [] : copies.kept(),
        catchingUp: catchUp.facts(),
        keyProblem: keys.problem,
        overrides: overrides.inForce,
        divergences: comparisons.divergences(),
        isControlExpired: overrides.isInFallback,
      }),
      settle: () => catchUp.settle(),
      isInsecure: config.insecure && config.tls === null,
      options: config.options,
      logger,
      status: () => this.status(),
      partition: (name) => this.partition(name),
      administration: () => operations,
      feeds: this.feeds,
      overrides,
      guard: this.guard,
      opening: () => this.opener.opening(),
      repairs: () => this.repairs,
      syncTimes: () => this.host.syncTimes(),
    })
  }
}
