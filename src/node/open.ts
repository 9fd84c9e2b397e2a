/** Starts a node: reads its disk, listens for peers, finds its cluster, builds the parts that serve, and listens for clients.
 *  Closes them in the order that keeps acknowledged writes safe. */
import { EventEmitter } from 'node:events'
import { setImmediate as nextTurn } from 'node:timers/promises'

import type { ReplicaId } from '../base/ids.js'
import { comparedSettings } from '../config/compared.js'
import type { ClusterFacts } from '../console/facts.js'
import { votersMax as defaultVotersMax } from '../control-plane/wanted-members.js'
import type { Partition } from '../replica/replica.js'
import { CallGuard } from '../security/call-guard.js'
import type { TcpPeerTransport } from '../transport/peer/peer-transport.js'
import { Authority } from './control/authority.js'
import { ControlFeeds } from './control/control-feeds.js'
import { Membership } from './control/membership.js'
import { AnchorExchange } from './members/anchor-exchange.js'
import { WriteTelemetry } from './observe/write-telemetry.js'
import { ForwardedRequests } from './serve/forwarded-requests.js'
import { Forwarder } from './serve/forwarder.js'
import type { PathPins } from '../os/pinned-paths.js'
import { openFoundation } from './foundation.js'
import type { Foundation } from './foundation.js'
import { sqlServicesOf } from './databases/sql-services.js'
import { TypedPartitions } from './machines/typed-partitions.js'
import { areOtherClusters } from './members/cluster-id.js'
import { otherCluster } from './members/former-cluster.js'
import { connectPeers } from './members/peer-network.js'
import type { PeerNetwork } from './members/peer-network.js'
import { assertServes, isPartOfLeaving } from './members/phase.js'
import type { NodeOptions } from './node-options.js'
import type { NodeStatus } from '../replica/status/node-status.js'
import type { ClientAccess } from '../replica/loop/leader-replacement.js'
import type { PartitionStatus } from '../replica/status/partition-status.js'
import { Administration } from './observe/administration.js'
import { watchCertificate } from './observe/certificate-watch.js'
import { CatchUp } from './observe/catch-up.js'
import { sleepingVoters } from './observe/sleeping-voters.js'
import { standingOf } from './observe/standing.js'
import { UnderuseWatch } from './observe/underuse-watch.js'
import { openCluster } from './open-cluster.js'
import type { ClusterParts } from './open-cluster.js'
import type { PartitionEvents } from './partitions/host-ports.js'
import { PartitionHost } from './partitions/partition-host.js'
import { PartitionOpener } from './partitions/partition-opener.js'
import { directoriesOf } from './common/volumes.js'
import { nodeClosed } from './common/node-closed.js'
import { isInternal } from './common/partition-settings.js'
import { PeerCalls } from './common/peer-calls.js'
import { ClientListeners } from './serve/client-listeners.js'
import { listenForPeers } from './serve/listen-for-peers.js'
import { nodeService } from './serve/node-service.js'
import { openSleep } from './sleep/open-sleep.js'
import type { Sleep } from './sleep/open-sleep.js'
import type { NodeRepairs } from './replicas/repairs.js'
import type { AdminOptions } from '../admin/listener.js'
import { keysOf, warnUnknown } from '../options/check.js'

const adminKeys = keysOf<AdminOptions>({
  listen: 0,
  routes: 0,
  authenticate: 0,
  localRole: 0,
  legacy: 0,
})
const auditRetryMs = 5_000

/** Opens a node's parts and its listeners. @throws as Node.open. */
export async function openParts(
  { admin, registry, ...options }: NodeOptions,
  pins: PathPins,
): Promise<NodeParts> {
  warnUnknown('admin in Node.open', admin, adminKeys)
  const base = await openFoundation(options, pins)
  try {
    return await openOn(base, { admin, registry })
  } catch (error) {
    base.claim.listener?.close()
    throw error
  }
}

async function openOn(
  base: Foundation,
  served: Parameters<NodeParts['listen']>[0],
): Promise<NodeParts> {
  const { config, members, credentials, onProblem } = base
  const calls = new PeerCalls(({ clusterId }) => {
    if (areOtherClusters(clusterId, members.clusterId))
      throw otherCluster(config, 'the calling node')
  })
  // Peers call only in later turns of the event loop, when `parts` exists.
  const transport = await listenForPeers(config, members, {
    onCall: (request, assertAwaited) => calls.answer(request, assertAwaited),
    onWanted: (name) => parts.host.sleepers.wake(name, 'peer'),
    onPull: (request) => parts.host.serveSnapshot(request),
    onForwarder: (socket, hello, caller) => parts.forwarded.welcomePeer(socket, hello, caller),
    introduce: () => parts.membership.contact.introduce(),
    onHello: (hello) => parts.membership.contact.greet(hello),
    onProblem: (error) => {
      if (!isPartOfLeaving(parts.membership.phase, error)) onProblem(error)
    },
    credentials,
  })
  const parts: NodeParts = new NodeParts(base, transport, calls)
  try {
    await parts.listen(served)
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
  readonly authority: Authority
  readonly membership: Membership
  readonly guard: CallGuard
  readonly forwarder: Forwarder
  readonly forwarded: ForwardedRequests
  readonly host: PartitionHost
  readonly cluster: ClusterParts
  readonly typed: TypedPartitions
  readonly opener: PartitionOpener
  readonly administration: Administration
  readonly sleep: Sleep | null
  readonly #anchors: AnchorExchange
  /** Ends later than the tasks: a halted node still asks its peers for `clustor why`, and a closing one sends its anchors. */
  readonly #peerCalls = new AbortController()
  #clients: ClientListeners | null = null
  /** Begins when the node closes or halts. */
  #stopped: Promise<unknown> = Promise.resolve()

  constructor(base: Foundation, transport: TcpPeerTransport, calls: PeerCalls) {
    const { config, members, keys, tasks, logger, onProblem } = base
    const { signal } = this.#peerCalls
    const network = connectPeers({ ...base, transport, calls, signal })
    const events: PartitionEvents = new EventEmitter()
    const authority = new Authority(members, () => this.administration.incidents)
    const ports = { ...base, ...network, transport, calls, events, authority }
    this.base = base
    this.transport = transport
    this.authority = authority

    const anchors = (this.#anchors = new AnchorExchange(ports))
    const membership = (this.membership = new Membership({ ...ports, anchors }))
    this.guard = CallGuard.of(config, onProblem, {
      knowsRules: () => members.knowsRules,
      assertServes: (call) => assertServes(config.nodeId, membership.phase, call),
    })

    this.forwarded = new ForwardedRequests(base, () => this.#clients?.forwarded ?? null)
    const forwarder = (this.forwarder = new Forwarder({
      ...{ ...base, transport, forwarded: this.forwarded },
      onStoreCall: (name) => this.host.handles.forget(name),
    }))
    const nameOf = (replica: ReplicaId): string | null => members.addressOf(replica)?.node ?? null
    const writes = new WriteTelemetry({
      holdersOf: (name) => this.host.get(name)?.queueWaits?.shares(),
      node: config.nodeId,
      slowMs: config.options.slowMs,
      logger,
      nameOf,
      recentEvents: base.recentEvents,
    })
    const host = (this.host = new PartitionHost({
      ...ports,
      ...{ forwarder, found: membership.found, halt: membership.halt },
      keys: keys.ringOf(members.rules.keyEpoch),
      mayUse: (gate) => authority.mayUse(gate),
      peersWithout: (gate) => membership.contact.peersWithout(gate),
      voterCountOf: (name) => this.cluster.reconciler.voterCountOf(name),
      observerOf: (name) => writes.observerOf(name),
      clientAccess: this.#clientAccess(nameOf),
      sqlServicesOf,
      statusOf: (replica) => this.#withSleep(replica.status()),
      // A proven read waits for `_control`, which is itself a partition of this host.
      readGateOf: (name) => this.cluster.reconciler.control?.proofs.gateOf(name),
    }))
    keys.start(tasks, (ring) => host.rotateKeys(ring))
    anchors.start(() => host.anchors())
    this.opener = new PartitionOpener(base, host, membership)

    const facts = (): Promise<ClusterFacts> => this.administration.watch.facts(0)
    const mounted = (): ReadonlySet<string> => this.typed.mounts.partitions
    const cluster = (this.cluster = openCluster({ ...ports, membership, host, facts, mounted }))
    this.typed = new TypedPartitions({ ...ports, ...cluster, host, forwarder })
    this.sleep = openSleep({
      ...ports,
      ...cluster,
      host,
      channel: (name, listener) => transport.datagrams.open(name, listener),
    })
    const catchUp = new CatchUp({ host, members, events, reconciler: cluster.reconciler })
    this.administration = this.#openAdministration(network, catchUp, writes)

    this.#connect(calls, events, writes)
  }

  #clientAccess(nameOf: (replica: ReplicaId) => string | null): ClientAccess {
    return {
      outageSinceMs: () => this.administration.probes.outageSinceMs,
      fitnessOf: (replica) => {
        const node = nameOf(replica) ?? ''
        const state = this.authority.state.nodes.find((each) => each.node === node)?.state
        return (state ?? 'active') === 'active'
          ? this.administration.probes.fitnessOf(node)
          : 'unfit'
      },
      isLinked: (from, to) =>
        this.administration.probes.linksOf(nameOf(from) ?? '').includes(nameOf(to) ?? ''),
    }
  }

  /** Gives the parts their peers' calls and their node's events. */
  #connect(calls: PeerCalls, events: PartitionEvents, writes: WriteTelemetry): void {
    const { membership, host, cluster } = this
    const { tasks, onProblem } = this.base
    for (const part of [membership.contact, this.#anchors, this.typed])
      calls.add(part.peerHandlers())
    calls.add({ facts: (request) => this.administration.watch.answer(request) })
    tasks.every('write its audit log', auditRetryMs, () => this.guard.recordLoss())
    events.on('opened', ({ name }) => this.typed.opened(name))
    events.on('closed', (name) => writes.forget(name))
    tasks.signal.addEventListener('abort', () => {
      this.#stopped = Promise.all([host.closeAll(), cluster.reconciler.close()])
      if (membership.halted !== null) this.#stopped.catch(onProblem)
    })
  }

  async listen({
    admin,
    registry,
  }: { [Name in 'admin' | 'registry']: NodeOptions[Name] }): Promise<void> {
    const { config, members, credentials, onProblem } = this.base
    const { administration, membership, repairs } = this
    const { operations: cluster } = this.cluster
    const node = {
      nodeId: config.nodeId,
      repairs,
      cluster,
      status: (): NodeStatus => this.status(),
    }
    const service = nodeService(node, config, this)
    if (credentials !== undefined)
      watchCertificate(credentials, config.nodeId, members, this.base.tasks, onProblem)
    this.#clients = await ClientListeners.open(this.base, service, credentials, onProblem)
    members.noteListening({ listen: this.transport.address, clientListen: this.#clientAddress })
    await administration.open(admin, registry, credentials)
    await membership.contact.firstStart
  }

  get repairs(): NodeRepairs {
    const { host, cluster } = this
    return {
      list: () => host.supervisor.repairs(),
      damagedFiles: () => cluster.copies.damagedFiles(),
      forget: () => cluster.copies.forget(),
      replace: (name) => host.replace(name),
    }
  }

  get feeds(): ControlFeeds {
    const { authority, host, base, cluster } = this
    return new ControlFeeds({
      control: cluster.reconciler.control,
      authority,
      members: base.members,
      host,
    })
  }

  partition(name: string): Partition | undefined {
    return (
      this.host.get(name) ??
      this.host.supervisor.pendingHandles().find((each) => each.name === name)
    )
  }

  status(): NodeStatus {
    const { config, members } = this.base
    const { sleepers, supervisor } = this.host
    const awake = this.host.ofUser().filter(({ name }) => !sleepers.seemsAsleep(name))
    const statuses = [...awake, ...supervisor.pendingHandles()].map((each) => each.status())
    const stopped = supervisor.lastStatuses().filter(({ partition }) => !isInternal(partition))
    return {
      cluster: config.cluster,
      node: config.nodeId,
      replica: members.self,
      listen: this.transport.address,
      clientListen: this.#clientAddress,
      adminListen: this.administration.listener?.addresses ?? [],
      peers: this.transport.status(),
      partitions: [...statuses, ...stopped].map((status) =>
        this.typed.applications.completeStatus(this.#withSleep(status)),
      ),
      ...(sleepers.isEnabled && { sleepingCount: supervisor.sleepingCount }),
    }
  }

  async close(): Promise<void> {
    const { keys, credentials, members, tasks } = this.base
    this.administration.stopping()
    const saved = this.typed.close()
    const abandoned = this.typed.transactions.abandon()
    if (abandoned !== null) await abandoned
    const forwarded = this.forwarder.close()
    if (saved !== null) await saved
    tasks.close()
    await Promise.all([forwarded, this.#stopped])
    // Tells the others how far the logs came.
    await this.#anchors.close()
    // Without a running replica, nothing above has waited for the last messages to leave.
    await nextTurn()
    this.#peerCalls.abort(nodeClosed())
    await keys.close()
    credentials?.close()
    await Promise.all([this.#clients?.close(), this.transport.close(), this.administration.close()])
    await this.guard.close()
    await members.idle()
  }

  #withSleep(status: PartitionStatus): PartitionStatus {
    const keptAwakeBy = this.sleep?.idle.keptAwakeBy(status) ?? null
    return keptAwakeBy === null ? status : { ...status, keptAwakeBy }
  }

  get #clientAddress(): string {
    return this.#clients?.address ?? this.base.config.clientListen
  }

  #comparedSettings(): ReturnType<typeof comparedSettings> {
    const { config, givenBackupTo, keys, credentials, votersMax } = this.base
    return comparedSettings(
      { ...config, backupTo: givenBackupTo },
      {
        hasKeys: keys.ringOf() !== undefined,
        hasCertificates: credentials !== undefined,
        votersMax: votersMax ?? defaultVotersMax,
      },
    )
  }

  #openAdministration(
    { call }: PeerNetwork,
    catchUp: CatchUp,
    writes: WriteTelemetry,
  ): Administration {
    const { config, members, keys, tasks, logger } = this.base
    const { reconciler, operations, overrides, comparisons, copies } = this.cluster
    const { supervisor } = this.host
    const underuse = new UnderuseWatch(config.nodeId, this.authority, this.typed.mounts.partitions)
    return new Administration({
      cluster: config.cluster,
      node: config.nodeId,
      dataDir: config.dataDir,
      keysFile: config.keysFile,
      directories: directoriesOf(config),
      disk: this.base.volumes.space,
      members,
      writes,
      recentEvents: this.base.recentEvents,
      probe: (address, paddingBytes) => this.forwarder.probe(address, paddingBytes),
      tasks,
      logger,
      settings: this.#comparedSettings(),
      resources: () => [
        ...this.host.resources(),
        ...(this.#clients?.resources(config.options) ?? []),
      ],
      peerStatus: () => this.transport.status(),
      wanted: () => this.authority.state,
      whyNotSettled: (partition) => reconciler.whyNotSettled(partition),
      call: (address, request) => call(address, request),
      channel: (name, listener) => this.transport.datagrams.open(name, listener),
      mayUse: (gate) => this.authority.mayUse(gate),
      standing: () => ({
        ...standingOf(this.membership, this.authority, reconciler, members),
        keptCopies: tasks.signal.aborted ? [] : copies.kept(),
        ...this.host.facts(),
        owedWork: this.sleep?.owed.facts() ?? [],
        failingTasks: tasks.failing(),
        catchingUp: catchUp.facts(),
        machineProblems: this.typed.problems(),
        applications: this.typed.applications.facts(),
        mountNotes: this.typed.mounts.notes(),
        timesAhead: this.typed.timesAhead(),
        keyProblem: keys.problem,
        overrides: overrides.inForce,
        divergences: comparisons.divergences(),
        isControlExpired: overrides.isInFallback,
      }),
      isApplicationActive: () => this.typed.applications.isActive,
      underuse: (statuses) => underuse.find(statuses),
      settle: () => catchUp.settle(),
      isInsecure: config.insecure && config.tls === null,
      options: config.options,
      status: () => this.status(),
      partition: (name) => this.partition(name),
      replica: (name) => this.host.get(name),
      wake: (name) => this.host.sleepers.reveal(name),
      leaderlessMs: (name) => supervisor.leaderlessMs(name),
      administration: () => operations,
      feeds: this.feeds,
      overrides,
      guard: this.guard,
      sleepingVoters: () => sleepingVoters(this.host, this.authority.state),
      opening: () => supervisor.opening(),
      repairs: () => this.repairs,
      findingOf: (name) => supervisor.pendingRepair(name)?.finding,
      syncTimes: () => this.host.syncTimes(),
    })
  }
}
