import { setTimeout as pause } from 'node:timers/promises'

import type { ClustorError } from '../base/errors.js'
import { asIndex } from '../base/ids.js'
import type { ReplicaId } from '../base/ids.js'
import type { NodeConfig } from '../config/node-config.js'
import type { ClusterFacts } from '../console/facts.js'
import { feedsOf, judgeBarrier } from '../control-plane/apply-feeds.js'
import { readWords } from '../control-plane/known-member.js'
import type { MembershipChange, MembershipConfiguration } from '../raft/membership.js'
import type { Credentials } from '../security/credentials.js'
import { asClustorError, readInteger } from '../transport/wire/control-codec.js'
import type { ControlMap } from '../transport/wire/control-codec.js'
import { callPeer } from '../transport/peer/peer-call.js'
import type { TcpPeerTransport } from '../transport/peer/peer-transport.js'
import { systemTimers } from '../os/timers.js'
import { Admission } from './members/admission.js'
import { AnchorExchange } from './members/anchor-exchange.js'
import type { FoundLog } from './members/anchor-exchange.js'
import type { AnchorTable } from './members/anchors.js'
import type { ClusterMembers } from './members/cluster-members.js'
import { ClusterContact } from './members/cluster-contact.js'
import type { Phase } from './members/phase.js'
import { lacksControl } from './members/node-file.js'
import { Adoption } from './control/adoption.js'
import { ClusterOperations } from './control/cluster-operations.js'
import { CopyCensus } from './control/copy-census.js'
import { ControlPlane } from './control/control-plane.js'
import type { ControlPlanePorts } from './control/control-plane.js'
import type { Machines } from './control/keeper.js'
import { LeaderCalls } from './control/leader-calls.js'
import type { LeaderCallPorts } from './control/leader-calls.js'
import { leaderHandlers } from './control/leader-handlers.js'
import { noControl } from './control/no-control.js'
import { CopyGuard } from './recovery/copy-guard.js'
import type { LogRepairPorts, Release, ReleaseOptions } from './recovery/log-repairs.js'
import { UnusedCopies } from './recovery/unused-copies.js'
import type { MembershipSource, StewardSource } from './members/membership-source.js'
import { PlacementViews } from './control/placement-views.js'
import { MembershipSteward } from './members/membership-steward.js'
import type { LeftBehind } from './recovery/set-aside.js'
import type { PartitionHost } from './partitions/partition-host.js'
import type { Partition, Replica } from '../replica/replica.js'
import { Upgrades } from './control/upgrades.js'
import type { CopyFacts } from '../telemetry/copy-reasons.js'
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
  readonly votersMax: number | undefined
  readonly replacesStaleLogs: () => boolean
  /** Hears that the data of this node count no more, and that the others go on without it. */
  readonly leftBehind: Pick<LeftBehind, 'note' | 'declare'>
  /** What every node says of itself. */
  readonly facts: () => Promise<ClusterFacts>
  readonly logger: Logger | undefined
  readonly onProblem: (error: ClustorError) => void
}

const callTimeoutMs = 1_000
const askAgainMs = 250
/** Time for an election. */
const confirmTimeoutMs = 3_000

/** A node's place among the others: which cluster it belongs to, who else does, and the way to them (docs/guide/members.md). */
export class Membership {
  /** Resolves when the node has found its cluster. */
  readonly found: Promise<void>
  /** Asks another node. */
  readonly call: (address: string, request: ControlMap) => Promise<ControlMap>
  readonly contact: ClusterContact
  readonly census: CopyCensus
  readonly copies: UnusedCopies
  /** What people ask of the cluster. */
  readonly operations: ClusterOperations
  readonly #host: PartitionHost
  readonly #members: ClusterMembers
  readonly #leaderCalls: LeaderCalls
  readonly #transport: TcpPeerTransport
  /** Null without `machines`. It is idle while the cluster has yet to adopt `_control`. */
  readonly #plane: ControlPlane | null
  readonly #admission: Admission
  readonly #adoption: Adoption | null
  readonly #replacesStaleLogs: () => boolean
  readonly #steward: MembershipSteward
  readonly #anchors: AnchorExchange
  readonly #keys: ClusterKeys
  readonly #views: PlacementViews
  readonly #leftBehind: MembershipPorts['leftBehind']
  readonly #onProblem: MembershipPorts['onProblem']
  readonly #started: Promise<void>
  readonly #ending = new AbortController()
  #halted: ClustorError | null = null
  #startWaitsFor: string | null = 'it is waiting for the other nodes of its cluster'

  constructor(ports: MembershipPorts) {
    const { config, members, transport, host, facts, onProblem } = ports
    this.#host = host
    this.#members = members
    this.#transport = transport
    this.#leftBehind = ports.leftBehind
    this.#onProblem = onProblem
    this.#replacesStaleLogs = ports.replacesStaleLogs
    members.onChange(() => {
      this.#meet()
    })
    const common = {
      config,
      dataDir: config.dataDir,
      members,
      host,
      partitions: (): Replica[] => host.all(),
      signal: this.#ending.signal,
      isConnected: (replica: ReplicaId): boolean => this.isConnected(replica),
      call: peerCaller(ports),
      halt: (reason: ClustorError): void => this.halt(reason),
      logger: ports.logger,
      onProblem,
    }
    this.call = common.call
    const leaderCalls = this.#callsToLeaders(common.call, () => this.#wishes.idle())
    this.#leaderCalls = leaderCalls
    this.census = new CopyCensus(common)
    this.copies = this.#unusedCopies(config.dataDir)
    this.#plane = this.#openControl(ports, { ...common, leaderCalls })
    this.#admission = new Admission(common)
    const [machine = ''] = Object.keys(ports.machines ?? {})
    const adoption = members.canAdopt ? new Adoption({ ...common, leaderCalls, machine }) : null
    this.#adoption = adoption
    const control = (): ControlPlane | null => this.control
    const whyNotSettled = (partition: string): string | null => this.whyNotSettled(partition)
    this.#views = new PlacementViews({ ...common, whyNotSettled })
    const upgrades = new Upgrades({ ...common, control, leaderCalls, facts })
    this.#keys = new ClusterKeys({ ...common, keys: ports.keys })
    const parts = { leaderCalls, views: this.#views, upgrades, adoption, keys: this.#keys }
    this.operations = new ClusterOperations({ ...common, ...parts, control, census: this.census })
    this.contact = new ClusterContact({
      ...common,
      enter: (cluster, found) =>
        this.#plane === null || (members.canAdopt && lacksControl(cluster))
          ? this.#admission.enter(cluster)
          : this.#plane.enter(cluster, found),
      nextReplica: () => this.control?.currentState?.nextReplica ?? null,
      onForgotten: (reason) => ports.leftBehind.declare(reason),
    })
    const source = (): StewardSource => this.#wishes
    this.#steward = new MembershipSteward({ ...common, source, timers: systemTimers })
    this.#anchors = new AnchorExchange({ ...common, anchors: () => host.anchors() }, ports.anchors)
    // Nothing may be voted before it is known whether the logs here are the newest ones of this node.
    this.found = this.contact.found.then(() => this.#anchors.ask())
    this.#started = this.found.then(() => this.#start())
    this.#followStart()
  }

  /** Null without `machines`, and while the cluster has yet to adopt `_control`. */
  get control(): ControlPlane | null {
    return this.#members.hasControl ? this.#plane : null
  }

  /** Stops every partition until the node is restarted. It still answers `clustor why`. */
  halt(reason: ClustorError): void {
    if (this.#halted !== null || this.#ending.signal.aborted) return
    this.#halted = reason
    this.#onProblem(reason)
    Promise.all([this.#host.closeAll(), this.close()]).catch(this.#onProblem)
  }

  /** How this node stands in its cluster. */
  standing(): Omit<StandingFacts, 'keyProblem'> & CopyFacts {
    const { control } = this
    const { self, knownGates, version } = this.#members
    return {
      startWaitsFor: this.#halted === null ? this.#startWaitsFor : null,
      halted: this.#halted?.message ?? null,
      keptCopies: this.#ending.signal.aborted ? [] : this.copies.kept(),
      state: control?.state.nodes.find(({ replica }) => replica === self)?.state ?? 'active',
      closedGates:
        version === 0 ? [] : knownGates.filter((gate) => control?.gates.includes(gate) === false),
      awaitsAdoption: this.#members.awaitsAdoption,
      barriers: barriersOf(control),
      proofs: control?.proofs.facts() ?? [],
    }
  }

  /** See Node.ready. */
  async ready(): Promise<void> {
    try {
      await this.#started
      await this.#plane?.ready()
    } catch (error) {
      throw this.#halted ?? error
    }
    if (this.#halted !== null) throw this.#halted
  }

  /** The id that clients are told. A halted node tells none: a client would keep to it, and refuse the nodes that serve. */
  get clusterId(): string | null {
    return this.#halted === null ? this.#members.clusterId : null
  }

  get phase(): Phase {
    const { belonging, knowsRules, self } = this.#members
    if (this.#halted !== null) return 'halted'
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
    const answer = this.contact.answer(request)
    if (answer !== null) return answer
    if (request['call'] === 'admit-gates') {
      return this.#members.admitGates(readWords(request, 'gates')).then(() => ({}))
    }
    return (
      this.#anchors.answer(request) ??
      this.census.answer(request) ??
      this.#keys.answer(request) ??
      this.#views.answer(request) ??
      this.#adoption?.answer(request) ??
      this.#source.answer(request) ??
      this.#leaderCalls.answer(request)
    )
  }

  /** @throws ERR_LOG_ROLLED_BACK; unless stale logs are replaced, the node's owner hears of it, too, when the others can do without this node. */
  assertNewest(log: FoundLog): void {
    try {
      this.#anchors.assertNewest(log)
    } catch (error) {
      if (this.#replacesStaleLogs()) throw error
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
  async release(
    { partition, ...history }: Parameters<LogRepairPorts['release']>[0],
    options: ReleaseOptions,
  ): Promise<Release> {
    const request = { call: 'release', replica: this.#members.self, ...history }
    const answer = await this.#leaderCalls.runElsewhere(partition, request, options)
    return { index: asIndex(readInteger(answer, 'index')), epoch: Number(answer['epoch'] ?? 0) }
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
    const address = known && this.#members.addressOf(known.replica)?.clientAddress
    return address === undefined || address === '' ? null : address
  }

  async close(): Promise<void> {
    this.#ending.abort()
    this.#steward.close()
    await this.#plane?.close()
  }

  /** Tells the others how far the logs came; to be called when they are closed. */
  farewell(): Promise<void> {
    return this.#anchors.close()
  }

  get #source(): MembershipSource {
    return this.control ?? this.#admission
  }

  get #wishes(): StewardSource {
    return this.control?.placement ?? this.#admission
  }

  async #start(): Promise<void> {
    const [plane, adoption] = [this.#plane, this.#adoption]
    if (plane === null) return
    if (adoption === null || this.#members.hasControl) return plane.start()
    plane.openExisting(adoption.partitions)
    adoption
      .whenAdopted()
      .then(() => plane.start())
      .catch((error: unknown) => {
        if (!this.#ending.signal.aborted) this.#onProblem(asClustorError(error))
      })
  }

  #callsToLeaders(call: LeaderCallPorts['call'], idle: () => readonly ReplicaId[]): LeaderCalls {
    const host = this.#host
    return new LeaderCalls({
      members: this.#members,
      call,
      partition: (name) => host.get(name),
      holdersOf: (name) => this.#addressesOf(name),
      handlers: {
        ...leaderHandlers(idle, (name) => host.historyOf(name)),
        decide: (partition, request) =>
          this.control?.decideHere(partition, request) ?? Promise.reject(noControl(this.#members)),
      },
    })
  }

  #openControl(
    { machines, votersMax, credentials, keys }: MembershipPorts,
    parts: Omit<ControlPlanePorts, 'machines' | 'votersMax' | 'obey' | 'emptyTrash'>,
  ): ControlPlane | null {
    if (machines === undefined) return null
    const obey: ControlPlanePorts['obey'] = (rules) => {
      credentials?.obey(rules)
      keys.follow(rules.keyEpoch)
      parts.members.keepRules(rules).catch(parts.onProblem)
    }
    return new ControlPlane({
      ...parts,
      machines,
      votersMax,
      obey,
      emptyTrash: () => this.copies.emptyTrash(),
    })
  }

  #unusedCopies(dataDir: string): UnusedCopies {
    const host = this.#host
    const guard = new CopyGuard({
      clusterId: () => this.#members.clusterId,
      state: () => this.control?.currentState ?? null,
      confirm: (partition) =>
        this.#leaderCalls.run(partition, { call: 'confirm' }, confirmTimeoutMs),
      keys: () => host.keys,
    })
    const isRepairing = (name: string): boolean =>
      host.repairs.list().some(({ partition, state }) => partition === name && state !== 'done')
    return new UnusedCopies({ dataDir, guard, isRepairing })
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
  ({ config, credentials, members }: MembershipPorts) =>
  (address: string, request: ControlMap, timeoutMs = callTimeoutMs): Promise<ControlMap> =>
    callPeer(
      address,
      members.clusterId === null ? request : { ...request, clusterId: members.clusterId },
      {
        cluster: config.cluster,
        timers: systemTimers,
        timeoutMs,
        secure: credentials?.dialOptions(),
      },
    )

const barriersOf = (control: ControlPlane | null): StandingFacts['barriers'] =>
  control === null
    ? []
    : feedsOf(control.state)
        .barriers.map((barrier) => judgeBarrier(control.state, barrier, Date.now()))
        .filter(({ state }) => state === 'Pending' || state === 'Expired')
