import { createHash, randomUUID } from 'node:crypto'
import { setTimeout as pause } from 'node:timers/promises'

import { ClustorError } from '../../base/errors.js'
import { asReplica } from '../../base/ids.js'
import type { ReplicaId } from '../../base/ids.js'
import type { NodeConfig } from '../../config/node-config.js'
import { vacancyMove } from '../../control-plane/apply-partition.js'
import type { ControlChange, ControlCommand } from '../../control-plane/control-command.js'
import { readControlCommand } from '../../control-plane/control-command.js'
import { fateOf } from '../../control-plane/control-epochs.js'
import { emptyControlState, isTenant } from '../../control-plane/control-state.js'
import type {
  ClusterRules,
  ControlPartition,
  ControlResult,
  ControlState,
} from '../../control-plane/control-state.js'
import { assertGatesKnown } from '../../control-plane/gates.js'
import type { KnownMember } from '../../control-plane/known-member.js'
import { readMember, readWords } from '../../control-plane/known-member.js'
import { isHeldBy } from '../../control-plane/wanted-members.js'
import { partitionIn } from '../../control-plane/partition-index.js'
import { isDueToNoSpace } from '../../os/no-space.js'
import { memberIds } from '../../raft/membership.js'
import { asClustorError } from '../../replica/stop-errors.js'
import { withDiskCode } from '../../snapshot/disk-error.js'
import type { Logger } from '../../telemetry/logger.js'
import type { ControlMap } from '../../transport/wire/control-codec.js'
import { assertNameIsFree } from '../members/admission.js'
import type { AdmissionPorts } from '../members/admission.js'
import { announcement, epochBeginning, founding, identification } from './control-chores.js'
import type { Authority } from './authority.js'
import { encodeControlCommand } from './control-machine.js'
import type { ControlMachine } from './control-machine.js'
import { PlacementSource } from './placement-source.js'
import { DirectoryReconciler } from './directory-reconciler.js'
import type { Machines } from './directory-reconciler.js'
import { Trash } from '../replicas/copies.js'
import type { UnusedCopies } from '../replicas/unused-copies.js'
import type { LeaderCalls } from './leader-calls.js'
import { firstEpoch } from '../members/log-epoch.js'
import type { PartitionHost } from '../partitions/partition-host.js'
import { failureIn } from '../partitions/transitions.js'
import type { Partition } from '../../replica/replica.js'
import { ProofCoordinator } from '../proofs/proof-coordinator.js'
import type { PeerHandlers } from '../common/peer-calls.js'
import type { TaskGroup } from '../common/task-group.js'

/** The partition that holds what applies to the whole cluster. */
export const controlPartition = '_control'

/** What the control plane needs from its node. */
export interface ControlPlanePorts extends AdmissionPorts {
  readonly config: NodeConfig
  readonly host: PartitionHost
  readonly tasks: TaskGroup
  readonly machines: Machines
  readonly votersMax: number | undefined
  readonly leaderCalls: LeaderCalls
  readonly authority: Authority
  readonly copies: Pick<UnusedCopies, 'emptyTrash'>
  readonly logger: Logger | undefined
  /** Roles and revoked certificates apply here from now on. */
  readonly obey: (rules: ClusterRules) => void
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
const choreTimeoutMs = 5_000
const soleElectionMs = 1_000
/** A decision takes an election at most, however long the work behind it may take. */
const decideMsMax = 10_000

/** Runs a node's replica of `_control`, decides there, and carries out what follows from it here. */
export class ControlPlane {
  readonly proofs: ProofCoordinator
  readonly placement = new PlacementSource({
    state: () => this.#ports.authority.currentState,
    epochOf: (name) => this.#ports.host.historyOf(name)?.epoch,
    partition: (name) => this.#ports.host.get(name),
    decide: (change) => this.decide(change, { timeoutMs: choreTimeoutMs }),
    votersMax: () => this.#ports.votersMax,
    followers: (name) => (name === controlPartition ? this.#leavingFollowers() : null),
  })
  readonly #ports: ControlPlanePorts
  readonly #directoryReconciler: DirectoryReconciler
  /** What `_control` said last is written down, and then the directory reconciler hears of it. */
  #following: Promise<void> = Promise.resolve()
  /** Until the logs found at the start are open, it is not known which of them were recovered while the node was stopped. */
  #firstOpened: Promise<void> = Promise.resolve()
  /** Why `node.json` lacks what `_control` said last. */
  #followError: ClustorError | null = null
  /** The states are numbered as they arrive. Those that share a write of `node.json` may hear of its end in any order. */
  #arrivedCount = 0
  /** The number of the newest state that `node.json` has. */
  #writtenNumber = 0
  #wasLeaving = false
  #emptying = Promise.resolve()

  constructor(ports: ControlPlanePorts) {
    const { members, config, host, machines, onProblem } = ports
    this.#ports = ports
    this.proofs = new ProofCoordinator({
      tasks: ports.tasks,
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
    this.#directoryReconciler = new DirectoryReconciler({
      trash: new Trash(config.dataDir, () => members.self),
      machines,
      held: () => members.held,
      hold: (name, created) =>
        Promise.all([host.logs.save(), members.hold(name, created)]).then(() => undefined),
      isOpen: (name) => host.supervisor.isHandled(name),
      openSlots: host.supervisor.openSlots,
      open: async (wanted, stateMachine) => {
        const { name, created, founders } = wanted
        const hasChanged = (): boolean =>
          (this.#directoryReconciler.wishOf(name)?.holders.index ?? 0) > 0
        const origin = { name, created, founders, isTenant: isTenant(wanted), hasChanged }
        const partition = await host.want({ ...origin, stateMachine, requester: 'cluster' })
        await Promise.allSettled([partition.settled()])
      },
      close: (name) => host.close(name),
      onProblem,
    })
  }

  /** See Authority.state. */
  get state(): ControlState {
    return this.#ports.authority.state
  }

  /** Takes part in `_control`, and opens what it wanted last: for that a restarted node needs nobody. */
  async start(): Promise<void> {
    const { members, host, tasks, authority } = this.#ports
    this.#directoryReconciler.want(this.#heldHere(members.belonging ?? emptyControlState))
    // A failure is reported by the directory reconciler.
    this.#firstOpened = this.#directoryReconciler.settled().catch(() => undefined)
    const stateMachine = (): ControlMachine => authority.newMachine(() => this.#follow())
    const founders = members.belonging?.adoption?.voters
    const origin = { name: controlPartition, created: 0, isTenant: false, founders }
    await (await host.want({ ...origin, stateMachine, requester: 'node' })).settled()
    tasks.every('report the holders of partitions', tendMs, () => this.placement.tellHolders())
    tasks.every('update the control plane', tendMs, () => this.#tend())
    tasks.every('write node.json', writeAgainMs, () => this.#followAgain())
    tasks.every('empty the trash', tidyMs, () => (this.#emptying = this.#tidy()))
  }

  /** Opens the partitions of a cluster that has yet to adopt `_control`. */
  openExisting(partitions: readonly ControlPartition[]): void {
    this.#directoryReconciler.want(partitions)
  }

  /** Resolves when what `_control` wants here is open, or only one partition of that. @throws why something is not. */
  async ready(partition?: string): Promise<void> {
    const { members, signal } = this.#ports
    while (members.hasControl && members.version === 0)
      await pause(readyLookMs, undefined, { signal })
    if (partition === undefined || this.#directoryReconciler.wishOf(partition) === undefined)
      await this.#following
    await this.#directoryReconciler.settled(partition)
    await this.#ports.host.supervisor.settled(partition)
  }

  /** As `ready` for one partition, but it does not fail for one that `isLeftToOthers`. */
  async readyForCalls(partition: string): Promise<void> {
    try {
      await this.ready(partition)
    } catch (error) {
      if (!this.isLeftToOthers(partition)) throw error
    }
  }

  /** Whether this node has no room to open its replica, and the other replicas are a majority without it. */
  isLeftToOthers(partition: string): boolean {
    const { host, authority } = this.#ports
    const state = host.supervisor.get(partition)?.state
    const error =
      state === undefined
        ? (this.#directoryReconciler.failureOf(partition) ?? this.#followError)
        : failureIn(state)?.error
    if (!error) return false
    return isDueToNoSpace(error) && authority.holdersOf(partition).length > 2
  }

  async close(): Promise<void> {
    await this.#directoryReconciler.close()
    await Promise.allSettled([this.#emptying])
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

  peerHandlers(): PeerHandlers {
    return {
      join: (request) => this.#letIn(readMember(request['member']), readWords(request, 'gates')),
    }
  }

  /** Whether everything that was decided before is known here: the leader, who decides, may be another node. */
  async hearsAll(): Promise<boolean> {
    const partition = this.#ports.host.get(controlPartition)
    if (partition === undefined) return false
    // Without a leader nobody can tell; whoever waits asks again. A single node that has just started soon has one.
    const options = isElectingItself(partition)
      ? { forward: true, timeoutMs: soleElectionMs }
      : { anywhere: true, timeoutMs: choreTimeoutMs }
    return partition.read(() => true, options).catch(() => false)
  }

  /** Waits until this node has applied what was decided, unless it cannot catch up or that takes longer than `timeoutMs`. */
  async catchUp(timeoutMs: number): Promise<void> {
    const partition = this.#ports.host.get(controlPartition)
    await partition?.readUnlessStalled(() => null, { timeoutMs }).catch(() => null)
  }

  /** @throws ERR_INVALID_ARGUMENT when no node of this program runs such a machine. */
  assertMachine(name: string): void {
    const known = Object.keys(this.#ports.machines)
    if (known.includes(name)) return
    const message = `there is no state machine ${name}; the nodes have ${known.join(', ')}`
    throw new ClustorError('ERR_INVALID_ARGUMENT', message, { fields: { machine: name } })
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

  #follow(): void {
    const { members, authority, config, logger, obey, onProblem } = this.#ports
    const state = authority.currentState
    if (state === null) return
    this.#followError = null
    obey(state)
    const number = ++this.#arrivedCount
    this.#following = this.#firstOpened
      .then(() => members.follow(state))
      .then(() => (this.#writtenNumber = Math.max(this.#writtenNumber, number)))
      .then(
        () => {
          // Of the states that have shared a write, only the last one matters.
          if (this.#writtenNumber !== number) return
          // An open partition serves clients, among them those whose revocation is still to be replayed.
          if (members.knowsRules) this.#directoryReconciler.want(this.#heldHere(state))
        },
        (error: unknown) => {
          this.#followError = asClustorError(withDiskCode(error))
          onProblem(this.#followError)
        },
      )
    if (authority.isLeaving && !this.#wasLeaving) logger?.info({}, leaves(config.nodeId))
    this.#wasLeaving = authority.isLeaving
  }

  async #followAgain(): Promise<void> {
    if (this.#followError === null) return
    this.#follow()
    await this.#following
    const error = this.#followError as ClustorError | null
    if (error !== null) throw error
  }

  /** What follows by itself, one thing at a time. */
  async #tend(): Promise<void> {
    const isLeader = this.#ports.host.get(controlPartition)?.status().role === 'leader'
    const ofLeader = isLeader ? this.#choreOfLeader() : null
    const state = this.#ports.authority.currentState
    const change = ofLeader ?? (state && announcement(state, this.#ports.members))
    if (change !== null) await this.decide(change, { timeoutMs: choreTimeoutMs })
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
      this.#prerequisite() ??
      identification(this.state, this.#ports.members) ??
      this.#farewell() ??
      this.#vacancy()
    )
  }

  #vacancy(): ControlChange | null {
    const state = this.#ports.authority.currentState
    if (state === null) return null
    const views = state.nodes
      .filter((each) => each.state === 'active' && !this.#reaches(each.replica))
      .map(({ node }) => ({ node, bytes: 0, whyNot: 'does not answer' }))
    return vacancyMove(state, views)
  }

  #reaches(replica: ReplicaId): boolean {
    return replica === this.#ports.members.self || this.#ports.isConnected(replica)
  }

  /** The leaving nodes that must still hear `_control`: one that leads another partition would not learn whom to hand it to.
   *  @returns null if no node is leaving. */
  #leavingFollowers(): readonly ReplicaId[] | null {
    const leaving = this.state.nodes.filter(({ state }) => state === 'leaving')
    if (leaving.length === 0) return null
    const held = this.#replicasIn(this.#ports.host.ofUser())
    return leaving.map(({ replica }) => replica).filter((id) => held.has(id) && this.#reaches(id))
  }

  /** The members of these partitions and of the sleeping ones, and the holders of all placed ones. */
  #replicasIn(partitions: readonly Partition[]): ReadonlySet<ReplicaId> {
    const configurations = partitions.map((each) => memberIds(each.status().configuration))
    const sleeping = this.#ports.host.sleepers.notes().map(([, { members }]) => members)
    const placed = this.state.partitions.filter(({ replicas }) => replicas !== null)
    return new Set(
      [...configurations, ...sleeping, ...placed.map((each) => each.holders.replicas)].flat(),
    )
  }

  /** Deletes expired copies, and forgets the logs of partitions that can no longer be undeleted. */
  async #tidy(): Promise<void> {
    const { host, authority, copies } = this.#ports
    const state = authority.currentState
    if (state === null) return
    const mayReturn = (name: string, created: number): boolean =>
      created === 0 ||
      partitionIn(state, name)?.created === created ||
      state.deleted.some((each) => each.created === created) ||
      fateOf(state, { name, created }) === 'unknown'
    await host.logs.prune((name, created) => !mayReturn(name, created))
    await copies.emptyTrash()
  }

  /** A node that leaves is gone when it belongs to no partition any more. */
  #farewell(): ControlChange | null {
    const leaving = this.state.nodes.filter(({ state }) => state === 'leaving')
    if (leaving.length === 0) return null
    const own = [...this.#ports.partitions()]
    const sleeping = this.#ports.host.sleepers.notes().map(([name]) => name)
    const names = new Set([...own.map(({ name }) => name), ...sleeping])
    // Those that are not placed are on every node, so what is open here tells of them.
    const isComplete = this.state.partitions.every(
      (each) => each.replicas !== null || names.has(each.name),
    )
    if (!isComplete) return null
    const held = this.#replicasIn(own)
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
    .update(JSON.stringify({ ...change, views: undefined, note: undefined }))
    .digest('hex')

function isElectingItself(partition: Partition): boolean {
  const { leader, diskFull, replica, configuration } = partition.status()
  const voters = [...configuration.incoming, ...configuration.outgoing]
  return leader === null && diskFull === null && voters.length === 1 && voters[0] === replica
}
