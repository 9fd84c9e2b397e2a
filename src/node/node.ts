import { setTimeout as delay } from 'node:timers/promises'

import type { MachineFactory, StateMachine } from '../apply/state-machine.js'
import { ClustorError } from '../base/errors.js'
import type { NodeConfig } from '../config/node-config.js'
import type { ClusterAdministration } from '../control-plane/administration.js'
import { emptyControlState } from '../control-plane/control-state.js'
import { adoptionGate, ownGates } from '../control-plane/gates.js'
import { readName, readPartitionName } from '../config/settings.js'
import type { KeyValueClient } from '../key-value/client.js'
import type { AnyDefinition } from '../machine/handle.js'
import type { Replicated } from '../machine/leader-job.js'
import type { Partition } from '../replica/replica.js'
import { CallGuard } from '../security/call-guard.js'
import { Credentials } from '../security/credentials.js'
import { openArchive } from '../snapshot/backup/archive.js'
import type { Archive } from '../snapshot/backup/archive.js'
import type { ControlMap } from '../transport/wire/control-codec.js'
import type { ChannelListener, NodeChannel } from '../transport/peer/datagrams.js'
import type { PullHandler } from '../transport/peer/pull.js'
import type { TcpPeerTransport } from '../transport/peer/peer-transport.js'
import type { KeyRing } from '../wal/key-ring.js'
import type { AdminListener } from '../admin/listener.js'
import type { ConsolePages } from '../admin/pages.js'
import type { Explanations } from '../telemetry/explanations.js'
import type { HealthChecks } from '../telemetry/health.js'
import { problemTeller } from '../telemetry/logger.js'
import type { Logger } from '../telemetry/logger.js'
import type { MetricsRegistry } from '../telemetry/registry.js'
import type { RunningWork } from '../telemetry/running-work.js'
import { Administration } from './observe/administration.js'
import { ClientListeners } from './serve/client-listeners.js'
import { AnchorTable } from './members/anchors.js'
import { ClusterMembers } from './members/cluster-members.js'
import { assertServes, isPartOfLeaving } from './members/phase.js'
import { prepareDataDirectory } from './data-directory.js'
import { ControlFeeds } from './control/control-feeds.js'
import { Forwarder } from './forwarder.js'
import type { Machines } from './control/keeper.js'
import type { NodeOptions, ThreadNodeOptions } from './node-options.js'
import { ThreadNode } from './thread/thread-node.js'
import { handOver } from './partitions/hand-over.js'
import { NodeKeys } from './keys/node-keys.js'
import { listenForPeers } from './serve/listen-for-peers.js'
import { TypedPartitions } from './machines/typed-partitions.js'
import type { ReplicateOptions } from './machines/typed-partitions.js'
import { Membership } from './membership.js'
import type { Retain } from './option-groups.js'
import type { NodeRepairs } from './serve/operate-repairs.js'
import { nodeService } from './serve/node-service.js'
import type { NodeStatus } from './node-status.js'
import { LeftBehind } from './recovery/set-aside.js'
import { PartitionHost } from './partitions/partition-host.js'
import { PartitionOpener } from './partitions/partition-opener.js'
import { directoriesOf } from './partitions/volumes.js'
import { assertProtected } from './serve/protection.js'
import { assertControlOptions, readConfig } from './read-config.js'

/** What a node is made of, opened before it. */
interface NodeParts {
  readonly members: ClusterMembers
  readonly anchors: AnchorTable
  readonly transport: TcpPeerTransport
  readonly credentials: Credentials | undefined
  readonly machines: Machines | undefined
  readonly logger: Logger | undefined
  readonly leftBehind: LeftBehind
  readonly votersMax: number | undefined
  readonly replacesStaleLogs: () => boolean
  readonly archive: Archive | null
}

/** A process of the cluster: it listens for its peers and for clients, and holds partitions. */
export class Node {
  readonly #config: NodeConfig
  readonly #keys: NodeKeys
  readonly #onProblem: (error: ClustorError) => void
  readonly #members: ClusterMembers
  readonly #membership: Membership
  readonly #leftBehind: LeftBehind
  readonly #partitions: PartitionHost
  readonly #opener: PartitionOpener
  readonly #transport: TcpPeerTransport
  readonly #administration: Administration
  readonly #credentials: Credentials | undefined
  readonly #guard: CallGuard
  readonly #forwarder: Forwarder
  readonly #typed: TypedPartitions
  #clients: ClientListeners | null = null
  #closing: Promise<void> | null = null

  /** Opens a node: checks every option, proves that the directory is writable, listens.
   *  @throws ERR_INVALID_ARGUMENT naming the option; ERR_NOT_WRITABLE; ERR_IO when an address cannot be had.
   *  @param options with `thread` the node runs in a thread of its own, whatever the event loop here does. */
  static open(options: ThreadNodeOptions): Promise<ThreadNode>
  static open(options: NodeOptions): Promise<Node>
  static open(options: NodeOptions | ThreadNodeOptions): Promise<Node | ThreadNode> {
    return 'thread' in options ? ThreadNode.open(options) : Node.#open(options)
  }

  static async #open(options: NodeOptions): Promise<Node> {
    const { admin, logger, registry, machines, gates = [], keys: given, ...others } = options
    const { onProblem: tell, adopt = false, rejoinWhenStale = false, votersMax, ...rest } = others
    const onProblem = problemTeller(tell, logger)
    const config = readConfig(rest)
    const install = (ring: KeyRing): Promise<void> => node.#partitions.rotateKeys(ring)
    const keys = new NodeKeys({ config, given, install })
    assertControlOptions(options, config)
    assertProtected(config)
    for (const directory of directoriesOf(config)) await prepareDataDirectory(directory)
    const archive = config.backupTo === null ? null : await openArchive(config.backupTo)
    const knownGates =
      machines === undefined ? [] : [...ownGates, ...(adopt ? [adoptionGate] : []), ...gates]
    const members = await ClusterMembers.open(config, knownGates)
    const anchors = new AnchorTable(config.dataDir)
    const leftBehind = new LeftBehind()
    const replacesStaleLogs = (): boolean => members.hasControl && !rejoinWhenStale
    const onCall = (request: ControlMap): Promise<ControlMap> => node.#answer(request)
    const onPull: PullHandler = (request) => node.#partitions.serveSnapshot(request)
    const { tls, cluster } = config
    const credentials =
      rest.credentials?.retain() ??
      (tls ? await Credentials.open(tls, cluster, onProblem) : undefined)
    credentials?.obey(members.rules)
    const transport = await listenForPeers(config, members, {
      onCall,
      onPull,
      introduce: () => node.#membership.contact.introduce(),
      onHello: (hello) => node.#membership.contact.greet(hello),
      onProblem: (error) => {
        const wasReplaced = (name: string): boolean => node.#partitions.repairs.wasReplaced(name)
        if (!replacesStaleLogs()) leftBehind.note(error, members.self, wasReplaced)
        if (!isPartOfLeaving(node.#membership.phase, error)) onProblem(error)
      },
      credentials,
    })
    const parts = { members, transport, credentials, machines, logger, leftBehind, archive }
    const node = new Node(
      config,
      keys,
      { ...parts, anchors, votersMax, replacesStaleLogs },
      onProblem,
    )
    try {
      const parts = {
        partitions: node.#partitions,
        administration: node.#administration,
        membership: node.#membership,
      }
      const service = nodeService(node, config, { ...parts, guard: node.#guard })
      node.#clients = await ClientListeners.open(config, service, credentials, onProblem)
      const { listen, clientListen } = node.status()
      members.noteListening({ listen, clientListen })
      await node.#administration.open(admin, registry, credentials)
      await node.#membership.contact.firstStart
      return node
    } catch (error) {
      await node.close()
      throw error
    }
  }

  private constructor(
    config: NodeConfig,
    keys: NodeKeys,
    parts: NodeParts,
    onProblem: (error: ClustorError) => void,
  ) {
    const { members, transport, credentials, logger, leftBehind } = parts
    this.#config = config
    this.#keys = keys
    this.#transport = transport
    this.#credentials = credentials
    this.#onProblem = onProblem
    this.#members = members
    this.#guard = CallGuard.of(config, onProblem, {
      knowsRules: () => members.knowsRules,
      assertServes: (call) => assertServes(config.nodeId, this.#membership.phase, call),
    })
    this.#leftBehind = leftBehind
    const ownAddress = (): string => this.#clients?.address ?? config.clientListen
    this.#forwarder = new Forwarder({ config, members, credentials, ownAddress })
    this.#partitions = this.#host(parts)
    const common = { ...parts, config, host: this.#partitions, onProblem }
    this.#membership = new Membership({
      ...common,
      keys,
      facts: () => this.#administration.watch.facts(),
    })
    this.#typed = new TypedPartitions({
      ...common,
      membership: this.#membership,
      forwarder: this.#forwarder,
    })
    this.#opener = new PartitionOpener(config, this.#partitions, this.#membership, onProblem)
    this.#administration = this.#administer(logger)
  }

  #host({ members, transport, archive, anchors, replacesStaleLogs }: NodeParts): PartitionHost {
    return new PartitionHost({
      config: this.#config,
      keys: this.#keys.start(members.rules.keyEpoch),
      members,
      transport,
      archive,
      forwarder: this.#forwarder,
      found: () => this.#membership.found,
      // Without a control plane there is nobody who could say that all know it.
      mayUse: (gate) => this.#membership.control?.gates.includes(gate) ?? true,
      peersWithout: (gate) => this.#membership.contact.peersWithout(gate),
      opened: (partition) => {
        this.#membership.opened(partition)
        this.#typed.opened(partition.name)
      },
      assertNewest: (log) => {
        this.#membership.assertNewest(log)
      },
      isAnchored: (name, created) => anchors.get(members.self, name)?.created === created,
      isAbsentEverywhere: (name, signal) =>
        this.#membership.census.isAbsentEverywhere(name, signal),
      hasControl: () => members.hasControl,
      replacesStaleLogs,
      isConnected: (replica) => this.#membership.isConnected(replica),
      halt: (reason) => this.#membership.halt(reason),
      membershipRestored: (configuration) => {
        this.#membership.restored(configuration)
      },
      membershipApplied: (change) => {
        this.#membership.applied(change)
      },
      readGateOf: (name) => this.#membership.control?.proofs.gateOf(name),
      observerOf: (name) => this.#administration.writes.observerOf(name),
      closed: (name) => this.#administration.writes.forget(name),
      release: (log, options) => this.#membership.release(log, options),
      onProblem: this.#onProblem,
    })
  }

  #administer(logger: Logger | undefined): Administration {
    const config = this.#config
    const members = this.#members
    return new Administration({
      cluster: config.cluster,
      node: config.nodeId,
      dataDir: config.dataDir,
      directories: directoriesOf(config),
      members,
      wanted: () => this.#membership.control?.state ?? emptyControlState,
      whyNotSettled: (partition) => this.#membership.whyNotSettled(partition),
      call: (address, request) => this.#membership.call(address, request),
      channel: (name, listener) => this.#transport.datagrams.open(name, listener),
      mayUse: (gate) => this.#membership.control?.gates.includes(gate) ?? true,
      standing: () => ({ ...this.#membership.standing(), keyProblem: this.#keys.problem }),
      isInsecure: config.insecure && config.tls === null,
      options: config.options,
      logger,
      status: () => this.status(),
      partition: (name) => this.partition(name),
      administration: () => this.cluster,
      feeds: this.control,
      guard: this.#guard,
      opening: () => this.#opener.opening(),
      repairs: () => this.repairs,
      syncTimes: () => this.#partitions.syncTimes(),
    })
  }

  get nodeId(): string {
    return this.#config.nodeId
  }

  /** What `/readyz` asks; a product adds its own checks. */
  get health(): HealthChecks {
    return this.#administration.health
  }

  /** What `/v1/why` and `clustor why` ask; a product adds its own explanations. */
  get why(): Explanations {
    return this.#administration.why
  }

  /** What `/v1/operations` and the console show as running; a product adds its own work. */
  get operations(): RunningWork {
    return this.#administration.operations
  }

  /** The pages of the console that are not its own; a product adds its own. */
  get pages(): ConsolePages {
    return this.#administration.pages
  }

  /** The admin listener; null without option `admin`. */
  get admin(): AdminListener | null {
    return this.#administration.listener
  }

  /** The certificates, with the cluster's roles and revocations, for a program's own connections; undefined without TLS. */
  get credentials(): Credentials | undefined {
    return this.#credentials
  }

  /** The audit log, for the `Gate` of a program's own listener. */
  get guard(): CallGuard {
    return this.#guard
  }

  /** Where the metrics are; null without options `registry` and `admin`. */
  get registry(): MetricsRegistry | null {
    return this.#administration.registry
  }

  /** Opens a partition: recovers its log from `dataDir/name`, and takes part in it. The state machine starts with
   *  what it keeps in its directory, else empty, and is brought up by replaying the log. On the first start of a cluster without
   *  `machines` it waits at most a second for the other founders; the partition is then inert until the cluster is founded.
   *  @throws ERR_INVALID_ARGUMENT when it is open already; ERR_LOCKED, ERR_IDENTITY_MISMATCH, ERR_NOT_WRITABLE,
   *  ERR_LOG_CORRUPT, ERR_FORMAT_NEWER, ERR_DISK_FULL, ERR_IO from the log; ERR_CLOSED. */
  async openPartition<Machine extends StateMachine>(
    name: string,
    options: { readonly stateMachine: MachineFactory<Machine>; readonly retain?: Retain },
  ): Promise<Partition<Machine>> {
    readPartitionName(name, 'openPartition')
    return this.#opener.open(name, options)
  }

  /** Creates a partition that runs a definition of `defineMachine`, or opens it. Resolves when it accepts commands. Every node may
   *  call it, also at the same time.
   *  @throws ERR_INVALID_ARGUMENT unless the definition is in `machines`; ERR_MACHINE_MISMATCH when the partition runs another;
   *  ERR_TIMEOUT and ERR_ABORTED by the options; ERR_CLOSED; as `ready`. */
  replicate<Definition extends AnyDefinition>(
    name: string,
    definition: Definition,
    options: ReplicateOptions = {},
  ): Promise<Replicated<Definition>> {
    return this.#typed.replicate(name, definition, options)
  }

  /** Closes a partition: what waits fails with ERR_CLOSED, its files stay, and it can be opened again. Nothing happens when it is
   *  not open. */
  closePartition(name: string): Promise<void> {
    return this.#opener.close(name)
  }

  /** Resolves when a partition is open here: one that `_control` wants is opened by itself.
   *  @throws ERR_CLOSED when the node closes. */
  whenOpen<Machine extends StateMachine>(name: string): Promise<Partition<Machine>> {
    return this.#partitions.whenOpen(name)
  }

  /** Resolves with the reason when the node must join its cluster again: close it, put its data aside (`setAside`), and open it again.
   *  With `machines` that is so only if a forced recovery has lost the record of its joining; a lost or stale log is replaced on its own. */
  whenLeftBehind(): Promise<ClustorError> {
    return this.#leftBehind.seen
  }

  /** What of this node's data was damaged and comes back from the others, or was put aside for it (docs/explanation/replica-loss.md). */
  get repairs(): NodeRepairs {
    const { repairs } = this.#partitions
    return {
      list: () => repairs.list(),
      damagedFiles: () => this.#membership.copies.damagedFiles(),
      forget: () => this.#membership.copies.forget(),
      replace: (name) => this.#partitions.replace(name),
    }
  }

  /** What people and programs ask of the cluster: nodes, members, leaderships, partitions. */
  get cluster(): ClusterAdministration {
    return this.#membership.operations
  }

  /** The feeds of `_control`, and what a program keeps there: warm-ups, barriers, cutovers. Needs `machines`. */
  get control(): ControlFeeds {
    const { control } = this.#membership
    return new ControlFeeds({ control, members: this.#members, host: this.#partitions })
  }

  /** Stops dialling a replica that was removed from every partition, and refuses its return, until this node closes. For programs that
   *  change members themselves; with `machines`, `cluster.removeNode` does it. */
  retirePeer(replica: number): void {
    this.#members.retire(replica)
  }

  /** Whether the cluster has `_control`. With the option `adopt` it becomes true when the upgrade is finalized. */
  get hasControl(): boolean {
    return this.#members.hasControl
  }

  /** Whether every node of the cluster knows a gate, its own or one of option `gates`, and `clustor upgrade finalize` was said since. */
  usesGate(gate: string): boolean {
    return this.#membership.control?.state.gates.includes(gate) ?? false
  }

  /** Resolves when the node has found its cluster and, with `machines`, has opened every partition that it is to hold.
   *  @throws what a partition could not be opened with; ERR_CLOSED when the node closes. */
  ready(): Promise<void> {
    return this.#membership.ready()
  }

  /** Takes other keys for all partitions, those opened later included: the next write of each begins a segment under the
   *  active epochs, or under the one that the cluster has activated. The ring must hold every epoch that a segment still needs.
   *  @throws (rejects) as DurableLog.rotateKeys; partitions before the one that refused have the new keys. */
  rotateKeys(ring: KeyRing): Promise<void> {
    return this.#keys.replace(ring)
  }

  /** Looks at once for new certificates in their files, which happens every ten seconds anyway.
   *  @returns whether there were any. */
  readCertificates(): boolean {
    return this.#credentials?.refresh() ?? false
  }

  /** Opens a channel for small messages that may be lost, such as gossip, to the channels of that name on the other nodes. It needs
   *  no leader. @throws ERR_INVALID_ARGUMENT when the name is not valid, or open already. */
  channel(name: string, listener: ChannelListener): NodeChannel {
    readName('channel', name, 'channel')
    return this.#transport.datagrams.open(name, listener)
  }

  /** Adds a name to `tls.nodes` until this node closes: whoever has a certificate for it may speak for any node. */
  trustNode(name: string): void {
    this.#credentials?.addNode(name)
  }

  /** The key-value store of a partition, as `Client.keyValue`. It works on any node, whichever leads or holds the partition. */
  keyValue(partition: string): KeyValueClient {
    return this.#forwarder.client.keyValue(partition)
  }

  /** An open partition, or undefined. */
  partition(name: string): Partition | undefined {
    return this.#partitions.get(name) ?? this.#opener.pending().find((each) => each.name === name)
  }

  status(): NodeStatus {
    return {
      cluster: this.#config.cluster,
      node: this.#config.nodeId,
      replica: this.#members.self,
      listen: this.#transport.address,
      clientListen: this.#clients?.address ?? this.#config.clientListen,
      adminListen: this.admin?.addresses ?? [],
      peers: this.#transport.status(),
      partitions: [...this.#partitions.ofUser(), ...this.#opener.pending()].map((each) =>
        each.status(),
      ),
    }
  }

  /** Prepares the node for its end: `/readyz` says no, and after drainDelayMs other nodes get what it leads. Resolves when they
   *  have it, or after shutdownTimeoutMs. Follow it with `close`. */
  async drain(): Promise<void> {
    const { drainDelayMs, shutdownTimeoutMs } = this.#config.options
    this.#administration.stopping()
    if (drainDelayMs > 0) await delay(drainDelayMs)
    await handOver(this.#partitions.all(), shutdownTimeoutMs)
  }

  /** Ends everything: what waits fails with ERR_CLOSED, logs are closed, connections end. Nothing of this node keeps the
   *  process alive afterwards. Calling it again waits for the same end. */
  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  async #close(): Promise<void> {
    this.#typed.close()
    const closed = Promise.all([this.#forwarder.close(), this.#partitions.closeAll()])
    await this.#membership.close()
    await closed
    await this.#membership.farewell()
    await this.#keys.close()
    this.#credentials?.close()
    await Promise.all([
      this.#clients?.close(),
      this.#transport.close(),
      this.#administration.close(),
    ])
    await this.#guard.close()
    await this.#members.idle()
  }

  /** Answers another node. */
  #answer(request: ControlMap): Promise<ControlMap> {
    const answer = this.#membership.answer(request) ?? this.#typed.answer(request)
    if (answer !== null) return answer
    if (request['call'] === 'facts') return this.#administration.watch.answer()
    return Promise.reject(unknownCall(request))
  }
}

const unknownCall = ({ call }: ControlMap): ClustorError =>
  new ClustorError('ERR_PROTOCOL', `unknown peer call ${JSON.stringify(call)}`)
