import type { Fence, FenceChange } from '../../apply/fence.js'
import { ClustorError } from '../../base/errors.js'
import type { ReplicaId } from '../../base/ids.js'
import { invalidArgument, isPosition } from '../../base/values.js'
import { lockMachine } from '../../client/cluster-lock.js'
import { readPartitionName } from '../../config/settings.js'
import type {
  AdministrationOptions,
  ClusterAdministration,
  RollbackPreview,
  RollbackRequest,
  RolledBack,
  PartitionRow,
  RebalanceReport,
} from '../../control-plane/administration.js'
import type { ControlChange } from '../../control-plane/control-command.js'
import type { ControlPartition } from '../../control-plane/control-state.js'
import { membersOf } from '../../control-plane/wanted-members.js'
import type { ControlMap } from '../../transport/wire/control-codec.js'
import type { ClusterKeys } from './cluster-keys.js'
import { isInternal } from '../common/partition-settings.js'
import { unlessControlUnavailable } from '../common/request-notes.js'
import type { RequestNotes } from '../common/request-notes.js'
import type { ClusterMembers } from '../members/cluster-members.js'
import type { PeerNetwork } from '../members/peer-network.js'
import type { RollbackPlan, Rollbacks } from '../recovery/rollback.js'
import type { Authority } from './authority.js'
import { notesOf } from './control-notes.js'
import type { ControlPlane } from './control-plane.js'
import { forCalls } from '../../client/for-calls.js'
import type { ForCalls } from '../../client/for-calls.js'
import type { CopyCensus } from './copy-census.js'
import type { LeaderCalls } from './leader-calls.js'
import type { NodeOverrides } from './node-overrides.js'
import type { PartitionHost } from '../partitions/partition-host.js'
import { withSilentNodes } from './placement-views.js'
import { noControl } from './no-control.js'
import { registerWithOwnDirectory } from './own-directory.js'
import type { PlacementViews } from './placement-views.js'
import { RebalanceRun } from './rebalance-run.js'
import type { RebalancePorts } from './rebalance-run.js'
import type { SleepingPartitions } from './sleeping-partitions.js'
import { until } from './until.js'
import type { Upgrades } from './upgrades.js'

/** What the operations need from their node. */
export interface ClusterOperationsPorts extends Pick<RebalancePorts, 'survey' | 'logger'> {
  readonly dataDir: string
  readonly members: ClusterMembers
  /** Null while the cluster has no `_control`. */
  readonly control: () => ControlPlane | null
  readonly authority: Authority
  readonly leaderCalls: LeaderCalls
  readonly host: PartitionHost
  readonly views: PlacementViews
  readonly census: CopyCensus
  readonly sleeping: SleepingPartitions
  readonly upgrades: Upgrades
  readonly rollbacks: Rollbacks
  readonly staleScope: () => 'replica' | 'node'
  /** Null without the option `adopt`. */
  readonly adoption: { finalize(options: AdministrationOptions): Promise<readonly string[]> } | null
  readonly keys: ClusterKeys
  readonly overrides: NodeOverrides
  readonly isConnected: (replica: ReplicaId) => boolean
  readonly call: (address: string, request: ControlMap) => Promise<ControlMap>
  readonly callReplica: PeerNetwork['callReplica']
  /** Ends with the node. */
  readonly signal: AbortSignal
}

type Registration = Extract<ControlChange, { kind: 'create-partition' | 'undelete-partition' }>
type Named = { readonly partition: string } & AdministrationOptions
type Request<Call extends keyof ClusterAdministration> = Parameters<ClusterAdministration[Call]>[0]

/** Three copies survive the loss of one node. */
const replicasDefault = 3
const replicasMax = 7
/** That a message lists. */
const namesMax = 20
const ledTimeoutMs = 30_000
/** For one question to a leader, where the call can do without the answer. */
const confirmMs = 1_000
/** Copies of data take their time. */
export const longTimeoutMs = 10 * 60_000

/** What people and programs ask of the partitions of a cluster. */
export class PartitionOperations {
  readonly #ports: ClusterOperationsPorts

  constructor(ports: ClusterOperationsPorts) {
    this.#ports = ports
  }

  async partitions(): Promise<readonly PartitionRow[]> {
    const { host, views, authority } = this.#ports
    const [led, sleeping] = await Promise.all([views.leaders(), this.#ports.sleeping.all()])
    const rows = authority.state.partitions.map((each): PartitionRow => {
      const { leader = null, voters, waitsFor = null, frozen = null } = led.get(each.name) ?? {}
      const nodes = membersOf(authority.state, each).map(({ node }) => node)
      const { name: partition, machine, routingEpoch } = each
      const seen = { leader, voters: voters ?? each.holders.replicas.length, waitsFor, frozen }
      const sleeper = leader === null ? sleeping.get(partition) : undefined
      const asleep = sleeper && {
        isAsleep: true,
        voters: sleeper.voters.length,
        frozen: sleeper.frozen,
      }
      return { partition, machine, nodes, routingEpoch, ...seen, ...asleep }
    })
    const known = new Set(rows.map(({ partition }) => partition))
    const own = host.ofUser().filter(({ name }) => !known.has(name))
    return [...rows, ...own.map((each) => this.#rowOfOwn(each.name))]
  }

  async createPartition({
    partition: name,
    machine,
    replicas,
    ...options
  }: Request<'createPartition'>): Promise<void> {
    const control = this.control()
    readPartitionName(name, 'createPartition')
    if (machine === lockMachine) this.#ports.authority.assertMayUse('cluster-locks')
    else control.assertMachine(machine)
    assertReplicas(replicas)
    if (replicas !== undefined) this.#ports.authority.assertMayUse('placement')
    const views = await this.#ports.views.nodes()
    const wanted = {
      replicas: replicas === 0 ? null : (replicas ?? replicasDefault),
      atLeast: replicas ?? 1,
      views: replicas === undefined ? withSilentNodes(views, replicasDefault) : views,
    }
    await this.#register({ kind: 'create-partition', name, machine, ...wanted }, options)
    await this.#untilLed(name, options)
    // `_control` takes the creation of an existing partition for a repetition.
    const found = this.#ports.authority.partition(name)?.replicas
    if (replicas === undefined || found === undefined || found === wanted.replicas) return
    const message = `partition ${name} already exists with ${found === 1 ? '1 replica' : `${found ?? 'all'} replicas`}, not ${wanted.replicas ?? 'all'}; the number cannot be changed`
    throw new ClustorError('ERR_INVALID_ARGUMENT', message, { fields: { partition: name } })
  }

  async movePartition({
    partition: name,
    from,
    to,
    timeoutMs = longTimeoutMs,
    ...options
  }: Request<'movePartition'>): Promise<void> {
    const control = this.control()
    // `_control` takes a move from a node without a copy for a repetition, which a mistyped name is not.
    if (
      this.#ports.members.named(from).length === 0 &&
      this.#ports.authority.partition(name)?.members.includes(from) !== true
    ) {
      const message = `partition ${name} stays where it is: the cluster has no node ${from}`
      throw new ClustorError('ERR_PLACEMENT_REFUSED', message)
    }
    await control.decide({ kind: 'move-partition', name, from, to }, { ...options, timeoutMs })
    await until(
      async () => (await control.hearsAll()) && this.#ports.authority.isSettled(name),
      { timeoutMs, signal: this.#ports.signal },
      async () => {
        const why = (await this.#ports.views.leaders()).get(name)?.waitsFor ?? 'its leader'
        return `the move of ${name} to ${to} waits: ${why}`
      },
    )
  }

  async rebalance({
    timeoutMs = longTimeoutMs,
  }: AdministrationOptions = {}): Promise<RebalanceReport> {
    return await new RebalanceRun(this.#ports, this.control(), { timeoutMs }).run()
  }

  async previewRebalance(): Promise<RebalanceReport> {
    return await new RebalanceRun(this.#ports, this.control(), { timeoutMs: longTimeoutMs }).plan()
  }

  async deletePartition({ partition: name, ...options }: Named): Promise<void> {
    const control = this.control()
    const endMs = performance.now() + (options.timeoutMs ?? Infinity)
    await control.decide({ kind: 'delete-partition', name }, options)
    // Otherwise this node's next `replicate` could return the deleted partition. The answer must still reach the caller in time.
    const waitMs = Math.floor(Math.min(confirmMs, (endMs - performance.now()) / 2))
    if (waitMs > 0) await control.catchUp(waitMs)
  }

  async freezePartition(
    request: Request<'freezePartition'>,
  ): Promise<{ readonly fenceEpoch: number }> {
    return { fenceEpoch: await this.#changeFence('freeze', request) }
  }

  async thawPartition(request: Request<'thawPartition'>): Promise<void> {
    await this.#changeFence('thaw', request)
  }

  /** The node that restores the backup must hold the partition; any other passes the request on. */
  async rollBackPartition(request: RollbackRequest): Promise<RolledBack> {
    const { members, rollbacks, isConnected, callReplica } = this.#ports
    const { partition: name, timeoutMs = longTimeoutMs } = request
    const endMs = performance.now() + timeoutMs
    using _awake = this.#ports.host.sleepers.pin(name)
    const plan = await this.#planRollback(request)
    const { holders } = plan
    if (holders.some(({ replica }) => replica === members.self)) {
      const notes = this.notesOf('rollback', request, [request.index, request.atMs])
      const rolledBack = await rollbacks.run(plan, request, notes)
      await rollbacks.untilReplicated(plan, rolledBack, endMs - performance.now())
      return rolledBack
    }
    const holder = holders.find(({ replica }) => isConnected(replica))
    if (holder === undefined)
      throw new ClustorError('ERR_UNAVAILABLE', `no node of ${name} is reachable`)
    const given = Object.entries(request).filter(([, value]) => value !== undefined)
    const call = { call: 'roll-back', request: Object.fromEntries(given) }
    // Another node of this cluster made it.
    return (await callReplica(holder.replica, call, timeoutMs)) as unknown as RolledBack
  }

  async previewRollback(request: RollbackRequest): Promise<RollbackPreview> {
    return this.#ports.rollbacks.preview(await this.#planRollback(request), request)
  }

  async undeletePartition({ partition: name, ...options }: Named): Promise<void> {
    const control = this.control()
    await control.hearsAll()
    const present = this.#ports.authority.partition(name)
    if (present !== undefined && control.state.deleted.some((each) => each.name === name)) {
      const message = `another partition is called ${name} by now, so the deleted one cannot come back; its files are in trash/ on its nodes for a day`
      throw new ClustorError('ERR_INVALID_ARGUMENT', message, { fields: { partition: name } })
    }
    const deleted = control.state.deleted.findLast((each) => each.name === name)
    if (deleted !== undefined) await this.#assertRecoverable(deleted)
    await this.#register({ kind: 'undelete-partition', name }, options)
    await this.#untilLed(name, options)
  }

  async markTenant({ partition: name, ...options }: Named): Promise<void> {
    await this.control().decide({ kind: 'mark-tenant', name }, options)
  }

  /** @throws ERR_CONTROL_UNAVAILABLE without one. */
  protected control(): ControlPlane {
    const control = this.#ports.control()
    if (control !== null) return control
    throw noControl(this.#ports.members)
  }

  /** @param target the arguments that a repetition must share. */
  protected notesOf(
    call: string,
    request: Named,
    target: readonly unknown[] = [],
  ): RequestNotes | null {
    return notesOf(this.#ports.control(), this.#ports.authority, { ...request, call, target })
  }

  /** Nobody leads a name that was mistyped, however long one waits. @throws ERR_INVALID_ARGUMENT; ERR_UNAVAILABLE */
  protected async assertExists(name: string): Promise<void> {
    const { host } = this.#ports
    const control = this.#ports.control()
    const isKnown = (): boolean =>
      host.supervisor.has(name) || this.#ports.authority.partition(name) !== undefined
    // It may have been created through another node a moment ago.
    if (!isKnown() && (await control?.hearsAll()) === false && !isKnown()) throw notCaughtUp(name)
    // Before the cluster is founded, a partition that the program has opened has no replica yet.
    if (isKnown() || (control === null && this.#ports.members.belonging === null)) return
    const all = [...this.#ports.authority.state.partitions, ...host.ofUser()]
    const known = [...new Set(all.map((each) => each.name))]
    const others = known.length > namesMax ? `${known.length} others` : known.join(', ') || 'none'
    const message = `there is no partition ${name}; there are ${others}`
    // Not ERR_PARTITION_UNKNOWN, with which clients go on to ask the next node.
    throw new ClustorError('ERR_INVALID_ARGUMENT', message, { fields: { partition: name } })
  }

  async #planRollback(request: RollbackRequest): Promise<RollbackPlan> {
    const { partition: name } = request
    const control = this.control()
    this.#ports.authority.assertMayUse('fenced-histories')
    if (!(await control.hearsAll()) && this.#ports.authority.partition(name) === undefined)
      throw notCaughtUp(name)
    await this.assertExists(name)
    const known = this.#ports.authority.partition(name)
    if (known === undefined || this.#ports.staleScope() === 'node') throw cannotRollBack(name)
    assertRollbackTarget(request)
    const holders = this.#ports.authority.holdersOf(name)
    const asksLeader = this.#ports.authority.mayUse('exact-recovery')
    return { ...known, holders, asksLeader, voterCount: control.placement.voterCountOf(known) }
  }

  /** A partition that came back without its files would be listed and never serve. @throws ERR_PLACEMENT_REFUSED */
  async #assertRecoverable(deleted: ControlPartition): Promise<void> {
    const { name, replicas, holders } = deleted
    const { nodes } = this.control().state
    const present = holders.replicas.filter((id) => nodes.some(({ replica }) => replica === id))
    const isHeld = replicas === null || present.length > 0
    if (isHeld && (await this.#ports.census.hasCopy(deleted))) return
    const message = isHeld
      ? `partition ${name} stays deleted: no running node has its files. Start the nodes that held it and try again, or restore it from a backup`
      : `partition ${name} stays deleted: the nodes that held it (${deleted.members.join(', ')}) have left the cluster. Its files are in trash/ of their data directories`
    throw new ClustorError('ERR_PLACEMENT_REFUSED', message, { fields: { partition: name } })
  }

  async #changeFence(
    kind: FenceChange['kind'],
    request: Request<'freezePartition'>,
  ): Promise<number> {
    const { partition, fenceEpoch = 0, timeoutMs } = request
    const { leaderCalls } = this.#ports
    const control = this.#ports.control()
    // A replica of an older version could not read the entry.
    if (control !== null) this.#ports.authority.assertMayUse('placement')
    await this.assertExists(partition)
    const notes = fenceEpoch === 0 ? this.notesOf(kind, request) : null
    const { epoch, isOver } =
      notes === null
        ? { epoch: fenceEpoch, isOver: false }
        : await this.#fixFenceEpoch(kind, request, notes)
    if (isOver) return epoch
    return Number(
      (await leaderCalls.run(partition, { call: 'fence', kind, epoch }, timeoutMs))['epoch'],
    )
  }

  /** The freeze that all attempts of a request mean. A late one must not end a later freeze, freeze again after a thaw, or change a
   *  new partition of the same name. */
  async #fixFenceEpoch(
    kind: FenceChange['kind'],
    { partition, timeoutMs }: Named,
    notes: RequestNotes,
  ): Promise<{ readonly epoch: number; readonly isOver: boolean }> {
    const confirmed = await this.#ports.leaderCalls.run(partition, { call: 'confirm' }, timeoutMs)
    // Another node of this cluster made it.
    const { epoch, isFrozen } = confirmed['fence'] as Fence
    const created = Number(confirmed['created'] ?? 0)
    const wanted = kind === 'freeze' && !isFrozen ? epoch + 1 : epoch
    const firstOf = async (name: string, value: number): Promise<number> =>
      (await notes.keep(name, value).catch(unlessControlUnavailable)) ?? value
    const isNamesake = (await firstOf('created', created)) !== created
    const first = await firstOf('epoch', wanted)
    // With the epoch 0, a thaw before the first freeze would end any later one.
    return { epoch: first, isOver: isNamesake || first < wanted || first === 0 }
  }

  #register(change: Registration, options: AdministrationOptions): Promise<void> {
    const { members, dataDir, authority, signal } = this.#ports
    const limit = { timeoutMs: options.timeoutMs ?? ledTimeoutMs, signal }
    const control = this.control()
    const registrar = { node: members.own.node, dataDir, authority, control, limit }
    return registerWithOwnDirectory(change.name, registrar, () => control.decide(change, options))
  }

  /** Resolves when a majority follows a leader, and the partition is open here if it is to be (but see `forCalls`). */
  async #untilLed(name: string, options: AdministrationOptions & ForCalls): Promise<void> {
    const { timeoutMs } = options
    const { leaderCalls, host, members } = this.#ports
    const control = this.control()
    using _awake = host.sleepers.pin(name)
    if (this.#ports.authority.partition(name) === undefined) await control.hearsAll()
    if (this.#ports.authority.holdersOf(name).some(({ replica }) => replica === members.self)) {
      const missing = (): string =>
        host.get(name) === undefined ? `is not open on ${members.own.node}` : 'has no leader'
      const isLedElsewhere = (): Promise<boolean> =>
        leaderCalls.run(name, { call: 'confirm' }, confirmMs).then(
          () => true,
          () => false,
        )
      await until(
        // One that was deleted a moment ago may still be open under the name.
        () => {
          host.sleepers.beginWake(name, 'work')
          if (options[forCalls] === true && control.isLeftToOthers(name)) return isLedElsewhere()
          return (
            members.held[name] === this.#ports.authority.partition(name)?.created &&
            (host.get(name)?.status().leader ?? null) !== null
          )
        },
        { timeoutMs: timeoutMs ?? ledTimeoutMs, signal: this.#ports.signal },
        () => `partition ${name} exists, but ${missing()}`,
      )
    }
    // Leaders of older versions do not know the question.
    if (!this.#ports.authority.mayUse('placement')) return
    const confirm = (): Promise<unknown> => leaderCalls.run(name, { call: 'confirm' }, timeoutMs)
    await confirm().catch((error: unknown) => {
      // Right after a delete, the leader of before may be closing only now.
      if (error instanceof ClustorError && error.code === 'ERR_CLOSED') return confirm()
      throw error
    })
  }

  /** A partition that the program opens itself. */
  #rowOfOwn(name: string): PartitionRow {
    const { host, members } = this.#ports
    const status = host.get(name)?.status()
    const incoming = status?.configuration.incoming ?? []
    const nodes = incoming.map((id) => members.get(id)?.node ?? `replica ${id}`)
    const leader = status?.leader ?? null
    const row = { partition: name, machine: null, leader, voters: incoming.length, nodes }
    return { ...row, routingEpoch: 0, waitsFor: null, frozen: null }
  }
}

const cannotRollBack = (partition: string): ClustorError =>
  new ClustorError(
    'ERR_INVALID_ARGUMENT',
    isInternal(partition)
      ? `${partition} cannot be rolled back: it would forget nodes, partitions and revocations that exist`
      : `${partition} cannot be rolled back while the cluster runs, because its program manages it. Use the program's own restore command, or stop the nodes and use clustor backup restore --as replace`,
    { fields: { partition } },
  )

function assertRollbackTarget({ index, atMs, retainLogMs, endsEpoch }: RollbackRequest): void {
  for (const [name, value] of Object.entries({ index, atMs, retainLogMs, endsEpoch })) {
    if (value !== undefined && !isPosition(value))
      throw invalidArgument(name, value, 'a whole number that is not negative')
  }
  if ((index ?? atMs) !== undefined) return
  // The backup follows the log, so its end is no state to go back to.
  throw new ClustorError('ERR_INVALID_ARGUMENT', 'a rollback needs an index or a time')
}

function assertReplicas(replicas: number | undefined): void {
  if (replicas === undefined) return
  if (Number.isInteger(replicas) && replicas >= 0 && replicas <= replicasMax) return
  const message = `a partition has 1 to ${replicasMax} replicas, or 0 for one on every node; not ${replicas}`
  throw new ClustorError('ERR_INVALID_ARGUMENT', message, { fields: { replicas } })
}

function notCaughtUp(partition: string): ClustorError {
  const message = `this node has not caught up with its cluster, and does not know ${partition} yet; try again`
  return new ClustorError('ERR_UNAVAILABLE', message, { fields: { partition } })
}
