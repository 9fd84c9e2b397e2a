import path from 'node:path'

import { AdminListener } from '../../admin/listener.js'
import type { AdminOptions } from '../../admin/listener.js'
import { ConsolePages } from '../../admin/pages.js'
import type { AdminSubject } from '../../admin/subject.js'
import { auditFileIn } from '../../security/audit-log.js'
import type { CallGuard } from '../../security/call-guard.js'
import type { Credentials } from '../../security/credentials.js'
import type { ReplicaId } from '../../base/ids.js'
import type { Options } from '../../config/options.js'
import type { TimeCount } from '../../native/log-stats.js'
import type { ClusterAdministration } from '../../control-plane/administration.js'
import type { FeedViews } from '../../control-plane/feeds.js'
import { readablePaths } from '../../os/pinned-paths.js'
import type { Partition, Replica } from '../../replica/replica.js'
import type { Samples } from '../../telemetry/metrics.js'
import { applicationSamples } from '../../telemetry/application-reasons.js'
import { Explanations } from '../../telemetry/explanations.js'
import type { Reason } from '../../telemetry/explanations.js'
import type { Facts, StandingFacts, UnderuseFacts } from '../../telemetry/facts.js'
import { HealthChecks } from '../../telemetry/health.js'
import { packageVersion } from '../../telemetry/package-version.js'
import { checkNames } from '../../telemetry/reason-row.js'
import { explain } from '../../telemetry/reasons.js'
import { RunningWork } from '../../telemetry/running-work.js'
import type { Incident } from '../../telemetry/incidents.js'
import { SelfWatch, watchedSamples } from '../../telemetry/self-watch.js'
import type { SelfWatchPorts } from '../../telemetry/self-watch.js'
import { createRegistry, registerMetrics } from '../../telemetry/registry.js'
import type { MetricsRegistry } from '../../telemetry/registry.js'
import { controlPartition } from '../control/control-plane.js'
import type { ClusterMembers } from '../members/cluster-members.js'
import { certificateFactsOf } from './certificate-facts.js'
import { ClusterWatch } from './cluster-watch.js'
import type { ClusterWatchPorts } from './cluster-watch.js'
import { diagnose } from './diagnostics.js'
import type { DiskSpace } from '../common/disk-space.js'
import { EventLoopLag } from './event-loop-lag.js'
import { threadPoolTickMs, ThreadPoolWatch } from './thread-pool-watch.js'
import { factsOf } from './facts.js'
import type { PartitionVoters } from './facts.js'
import type { Finding } from '../replicas/findings.js'
import type { NodeRepairs } from '../replicas/repairs.js'
import { replicaOperations } from '../partitions/client-service.js'
import { callsOf, holdersOf, machineDetails, machineSamples } from './machine-facts.js'
import { BusiestPartitions, nodeSamples } from './node-metrics.js'
import { findUnsafeMounts } from './mounts.js'
import { partitionMoves } from './partition-moves.js'
import { PeerChecks } from './peer-checks.js'
import { partitionWork } from './partition-work.js'
import { plainPeers, plainStatus } from '../../replica/status/node-status.js'
import type { NodeStatus } from '../../replica/status/node-status.js'
import { checkHealth } from './readiness.js'
import { RecentSyncs } from './recent-syncs.js'
import { ReplacedReplicas } from './replaced-replicas.js'
import type { WriteTelemetry } from './write-telemetry.js'
import { ClientProbes } from './client-probes.js'
import type { ClientProbePorts } from './client-probes.js'
import { LinkWatch, linkTickMs } from './link-watch.js'
import { ReplicaLags } from './replica-lags.js'

/** What the node shows of itself. */
export interface NodeView
  extends
    Pick<ClusterWatchPorts, 'cluster' | 'call' | 'channel' | 'mayUse' | 'wanted'>,
    Pick<SelfWatchPorts, 'tasks' | 'logger' | 'settings' | 'resources' | 'recentEvents'> {
  readonly node: string
  readonly underuse: (statuses: NodeStatus['partitions']) => UnderuseFacts | null
  readonly dataDir: string
  readonly keysFile: string | null
  /** The data directory, and those on other volumes. */
  readonly directories: readonly string[]
  readonly disk: DiskSpace
  readonly members: Pick<ClusterMembers, 'peers' | 'knownGates' | 'addressOf' | 'isAlone'>
  /** Whether it listens beyond this machine without certificates. */
  readonly isInsecure: boolean
  readonly options: Options
  readonly writes: WriteTelemetry
  readonly probe: ClientProbePorts['probe']
  status(): NodeStatus
  peerStatus(): NodeStatus['peers']
  standing(): StandingFacts
  readonly isApplicationActive: AdminSubject['isApplicationActive']
  readonly wake: AdminSubject['wake']
  /** See CatchUp.settle. */
  settle(): Promise<void>
  partition(name: string): Partition | undefined
  /** The running replica of a partition. */
  replica(name: string): Replica | undefined
  /** See Supervisor.leaderlessMs. */
  leaderlessMs(name: string): number
  /** Why the members of a partition that this node leads are not as wanted yet; null when they are. */
  whyNotSettled(partition: string): string | null
  administration(): ClusterAdministration
  readonly feeds: FeedViews
  readonly overrides: AdminSubject['overrides']
  /** Who may change what. */
  readonly guard: CallGuard
  /** Partitions whose logs are being recovered. */
  opening(): readonly string[]
  /** Of the cluster's partitions that may be asleep, and so have no status. */
  sleepingVoters(): readonly PartitionVoters[]
  /** Partitions whose data come back from the others. */
  repairs(): NodeRepairs
  /** What was found in a replica that is waiting for its new copy, or being refilled. */
  findingOf(partition: string): Finding | null | undefined
  /** How long the syncs of each open log took. */
  syncTimes(): Iterable<readonly TimeCount[]>
}

/** By these an acknowledged write can be lost. */
const riskyOptions = ['answerBeforeSync', 'unsafeFileSystem'] as const

/** For how long slow and refused writes are reported after the last one. */
const slowWritesMs = 10_000
const probeMs = 1_000

/** How people, probes and programs see and steer a node. */
export class Administration {
  readonly health = new HealthChecks()
  readonly why = new Explanations()
  readonly operations = new RunningWork()
  readonly pages = new ConsolePages()
  readonly watch: ClusterWatch
  readonly probes: ClientProbes
  readonly #view: NodeView
  readonly #self: SelfWatch
  readonly #busiest: BusiestPartitions
  readonly #eventLoop = new EventLoopLag()
  readonly #threadPool = new ThreadPoolWatch()
  readonly #lags = new ReplicaLags()
  readonly #links: LinkWatch
  readonly #disk: DiskSpace
  readonly #syncs = new RecentSyncs(() => this.#view.syncTimes())
  readonly #unsafeMounts: Facts['unsafeMounts']
  #credentials: Credentials | undefined
  #isStopping = false
  #present: Facts | null = null
  #presentStatus: NodeStatus | null = null
  #registry: MetricsRegistry | null = null
  #unregister: () => void = () => undefined
  #listener: AdminListener | null = null

  constructor(view: NodeView) {
    this.#view = view
    const { node, options } = view
    const nameOf = (replica: ReplicaId): string | null =>
      view.members.addressOf(replica)?.node ?? null
    this.#disk = view.disk
    this.#unsafeMounts = findUnsafeMounts(view.directories)
    this.#busiest = new BusiestPartitions(options.metricsPartitionsMax)
    this.#self = this.#openSelfWatch()
    this.probes = new ClientProbes({
      node,
      probe: view.probe,
      targets: () => clientAddresses(view),
      peers: () => (view.mayUse('release-0-8') ? view.members.peers.map((peer) => peer.node) : []),
      channel: (name, listener) => view.channel(name, listener),
    })
    this.#links = new LinkWatch(view)
    this.watch = new ClusterWatch({
      incidents: () => this.incidents,
      cluster: view.cluster,
      node,
      disk: this.#disk,
      knownGates: view.members.knownGates,
      partitions: () => this.#status().partitions,
      recentOf: (partition) => this.#view.writes.recentOf(partition),
      detailsOf: (partition) => machineDetails(view.replica(partition)),
      reasons: () => this.why.reasons(),
      work: () => this.operations.list(),
      wanted: () => view.wanted(),
      peers: () => view.members.peers,
      call: (address, request) => view.call(address, request),
      channel: (name, listener) => view.channel(name, listener),
      mayUse: (gate) => view.mayUse(gate),
    })
    for (const check of checkNames) {
      this.health.add(check, async () => {
        if (check === 'partitions') await view.settle()
        return checkHealth(check, this.#facts())
      })
    }
    this.#addReasons()
    this.operations.add('clustor', () => {
      const { partitions } = this.#status()
      return [
        ...partitions.flatMap((each) => partitionWork(node, each, nameOf)),
        ...partitionMoves(partitions, view.wanted(), (name) => view.whyNotSettled(name)),
      ]
    })
  }

  get listener(): AdminListener | null {
    return this.#listener
  }

  get registry(): MetricsRegistry | null {
    return this.#registry
  }

  /** Opens what was asked for: metrics in a registry, and the listener.
   *  @throws as AdminListener.open. */
  async open(
    admin: AdminOptions | undefined,
    registry: MetricsRegistry | undefined,
    credentials: Credentials | undefined,
  ): Promise<void> {
    this.#credentials = credentials
    this.#syncs.start()
    await this.#self.start()
    this.#view.tasks.every('probe its peers', probeMs, () => this.probes.probeDue())
    this.#view.tasks.every('time its links', linkTickMs, () => this.#links.tick())
    this.#view.tasks.every('time its thread pool', threadPoolTickMs, () => this.#threadPool.tick())
    if (admin === undefined && registry === undefined) return
    this.#eventLoop.start()
    this.#registry = registry ?? (await createRegistry())
    this.#unregister = registerMetrics(this.#registry, () => this.#samples())
    if (admin !== undefined) {
      this.#listener = await AdminListener.open(admin, this.#subject(this.#registry), credentials)
    }
  }

  async close(): Promise<void> {
    this.#unregister()
    this.#eventLoop.close()
    this.#syncs.close()
    await Promise.all([this.#listener?.close(), this.#self.close()])
  }

  /** The engine's reasons, without asking the other nodes. */
  reasons(): readonly Reason[] {
    return explain(this.#facts())
  }

  /** What helps somebody who looks at the node from outside. */
  diagnostics(): Promise<Readonly<Record<string, unknown>>> {
    return diagnose({
      options: this.#view.options,
      registry: this.#registry,
      status: () => this.#view.status(),
      reasons: () => this.why.reasons(),
      health: () => this.health.report(),
    })
  }

  /** From here on the node tells everybody to send traffic elsewhere. */
  stopping(): void {
    if (!this.#isStopping) this.#self.stopping()
    this.#isStopping = true
  }

  get incidents(): readonly Incident[] {
    return this.#self.record.incidents
  }

  #openSelfWatch(): SelfWatch {
    const view = this.#view
    return new SelfWatch({
      ...view,
      peers: () => view.members.peers.map(({ node }) => node),
      peersRequiringTls: () =>
        view
          .peerStatus()
          .filter(
            ({ state, lastError }) =>
              state !== 'connected' && lastError?.fields['check'] === 'missing',
          )
          .map(({ node }) => node),
      resources: () => {
        const { count: used = 0, error } = view.guard.loss ?? {}
        const { inodes } = this.#disk
        const refusal = error === undefined ? {} : { refusal: error }
        return [
          ...view.resources(),
          ...(inodes === null ? [] : [{ resource: 'inodes', ...inodes }]),
          ...this.why.measureResources(),
          { resource: 'audit-log', used, limit: null, ...refusal },
        ]
      },
      failuresOf: (partition) => view.writes.failuresOf(partition),
      reasons: () => this.why.reasons(),
    })
  }

  /** Whoever asks why also gets what takes a look at the disk or a question to the other nodes. */
  #addReasons(): void {
    const view = this.#view
    const peers = new PeerChecks(view)
    const replicas = new ReplacedReplicas(view.dataDir, () => view.repairs().list())
    this.why.add('clustor', async () => {
      // The facts include the inodes.
      const disk = await this.#disk.recent()
      const [facts, replaced] = await Promise.all([
        peers.complete(this.#facts()),
        replicas.recent(),
      ])
      return explain({ ...facts, disk, replaced })
    })
  }

  /** The checks of a report run in one turn, and look at the same facts. */
  #facts(): Facts {
    const status = this.#status()
    this.#present ??= this.#look(status)
    return this.#present
  }

  /** Many partitions take a while to say how they are: in one turn they are asked once. */
  #status(): NodeStatus {
    if (this.#presentStatus === null) {
      this.#presentStatus = this.#view.status()
      setImmediate(() => {
        this.#presentStatus = null
        this.#present = null
      })
    }
    return this.#presentStatus
  }

  #look(status: NodeStatus): Facts {
    const { node, isInsecure, dataDir, keysFile } = this.#view
    const control = this.#view.partition(controlPartition)?.status()
    const repairing = this.#view
      .repairs()
      .list()
      .filter(({ state }) => state !== 'done')
    this.#lags.note(status.partitions, performance.now())
    const standing = this.#view.standing()
    // A replica that could not be reopened has a newer error than its last status.
    const partitions = status.partitions.filter(({ partition }) => this.#view.partition(partition))
    // The others refuse a node that has left, and nothing is wrong with them.
    const peers = status.peers.filter(
      ({ lastError }) => standing.state !== 'leaving' || lastError?.code !== 'ERR_REPLICA_MISMATCH',
    )
    return {
      node,
      site: {
        dataDir: readablePaths(path.resolve(dataDir)),
        keysFile: keysFile === null ? null : readablePaths(path.resolve(keysFile)),
        commands: this.why.commands,
      },
      isInsecure,
      isStopping: this.#isStopping,
      opening: this.#view
        .opening()
        .filter((name) => !repairing.some((each) => each.partition === name)),
      repairing,
      ...factsOf(
        { ...status, peers, partitions },
        (name) => this.#view.whyNotSettled(name),
        control,
        this.#lags,
        () => this.#view.sleepingVoters(),
      ),
      calls: this.#replicasOf(status.partitions).flatMap(callsOf),
      holders: this.#replicasOf(status.partitions).flatMap(holdersOf),
      syncMs: this.#syncs.medianMs,
      ...standing,
      underuse: this.#view.underuse(status.partitions),
      readGate: this.#view.options.readGate,
      unsafeMounts: this.#unsafeMounts,
      slowWrites: this.#view.writes.slowWrites(slowWritesMs),
      refusedWrites: this.#view.writes.refusedWrites(slowWritesMs),
      controlAgeMs: this.#controlAgeMs(),
      riskyOptions: riskyOptions.filter((name) => this.#view.options[name]),
      unreachableClients: this.probes.facts(),
      lossyLinks: [...this.probes.lossyLinks(), ...this.#links.facts()],
      threadPoolBlockedMs: this.#threadPool.blockedMs,
      disk: this.#disk.space,
      ...this.#self.facts(status.partitions, this.#disk.space),
      certificateMs: this.#certificateMs(),
      ...(this.#credentials && {
        certificate: certificateFactsOf(this.#credentials, node, this.#view.members),
      }),
    }
  }

  #replicasOf(statuses: NodeStatus['partitions']): Replica[] {
    return statuses.flatMap(({ partition }) => this.#view.replica(partition) ?? [])
  }

  /** Every node holds a copy of the control plane, which is as old as its last word from the leader. */
  #controlAgeMs(): number {
    return this.#view.leaderlessMs(controlPartition)
  }

  #certificateMs(): number | null {
    return this.#credentials === undefined ? null : this.#credentials.expiresAtMs - Date.now()
  }

  async #samples(): Promise<Samples> {
    const disk = await this.#disk.recent()
    const [status, facts] = [this.#status(), this.#facts()]
    const { proofs, isControlExpired = false } = facts
    const shown = this.#busiest.of(status.partitions)
    const health = await this.health.report()
    const gauges = nodeSamples({
      status,
      diskFreeBytes: disk?.freeBytes ?? null,
      isReady: health.status !== 'unhealthy',
      eventLoopLagMs: this.#eventLoop.lagMs,
      controlAgeMs: this.#controlAgeMs(),
      certificateMs: this.#certificateMs(),
      isInStrictFallback: isControlExpired || proofs.some(({ state }) => state === 'LocalOnly'),
      syncTimes: this.#view.syncTimes(),
      failureCounts: facts.replicaFailureCounts ?? {},
      shown,
    })
    return {
      ...gauges,
      ...machineSamples(this.#replicasOf(shown)),
      ...watchedSamples(facts, shown),
      ...applicationSamples(facts),
      ...this.#view.writes.samples(),
    }
  }

  #subject(registry: MetricsRegistry): AdminSubject {
    const { health, why, pages } = this
    return {
      node: this.#view.node,
      health,
      why,
      pages,
      registry,
      requestsMax: this.#view.options.adminRequestsMax,
      isApplicationActive: this.#view.isApplicationActive,
      metricsRole: this.#view.options.metricsPlain ? 'none' : 'observer',
      status: () => {
        const { partitions, peers, ...status } = this.#view.status()
        return {
          ...status,
          version: packageVersion,
          uptimeSeconds: Math.round(process.uptime()),
          partitionCount: partitions.length,
          leadingCount: partitions.filter(({ role }) => role === 'leader').length,
          peers: plainPeers(peers),
        }
      },
      partitions: () => this.#view.status().partitions.map(plainStatus),
      wake: this.#view.wake,
      proofOf: (name) => this.#view.standing().proofs.find(({ partition }) => partition === name),
      routingEpochOf: (partition) =>
        this.#view.wanted().partitions.find(({ name }) => name === partition)?.routingEpoch ?? 0,
      controlAgeMs: () => this.#controlAgeMs(),
      cluster: async () => ({ ...(await this.watch.facts()), pages: pages.links }),
      past: () => this.watch.past,
      incidents: (withinMs) => this.watch.incidents(withinMs),
      administration: this.#view.administration(),
      feeds: this.#view.feeds,
      signed: (document) => this.#credentials?.signed(document) ?? { ...document, signature: '' },
      guard: this.#view.guard,
      overrides: this.#view.overrides,
      auditFile: auditFileIn(this.#view.dataDir),
      diagnostics: () => this.diagnostics(),
      resumeSnapshots: (partition) => this.#view.partition(partition)?.snapshots.pause(null),
      work: async (kind, name) => {
        const partition = this.#view.partition(name)
        return partition && (await replicaOperations[kind]?.(partition))
      },
      repairs: () => this.#view.repairs(),
    }
  }
}

const clientAddresses = (view: NodeView): ReturnType<ClientProbePorts['targets']> =>
  view.peerStatus().flatMap(({ node, replica, state }) => {
    const address = view.members.addressOf(replica)?.clientAddress ?? ''
    return state === 'connected' && address !== '' ? { node, address } : []
  })
