import { createHash, randomUUID } from 'node:crypto'
import { setTimeout as pause } from 'node:timers/promises'

import { ClustorError } from '../../base/errors.js'
import { asReplica } from '../../base/ids.js'
import type { NodeConfig } from '../../config/node-config.js'
import type { ControlChange, ControlCommand } from '../../control-plane/control-command.js'
import { readControlCommand } from '../../control-plane/control-command.js'
import { fateOf } from '../../control-plane/control-epochs.js'
import { emptyControlState } from '../../control-plane/control-state.js'
import type {
  ClusterRules,
  ControlNode,
  ControlPartition,
  ControlResult,
  ControlState,
} from '../../control-plane/control-state.js'
import { assertGatesKnown } from '../../control-plane/gates.js'
import type { KnownMember } from '../../control-plane/known-member.js'
import { readMember, readWords } from '../../control-plane/known-member.js'
import { membersOf } from '../../control-plane/wanted-members.js'
import { memberIds } from '../../raft/membership.js'
import { asClustorError } from '../../replica/stop-errors.js'
import { withDiskCode } from '../../snapshot/disk-error.js'
import type { Logger } from '../../telemetry/logger.js'
import type { ControlMap } from '../../transport/wire/control-codec.js'
import { assertNameIsFree } from '../members/admission.js'
import type { AdmissionPorts } from '../members/admission.js'
import { announcement, epochBeginning, founding, identification } from './control-chores.js'
import { ControlMachine, encodeControlCommand } from './control-machine.js'
import { isHeldBy, partitionIn, PlacementSource } from './placement-source.js'
import { Keeper } from './keeper.js'
import type { Machines } from './keeper.js'
import { Trash } from './trash.js'
import type { LeaderCalls } from './leader-calls.js'
import { firstEpoch } from '../members/log-epoch.js'
import type { MembershipSource } from '../members/membership-source.js'
import { readBelonging } from '../members/node-file.js'
import type { Belonging } from '../members/node-file.js'
import type { PartitionHost } from '../partitions/partition-host.js'
import type { Partition } from '../../replica/replica.js'
import { ProofCoordinator } from '../proofs/proof-coordinator.js'
import type { PeerHandlers } from '../peer-calls.js'

/** The partition that holds what applies to the whole cluster. */
export const controlPartition = '_control'

/** What the control plane needs from its node. */
export interface ControlPlanePorts extends AdmissionPorts {
  readonly config: NodeConfig
  readonly host: PartitionHost
  readonly machines: Machines
  readonly votersMax: number | undefined
  readonly leaderCalls: LeaderCalls
  /** Removes what is expired and redundant. */
  readonly emptyTrash: () => Promise<void>
  readonly logger: Logger | undefined
  /** Roles and revoked certificates apply here from now on. */
  readonly obey: (rules: ClusterRules) => void
  readonly call: (address: string, request: ControlMap, timeoutMs?: number) => Promise<ControlMap>
}

/** How a decision is asked for. */
export interface DecideOptions {
  readonly idempotencyKey?: string | undefined
  readonly timeoutMs?: number | undefined
}

const tendMs = 200
const tidyMs = 30_000
/** After the disk has refused `node.json`. */
const writeAgainMs = 3_000
/** Only a cluster that is just being founded is looked at. */
const readyLookMs = 10
const enterTimeoutMs = 5_000
/** A decision takes an election at most, however long the work behind it may take. */
const decideMsMax = 10_000

/** A node's copy of `_control`, its way to decide something there, and what follows from it here. */
export class ControlPlane implements MembershipSource {
  readonly proofs: ProofCoordinator
  readonly placement = new PlacementSource({
    state: () => this.currentState,
    epochOf: (name) => this.#ports.host.historyOf(name)?.epoch,
    partition: (name) => this.#ports.host.get(name),
    decide: (change) => this.decide(change, { timeoutMs: enterTimeoutMs }),
    votersMax: () => this.#ports.votersMax,
  })
  readonly #ports: ControlPlanePorts
  #machine: ControlMachine
  readonly #keeper: Keeper
  #timers: readonly NodeJS.Timeout[] = []
  #isTending = false
  /** What `_control` said last is written down, and then the keeper hears of it. */
  #following: Promise<void> = Promise.resolve()
  /** Until the logs found at the start are open, it is not known which of them were recovered while the node was stopped. */
  #firstOpened: Promise<void> = Promise.resolve()
  #followAgainMs = Infinity
  #isLeaving = false
  #emptying: Promise<void> | null = null

  constructor(ports: ControlPlanePorts) {
    const { members, config, host, machines, onProblem } = ports
    this.#ports = ports
    this.#machine = this.#newMachine()
    this.proofs = new ProofCoordinator({
      options: config.options,
      proofs: () => host.ofUser().flatMap(({ name }) => host.proofOf(name) ?? []),
      proofOf: (name) => host.proofOf(name),
      isInUse: () => this.state.gates.includes('proofs'),
      tell: async (change, timeoutMs) => {
        // Without a key: a repetition does no harm, and kept answers would crowd out those of operators.
        const request = { call: 'decide', command: { atMs: 0, change } }
        return (await ports.leaderCalls.run(controlPartition, request, timeoutMs))['value']
      },
      onProblem,
    })
    const trash = new Trash(config.dataDir, () => members.self)
    this.#keeper = new Keeper({
      trash: {
        put: (each) => trash.put(each),
        restore: (each) => trash.restore(each),
        empty: () => this.#tidy(),
      },
      machines,
      held: () => members.held,
      hold: (held) => Promise.all([host.logs.save(), members.hold(held)]).then(() => undefined),
      isOpen: (name) => host.get(name) !== undefined || host.opening().includes(name),
      open: ({ name, created, founders, holders }, stateMachine) => {
        const origin = { created, founders, hasChanged: holders.index > 0 }
        return unlessRepairing((repairing) =>
          host.open(name, { ...origin, stateMachine, repairing }),
        )
      },
      close: (name) => host.close(name),
      onProblem,
    })
  }

  /** What this node has heard of, at once and possibly old. */
  get state(): ControlState {
    return this.#machine.state
  }

  /** The same; null while a restarted node replays its log. */
  get currentState(): ControlState | null {
    return this.#isCurrent() ? this.state : null
  }

  /** The gates in use. While a restarted node replays its log, that is what it knew before. */
  get gates(): readonly string[] {
    return this.#isCurrent() ? this.state.gates : (this.#ports.members.belonging?.gates ?? [])
  }

  /** Whether this node is leaving the cluster, or has left it: its copy of `_control` ends before it could tell which. */
  get isLeaving(): boolean {
    return this.#isLeaving
  }

  /** Takes part in `_control`, and opens what it wanted last: for that a restarted node needs nobody. */
  async start(): Promise<void> {
    const { members, host } = this.#ports
    this.#keeper.want(this.#heldHere(members.belonging ?? emptyControlState))
    // A failure is reported by the keeper.
    this.#firstOpened = this.#keeper.settled().catch(() => undefined)
    // One that is opened again begins with an empty state.
    const stateMachine = (): ControlMachine => (this.#machine = this.#newMachine())
    const founders = members.belonging?.adoption?.voters
    await unlessRepairing((repairing) =>
      host.open(controlPartition, { stateMachine, repairing, ...(founders && { founders }) }),
    )
    this.#timers = [
      setInterval(() => this.#tend(), tendMs).unref(),
      setInterval(() => this.#keeper.tidy(), tidyMs).unref(),
    ]
  }

  /** Opens the partitions of a cluster that has yet to adopt `_control`. */
  openExisting(partitions: readonly ControlPartition[]): void {
    this.#keeper.want(partitions)
  }

  /** Resolves when what `_control` wants here is open. @throws why something is not. */
  async ready(): Promise<void> {
    const { members, signal } = this.#ports
    while (members.hasControl && members.version === 0)
      await pause(readyLookMs, undefined, { signal })
    await this.#following
    await this.#keeper.settled()
  }

  async close(): Promise<void> {
    this.proofs.close()
    for (const timer of this.#timers) clearInterval(timer)
    await this.#keeper.close()
    await this.#emptying
  }

  /** Changes what the cluster is to be, from whichever node, exactly once.
   *  @returns what the change answers.
   *  @throws the refusal; ERR_CONTROL_UNAVAILABLE, after which it is safe to ask again with the same key. */
  async decide(change: ControlChange, options: DecideOptions = {}): Promise<unknown> {
    const key = { id: options.idempotencyKey ?? randomUUID(), digest: digestOf(change) }
    const request = { call: 'decide', command: { atMs: 0, key, change } }
    const timeoutMs = Math.min(options.timeoutMs ?? Infinity, decideMsMax)
    const answer = await this.#ports.leaderCalls.run(controlPartition, request, timeoutMs)
    return answer['value']
  }

  /** Decides at the leader of `_control`, whose clock counts. */
  async decideHere(partition: Partition, { command }: ControlMap): Promise<ControlMap> {
    const checked = readControlCommand(command)
    if (this.#prerequisite() !== null) {
      // The state may only be replaying.
      const change = await partition.read(() => this.#prerequisite())
      if (change !== null) await proposeDecision(partition, { change })
    }
    return proposeDecision(partition, checked)
  }

  /** The same for a change that may be applied twice: its answer is not kept, so frequent ones push no others out. */
  async decideRepeatably(change: ControlChange): Promise<void> {
    const request = { call: 'decide', command: { atMs: 0, change } }
    await this.#ports.leaderCalls.run(controlPartition, request)
  }

  /** Asks the members, one after the other, until one has let this node in. */
  async enter(cluster: Belonging, found: readonly string[]): Promise<Belonging> {
    const { members, call, signal, onProblem } = this.#ports
    const gates = members.knownGates
    const request = { call: 'join', member: { ...members.own, replica: 1 }, gates }
    const others = cluster.members.filter(({ node }) => node !== members.own.node)
    const addresses = new Set([...found, ...others.map(({ listen }) => listen)])
    for (;;) {
      for (const listen of addresses) {
        try {
          return readBelonging(await call(listen, request, enterTimeoutMs))
        } catch (error) {
          const isPassing = error instanceof ClustorError && error.retryable
          if (!isPassing) onProblem(error as ClustorError)
        }
      }
      await pause(tendMs, undefined, { signal })
    }
  }

  peerHandlers(): PeerHandlers {
    return {
      join: (request) => this.#letIn(readMember(request['member']), readWords(request, 'gates')),
    }
  }

  /** What `_control` says of a partition. */
  partition(name: string): ControlPartition | undefined {
    return partitionIn(this.state, name)
  }

  /** The nodes that belong to a partition, or are to: one of them knows its leader. */
  holdersOf(name: string): readonly ControlNode[] {
    const partition = this.partition(name)
    if (partition === undefined) return []
    const { holders } = partition
    const wanted = membersOf(this.state, partition)
    return this.state.nodes.filter(
      (node) => holders.replicas.includes(node.replica) || wanted.includes(node),
    )
  }

  /** Whether everything that was decided before is known here: the leader, who decides, may be another node. */
  async hearsAll(): Promise<boolean> {
    const partition = this.#ports.host.get(controlPartition)
    const options = { anywhere: true, timeoutMs: enterTimeoutMs }
    // Without a leader nobody can tell; whoever waits asks again.
    return partition?.read(() => true, options).catch(() => false) ?? false
  }

  /** Whether a partition is where it is wanted, and nowhere else. */
  isSettled(name: string): boolean {
    const partition = this.partition(name)
    if (partition === undefined) return true
    const wanted = membersOf(this.state, partition).map(({ replica }) => replica)
    const { replicas } = partition.holders
    return wanted.length === replicas.length && wanted.every((id) => replicas.includes(id))
  }

  /** @throws ERR_INVALID_ARGUMENT when no node of this program runs such a machine. */
  assertMachine(name: string): void {
    const known = Object.keys(this.#ports.machines)
    if (known.includes(name)) return
    const message = `there is no state machine ${name}; the nodes have ${known.join(', ')}`
    throw new ClustorError('ERR_INVALID_ARGUMENT', message, { fields: { machine: name } })
  }

  opened(): Promise<void> {
    return Promise.resolve()
  }

  applied(): void {
    // `_control` says who belongs to what.
  }

  restored(): Promise<void> {
    return Promise.resolve()
  }

  #newMachine(): ControlMachine {
    return new ControlMachine(() => {
      this.#follow()
    }, this.#ports.members.knownGates)
  }

  async #letIn(member: KnownMember, gates: readonly string[]): Promise<ControlMap> {
    const { members, isConnected } = this.#ports
    if (members.belonging === null || !members.knowsRules) throw hasNoCluster()
    assertGatesKnown(members.belonging.gates, gates)
    assertNameIsFree(member, members, isConnected)
    await members.advertiseTo([member.listen])
    const replica = asReplica(Number(await this.decide({ kind: 'join', member })))
    const { belonging } = members
    const others = members.listed.filter((each) => each.replica !== replica)
    // What `_control` wants to be open comes with its log.
    const base = { ...belonging, version: 0, partitions: [] }
    return { ...base, replica, members: [...others, { ...member, replica }] }
  }

  /** A copy that replays its log is older than what this node has seen before. */
  #isCurrent(): boolean {
    const { version } = this.state
    return version > 0 && version >= this.#ports.members.version
  }

  #follow(): void {
    const { members, onProblem } = this.#ports
    if (!this.#isCurrent()) return
    this.#followAgainMs = Infinity
    this.#ports.obey(this.state)
    const { state } = this
    this.#following = this.#firstOpened
      .then(() => members.follow(state))
      .then(
        () => {
          // An open partition serves clients, among them those whose revocation is still to be replayed.
          if (members.knowsRules) this.#keeper.want(this.#heldHere(state))
        },
        (error: unknown) => {
          this.#followAgainMs = performance.now() + writeAgainMs
          onProblem(asClustorError(withDiskCode(error)))
        },
      )
    const own = this.state.nodes.find(({ replica }) => replica === members.self)
    if (own === undefined) return
    if (own.state === 'leaving' && !this.#isLeaving) this.#ports.logger?.info({}, leaves(own.node))
    this.#isLeaving = own.state === 'leaving'
  }

  /** What follows by itself, one thing at a time. What fails is looked at again. */
  #tend(): void {
    this.placement.tellHolders()
    if (performance.now() > this.#followAgainMs) this.#follow()
    if (this.#isTending) return
    const isLeader = this.#ports.host.get(controlPartition)?.status().role === 'leader'
    const ofLeader = isLeader ? this.#choreOfLeader() : null
    const change =
      ofLeader ?? (this.#isCurrent() ? announcement(this.state, this.#ports.members) : null)
    if (change === null) return
    this.#isTending = true
    this.decide(change, { timeoutMs: enterTimeoutMs })
      .catch(() => undefined)
      .finally(() => {
        this.#isTending = false
      })
  }

  /** What must be decided before anything else: the founding, or the epoch after a forced recovery. */
  #prerequisite(): ControlChange | null {
    const { members, config, machines, host } = this.#ports
    const [machine] = Object.keys(machines)
    return (
      (machine === undefined ? null : founding(this.state, members, { config, machine })) ??
      epochBeginning(this.state, host.historyOf(controlPartition)?.epoch ?? 0)
    )
  }

  #choreOfLeader(): ControlChange | null {
    return (
      this.#prerequisite() ?? identification(this.state, this.#ports.members) ?? this.#farewell()
    )
  }

  /** Deletes expired copies, and forgets the logs of partitions that can no longer be undeleted. */
  async #tidy(): Promise<void> {
    const { host, emptyTrash } = this.#ports
    const state = this.currentState
    if (state === null) return
    // A leader that does not answer must not hold up the keeper.
    this.#emptying ??= emptyTrash()
      .catch((error: unknown) => this.#ports.onProblem(asClustorError(withDiskCode(error))))
      .finally(() => (this.#emptying = null))
    const mayReturn = (name: string, created: number): boolean =>
      created === 0 ||
      partitionIn(state, name)?.created === created ||
      state.deleted.some((each) => each.created === created) ||
      fateOf(state, { name, created }) === 'unknown'
    await host.logs.prune((name, created) => !mayReturn(name, created))
  }

  /** A node that leaves is gone when it belongs to no partition any more. */
  #farewell(): ControlChange | null {
    const leaving = this.state.nodes.filter(({ state }) => state === 'leaving')
    if (leaving.length === 0) return null
    const own = [...this.#ports.partitions()]
    const names = new Set(own.map(({ name }) => name))
    const placed = this.state.partitions.filter(({ replicas }) => replicas !== null)
    // The others are on every node, so what is open here tells of them.
    const isComplete = this.state.partitions.every(
      (each) => each.replicas !== null || names.has(each.name),
    )
    if (!isComplete) return null
    const configurations = own.map((each) => memberIds(each.status().configuration))
    const holders = placed.map((each) => each.holders.replicas)
    const held = new Set([...configurations, ...holders].flat())
    const gone = leaving.find(({ replica }) => !held.has(replica))
    return gone === undefined ? null : { kind: 'forget-replica', replica: gone.replica }
  }

  /** A copy that was rolled back or forced here stays until `_control` has heard from its epoch: the holders that it knows are those of
   *  the abandoned history. */
  #heldHere({
    partitions,
    gates,
  }: Pick<ControlState, 'partitions' | 'gates'>): readonly ControlPartition[] {
    const { members, host } = this.#ports
    const self = { node: members.own.node, replica: members.self }
    const isAhead = ({ name, created, holders }: ControlPartition): boolean =>
      gates.includes('histories') &&
      members.held[name] === created &&
      (host.logs.get(name, created)?.epoch ?? 0) > (holders.epoch ?? firstEpoch)
    return partitions.filter((each) => isHeldBy(each, self) || isAhead(each))
  }
}

/** Waits until a partition is open, or it turns out that its log has to come from the others first: then nobody waits for it. */
const unlessRepairing = (open: (repairing: () => void) => Promise<unknown>): Promise<void> =>
  new Promise((resolve, reject) => {
    open(resolve).then(() => {
      resolve()
    }, reject)
  })

async function proposeDecision(
  partition: Partition,
  command: Omit<ControlCommand, 'atMs'>,
): Promise<ControlMap> {
  const checked = { ...command, atMs: Date.now() }
  const { result } = await partition.propose(encodeControlCommand(checked))
  const decision = result as ControlResult
  if (!decision.ok) throw new ClustorError(decision.code, decision.message)
  return { value: decision.value }
}

const hasNoCluster = (): ClustorError =>
  new ClustorError('ERR_UNAVAILABLE', 'this node has no cluster yet')

const leaves = (node: string): string =>
  `node ${node} is leaving the cluster; stop it once clustor nodes list no longer shows it`

/** What was seen of the nodes meanwhile does not make a repetition another request. */
const digestOf = (change: ControlChange): string =>
  createHash('sha256')
    .update(JSON.stringify({ ...change, views: undefined }))
    .digest('hex')
