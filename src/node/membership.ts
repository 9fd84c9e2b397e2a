import { setTimeout as pause } from 'node:timers/promises'

import type { ClustorError } from '../base/errors.js'
import { asIndex } from '../base/ids.js'
import type { LogIndex, ReplicaId } from '../base/ids.js'
import type { NodeConfig } from '../config/node-config.js'
import type { ClusterFacts } from '../console/facts.js'
import { feedsOf, judgeBarrier } from '../control-plane/apply-feeds.js'
import { readList, readWords } from '../control-plane/known-member.js'
import type { MembershipChange, MembershipConfiguration } from '../raft/membership.js'
import type { Credentials } from '../security/credentials.js'
import { asClustorError, readInteger } from '../transport/control-codec.js'
import type { ControlMap } from '../transport/control-codec.js'
import { callPeer } from '../transport/peer-call.js'
import type { TcpPeerTransport } from '../transport/peer-transport.js'
import { systemTimers } from '../transport/timers.js'
import { Admission } from './members/admission.js'
import { AnchorExchange } from './members/anchor-exchange.js'
import type { FoundLog } from './members/anchor-exchange.js'
import type { AnchorTable } from './members/anchors.js'
import type { ClusterMembers } from './members/cluster-members.js'
import { ClusterSearch } from './members/cluster-search.js'
import type { Phase } from './members/phase.js'
import { ClusterOperations } from './control/cluster-operations.js'
import { ControlPlane, decideHere } from './control/control-plane.js'
import type { ControlPlanePorts } from './control/control-plane.js'
import type { Machines } from './control/keeper.js'
import { LeaderCalls } from './control/leader-calls.js'
import { leaderHandlers } from './control/leader-handlers.js'
import type { ReleaseOptions } from './recovery/log-repairs.js'
import type { MembershipSource, StewardSource } from './members/membership-source.js'
import { PlacementViews } from './control/placement-views.js'
import { MembershipSteward } from './members/membership-steward.js'
import type { LeftBehind } from './recovery/set-aside.js'
import type { PartitionHost } from './partitions/partition-host.js'
import type { Partition, Replica } from '../replica/replica.js'
import { Upgrades } from './control/upgrades.js'
import type { StandingFacts } from '../telemetry/facts.js'
import type { Logger } from '../telemetry/logger.js'
import { ClusterKeys } from './keys/cluster-keys.js'
import type { NodeKeys } from './keys/node-keys.js'

/** What the membership of a node needs from it. */
export interface MembershipPorts {
  readonly config: NodeConfig
  readonly members: ClusterMembers
  readonly transport: TcpPeerTransport
  readonly credentials: Credentials | undefined
  readonly keys: NodeKeys
  readonly anchors: AnchorTable
  readonly host: PartitionHost
  /** Absent: a cluster without a control plane. */
  readonly machines: Machines | undefined
  /** Hears that the data of this node count no more, and that the others go on without it. */
  readonly leftBehind: Pick<LeftBehind, 'note'>
  /** What every node says of itself. */
  readonly facts: () => Promise<ClusterFacts>
  readonly logger: Logger | undefined
  readonly onProblem: (error: ClustorError) => void
}

const callTimeoutMs = 1_000
const askAgainMs = 250

/** A node's place among the others: which cluster it belongs to, who else does, and the way to them (docs/guide/members.md). */
export class Membership {
  /** Resolves when the node has found its cluster. */
  readonly found: Promise<void>
  /** Asks another node. */
  readonly call: (address: string, request: ControlMap) => Promise<ControlMap>
  /** Null without `machines`. */
  readonly control: ControlPlane | null
  /** What people ask of the cluster. */
  readonly operations: ClusterOperations
  readonly #members: ClusterMembers
  readonly #leaderCalls: LeaderCalls
  readonly #transport: TcpPeerTransport
  readonly #source: MembershipSource
  readonly #search: ClusterSearch
  readonly #steward: MembershipSteward
  readonly #anchors: AnchorExchange
  readonly #keys: ClusterKeys
  readonly #views: PlacementViews
  readonly #leftBehind: MembershipPorts['leftBehind']
  readonly #onProblem: MembershipPorts['onProblem']
  readonly #started: Promise<void>
  readonly #ending = new AbortController()
  #startWaitsFor: string | null = 'it is waiting for the other nodes of its cluster'

  constructor(ports: MembershipPorts) {
    const { config, members, transport, credentials, host, machines, facts, onProblem } = ports
    this.#members = members
    this.#transport = transport
    members.onChange(() => {
      this.#meet()
    })
    const partitions = (): Replica[] => host.all()
    const common = {
      members,
      partitions,
      signal: this.#ending.signal,
      isConnected: (replica: ReplicaId): boolean => this.isConnected(replica),
      call: peerCaller(ports),
      logger: ports.logger,
      onProblem,
    }
    this.call = common.call
    const leaderCalls = new LeaderCalls({
      ...common,
      partition: (name) => host.get(name),
      holdersOf: (name) => this.#addressesOf(name),
      handlers: { ...leaderHandlers(() => wishes.idle()), decide: decideHere },
    })
    this.#leaderCalls = leaderCalls
    const obey: ControlPlanePorts['obey'] = (rules) => {
      credentials?.obey(rules)
      ports.keys.follow(rules.keyEpoch)
      members.keepRules(rules).catch(onProblem)
    }
    this.control =
      machines === undefined
        ? null
        : new ControlPlane({ ...common, config, host, machines, leaderCalls, obey })
    const { control } = this
    this.#views = new PlacementViews({
      ...common,
      dataDir: config.dataDir,
      host,
      whyNotSettled: (partition) => this.whyNotSettled(partition),
    })
    const views = this.#views
    const upgrades = new Upgrades({ ...common, control, leaderCalls, host, facts })
    this.#keys = new ClusterKeys({ ...common, keys: ports.keys })
    const parts = { leaderCalls, host, views, upgrades, keys: this.#keys }
    this.operations = new ClusterOperations({ ...common, control, ...parts })
    const source = this.control ?? new Admission(common)
    this.#source = source
    const wishes: StewardSource = source instanceof ControlPlane ? source.placement : source
    const hasControl = this.control !== null
    const enter: MembershipSource['enter'] = (cluster, found) => source.enter(cluster, found)
    this.#search = new ClusterSearch({ ...common, config, hasControl, enter })
    this.#steward = new MembershipSteward({ ...common, source: wishes, timers: systemTimers })
    this.#leftBehind = ports.leftBehind
    this.#onProblem = onProblem
    this.#anchors = new AnchorExchange(
      { ...common, config, anchors: () => host.anchors() },
      ports.anchors,
    )
    // Nothing may be voted before it is known whether the logs here are the newest ones of this node.
    this.found = this.#search.run().then(() => this.#anchors.ask())
    this.#started = this.found.then(() => this.control?.start())
    this.#followStart()
  }

  /** How this node stands in its cluster. */
  standing(): Omit<StandingFacts, 'keyProblem'> {
    const { control } = this
    const { self, knownGates, version } = this.#members
    return {
      startWaitsFor: this.#startWaitsFor,
      state: control?.state.nodes.find(({ replica }) => replica === self)?.state ?? 'active',
      closedGates:
        version === 0 ? [] : knownGates.filter((gate) => control?.gates.includes(gate) === false),
      barriers: barriersOf(control),
      proofs: control?.proofs.facts() ?? [],
    }
  }

  /** See Node.ready. */
  async ready(): Promise<void> {
    await this.#started
    await this.control?.ready()
  }

  /** See ClusterMembers.clusterId. */
  get clusterId(): string | null {
    return this.#members.clusterId
  }

  get phase(): Phase {
    const { belonging, knowsRules, self } = this.#members
    if (belonging === null) return 'outside'
    const nodes = this.control?.state.nodes ?? []
    if (this.control?.isLeaving === true) {
      // The nodes that stay close their connections to one that has left.
      const staying = nodes.filter(({ state }) => state !== 'leaving')
      return staying.some(({ replica }) => this.isConnected(replica)) ? 'leaving' : 'left'
    }
    const isReplaying = nodes.length > 0 && !nodes.some(({ replica }) => replica === self)
    return knowsRules && !isReplaying ? 'member' : 'joining'
  }

  /** See MembershipSteward.whyNot. */
  whyNotSettled(partition: string): string | null {
    return this.#steward.whyNot(partition)
  }

  /** Answers another node; null for a call that is not about members. */
  answer(request: ControlMap): Promise<ControlMap> | null {
    switch (request['call']) {
      case 'invite':
        this.#search.invite(readList(request['addresses']).map(String))
        return Promise.resolve({ ...this.#search.whereabouts() })
      case 'whereabouts':
        return Promise.resolve({ ...this.#search.whereabouts() })
      case 'admit-gates':
        return this.#members.admitGates(readWords(request, 'gates')).then(() => ({}))
      default:
        return (
          this.#anchors.answer(request) ??
          this.#keys.answer(request) ??
          this.#views.answer(request) ??
          this.#source.answer(request) ??
          this.#leaderCalls.answer(request)
        )
    }
  }

  /** @throws ERR_LOG_ROLLED_BACK; its owner hears of it, too, when the others can do without this node. */
  assertNewest(log: FoundLog): void {
    try {
      this.#anchors.assertNewest(log)
    } catch (error) {
      this.#onProblem(error as ClustorError)
      this.#untilDispensable(log.partition).then(
        () => {
          this.#leftBehind.note(error as ClustorError, this.#members.self)
        },
        () => undefined,
      )
      throw error
    }
  }

  /** This replica has lost its log: the leader of the partition lets go of it. See LogRepairPorts. */
  async release(partition: string, options: ReleaseOptions): Promise<LogIndex> {
    const request = { call: 'release', replica: this.#members.self }
    const answer = await this.#leaderCalls.runElsewhere(partition, request, options)
    return asIndex(readInteger(answer, 'index'))
  }

  opened(partition: Partition): void {
    // It ends with the node.
    this.#source.opened(partition).catch(() => undefined)
  }

  applied(change: MembershipChange): void {
    this.#source.applied(change)
  }

  restored(configuration: MembershipConfiguration): void {
    // It ends with the node.
    this.#source.restored(configuration).catch(() => undefined)
  }

  isConnected(replica: ReplicaId): boolean {
    const peers = this.#transport.status()
    return peers.some((peer) => peer.replica === replica && peer.state === 'connected')
  }

  /** Null for a partition that `_control` does not know. */
  routingEpochOf(partition: string): number | null {
    return this.control?.partition(partition)?.routingEpoch ?? null
  }

  /** Where clients reach a node that holds a partition, other than this one; null when none is known. */
  clientAddressOf(partition: string): string | null {
    const others = this.control?.holdersOf(partition) ?? []
    const known = others.find(({ replica }) => this.isConnected(replica))
    return known === undefined
      ? null
      : (this.#members.addressOf(known.replica)?.clientAddress ?? null)
  }

  async close(): Promise<void> {
    this.#ending.abort()
    this.#steward.close()
    await this.control?.close()
  }

  /** Tells the others how far the logs came; to be called when they are closed. */
  farewell(): Promise<void> {
    return this.#anchors.close()
  }

  /** Resolves when another node leads the partition, and a majority follows it. @throws when this node closes. */
  async #untilDispensable(partition: string): Promise<void> {
    for (;;) {
      const asked = this.#members.peers.map(({ address }) =>
        this.call(address, { call: 'confirm', partition }),
      )
      const answers = await Promise.allSettled(asked)
      if (answers.some(({ status }) => status === 'fulfilled')) return
      await pause(askAgainMs, undefined, { signal: this.#ending.signal })
    }
  }

  #followStart(): void {
    this.ready().then(
      () => (this.#startWaitsFor = null),
      (error: unknown) => {
        this.#startWaitsFor = asClustorError(error).message
        // The keeper tries again what it could not open.
        if (!this.#ending.signal.aborted)
          setTimeout(() => this.#followStart(), callTimeoutMs).unref()
      },
    )
  }

  #addressesOf(partition: string): readonly string[] {
    const names = this.control?.holdersOf(partition).map(({ node }) => node) ?? []
    return this.#members.peers.flatMap(({ node, address }) =>
      names.includes(node) ? [address] : [],
    )
  }

  #meet(): void {
    if (this.#transport.replica !== this.#members.self) {
      this.#transport.identify(this.#members.self)
    }
    this.#transport.setPeers(this.#members.peers)
  }
}

const peerCaller =
  ({ config, credentials }: MembershipPorts) =>
  (address: string, request: ControlMap, timeoutMs = callTimeoutMs): Promise<ControlMap> =>
    callPeer(address, request, {
      cluster: config.cluster,
      timers: systemTimers,
      timeoutMs,
      secure: credentials?.dialOptions(),
    })

const barriersOf = (control: ControlPlane | null): StandingFacts['barriers'] =>
  control === null
    ? []
    : feedsOf(control.state)
        .barriers.map((barrier) => judgeBarrier(control.state, barrier, Date.now()))
        .filter(({ state }) => state === 'Pending' || state === 'Expired')
