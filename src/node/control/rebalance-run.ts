/** Carries out a rebalance: first the moves, a few at a time, and then the transfers of leadership.
 *
 *  A run stores nothing of its own. A move that was decided is in `_control` and completes without it, and the rest follows from the
 *  placements again. So any node can continue an interrupted run, and runs that overlap notice each other's moves and plan again. */
import { setImmediate as nextTurn, setTimeout as pause } from 'node:timers/promises'

import type { Fence } from '../../apply/fence.js'
import { ClustorError, messageOf } from '../../base/errors.js'
import type { ReplicaId } from '../../base/ids.js'
import type {
  MemberRow,
  RebalanceReport,
  RebalanceStep,
} from '../../control-plane/administration.js'
import type { ControlState } from '../../control-plane/control-state.js'
import { readList } from '../../control-plane/known-member.js'
import { planRebalance } from '../../control-plane/rebalance-plan.js'
import type { Computation } from '../../control-plane/spread.js'
import { membersOf } from '../../control-plane/wanted-members.js'
import type { Logger } from '../../telemetry/logger.js'
import { nodeClosed } from '../common/node-closed.js'
import type { ClusterMembers } from '../members/cluster-members.js'
import type { Authority } from './authority.js'
import type { BalanceSurvey } from './balance-survey.js'
import type { ControlPlane } from './control-plane.js'
import type { LeaderCalls } from './leader-calls.js'
import type { PlacementViews } from './placement-views.js'

export interface RebalancePorts {
  readonly members: Pick<ClusterMembers, 'self' | 'named'>
  readonly authority: Authority
  readonly leaderCalls: Pick<LeaderCalls, 'run'>
  readonly survey: Pick<BalanceSurvey, 'take'>
  readonly views: Pick<PlacementViews, 'leaders'>
  readonly isConnected: (replica: ReplicaId) => boolean
  readonly logger: Logger | undefined
  /** Ends with the node. */
  readonly signal: AbortSignal
}

export interface RebalanceLimits {
  readonly timeoutMs: number
  /** Once it returns false, the run fails with ERR_ABORTED. */
  readonly isWanted?: () => boolean
  /** Transfers a leadership only while every voter stores entries. The target may reach fewer voters than the leader does, and voters
   *  that store nothing could elect it without letting it commit. A run that repeats would cause that outage again and again. */
  readonly needsAllVoters?: boolean
}

/** In the whole cluster, including moves that others have asked for. */
const movesAtOnce = 3
/** Free space, mounts and leaders change. */
const planAgeMsMax = 30_000
/** Time for an election, and for the new leader to hear from its followers. */
const readyMs = 3_000
const lookMs = 50
const sliceMs = 10
/** Under load a healthy follower always lacks the newest entries. */
const lagEntriesMax = 1_000
/** Of one partition in one run. Elections may undo transfers for as long as a cluster is overloaded. */
const transfersMax = 3

export class RebalanceRun {
  readonly #ports: RebalancePorts
  readonly #control: ControlPlane
  readonly #limits: RebalanceLimits
  readonly #startMs = performance.now()
  readonly #done: RebalanceStep[] = []
  /** Why a step of a partition could not be taken. Later plans leave it where it is. */
  readonly #obstacles = new Map<string, string>()
  readonly #transferCounts = new Map<string, number>()
  /** What the current plan was made for, with the moves of this run since then. */
  #basis: { readonly nodes: unknown; readonly atMs: number; epochSum: number } | null = null
  #unsettled: { readonly state: ControlState; readonly names: readonly string[] } | null = null

  constructor(ports: RebalancePorts, control: ControlPlane, limits: RebalanceLimits) {
    this.#ports = ports
    this.#control = control
    this.#limits = limits
  }

  /** What is left to do. @throws ERR_CONTROL_UNAVAILABLE; ERR_GATE_CLOSED */
  async plan(): Promise<RebalanceReport> {
    if (!(await this.#control.hearsAll()))
      throw this.#ports.signal.aborted ? nodeClosed() : noQuorum()
    this.#ports.authority.assertMayUse('rebalancing')
    const { state } = this.#control
    const { nodes, partitions } = await this.#ports.survey.take(state)
    if (this.#ports.signal.aborted) throw nodeClosed()
    this.#basis = { nodes: state.nodes, atMs: performance.now(), epochSum: epochSumOf(state) }
    const planning = planRebalance({
      nodes,
      partitions: partitions.map((each) => ({
        ...each,
        obstacle: each.obstacle ?? this.#obstacles.get(each.partition) ?? null,
      })),
    })
    return await inSlices(planning)
  }

  /** Resolves when a new plan has no step. @throws ERR_TIMEOUT; ERR_CONTROL_UNAVAILABLE; ERR_CLOSED */
  async run(): Promise<RebalanceReport> {
    const first = await this.plan()
    for (let plan = first; ; plan = await this.plan()) {
      const moves = plan.steps.filter(({ kind }) => kind === 'move')
      // A move may change a leader, so transfers are planned once all have ended.
      if (moves.length > 0) await this.#take(moves)
      else if (this.#moving().length > 0) await this.#until(() => this.#moving().length === 0)
      else if (plan.steps.length > 0) await this.#take(plan.steps)
      else return this.#report(first, plan)
    }
  }

  /** Ends early when the plan no longer holds. */
  async #take(steps: readonly RebalanceStep[]): Promise<void> {
    for (const [position, step] of steps.entries()) {
      await this.#until(() => {
        const moving = this.#moving()
        return moving.length < movesAtOnce && !moving.includes(step.partition)
      })
      const obstacle = await this.#obstacleTo(step)
      const isOld = position > 0 && performance.now() - (this.#basis?.atMs ?? 0) > planAgeMsMax
      if (isOld || !this.#isAsPlanned(step)) return
      const failure = obstacle ?? (await this.#attempt(step))
      if (failure !== null) {
        this.#obstacles.set(step.partition, failure)
        return
      }
    }
  }

  #isAsPlanned({ to }: RebalanceStep): boolean {
    const { state } = this.#control
    const isSame = state.nodes === this.#basis?.nodes && epochSumOf(state) === this.#basis.epochSum
    return isSame && this.#reaches(this.#replicaOf(to))
  }

  /** Asks the partition's leader, which also covers a partition of which the plan knew only the placement. */
  async #obstacleTo(step: RebalanceStep): Promise<string | null> {
    const { partition } = step
    const { leaderCalls } = this.#ports
    const endMs = performance.now() + readyMs
    try {
      for (let firstIndex: number | undefined; ;) {
        const { fence, commitIndex } = await leaderCalls.run(
          partition,
          { call: 'confirm' },
          readyMs,
        )
        // Another node of this cluster made the answers.
        if ((fence as Fence).isFrozen) return 'is frozen'
        firstIndex ??= Number(commitIndex)
        const { members } = await leaderCalls.run(partition, { call: 'members' }, readyMs)
        const rows = readList(members) as readonly MemberRow[]
        const late =
          this.#lateNode(step, rows) ??
          this.#stalledVoter(step, rows, Number(commitIndex) - firstIndex)
        if (late === undefined) return null
        if (performance.now() > endMs) return `has a replica on ${late} that has not caught up`
        await pause(lookMs)
      }
    } catch (error) {
      if (this.#ports.signal.aborted) throw nodeClosed()
      return `has no leader that answers (${messageOf(error)})`
    }
  }

  /** A move needs every replica to be healthy. A transfer needs its target to be, because writes wait while that catches up. */
  #lateNode(
    { kind, partition, to }: RebalanceStep,
    rows: readonly MemberRow[],
  ): string | undefined {
    const needed = kind === 'move' ? this.#ports.authority.partition(partition)?.members : [to]
    const isHealthy = ({ role, isActive, lagEntries }: MemberRow): boolean =>
      role !== 'learner' && (lagEntries === 0 || (isActive && lagEntries <= lagEntriesMax))
    return needed?.find((node) => !rows.some((row) => row.node === node && isHealthy(row)))
  }

  /** See `needsAllVoters`. A voter that lacks no more than the entries committed during the check has all the earlier ones. */
  #stalledVoter(
    { kind }: RebalanceStep,
    rows: readonly MemberRow[],
    committedCount: number,
  ): string | undefined {
    if (kind === 'move' || this.#limits.needsAllVoters !== true) return undefined
    const row = rows.find(({ role, lagEntries }) => role === 'voter' && lagEntries > committedCount)
    return row && (row.node ?? `replica ${row.replica}`)
  }

  /** @returns why it was refused. */
  async #attempt(step: RebalanceStep): Promise<string | null> {
    const { kind, partition, from, to } = step
    const count = kind === 'move' ? 0 : (this.#transferCounts.get(partition) ?? 0) + 1
    if (count > transfersMax) return 'keeps changing its leader'
    this.#transferCounts.set(partition, count)
    try {
      await (kind === 'move' ? this.#move(step) : this.#transfer(step))
    } catch (error) {
      if (this.#ports.signal.aborted) throw nodeClosed()
      // Its outcome may be unknown, so the run cannot say what it has done.
      if (kind === 'move' && !(error instanceof ClustorError && !error.retryable)) throw error
      return `has refused a ${kind} (${messageOf(error)})`
    }
    this.#done.push(step)
    const what = kind === 'move' ? 'moving a replica' : 'transferred the leadership'
    this.#ports.logger?.info(
      { ...step },
      `rebalance: ${what} of ${partition} from ${from} to ${to}`,
    )
    return null
  }

  async #move({ partition: name, from, to }: RebalanceStep): Promise<void> {
    await this.#control.decideRepeatably({ kind: 'move-partition', name, from, to })
    if (this.#basis !== null) this.#basis.epochSum += 1
    if (!(await this.#control.hearsAll())) throw noQuorum()
  }

  async #transfer({ partition, to }: RebalanceStep): Promise<void> {
    const { leaderCalls } = this.#ports
    await leaderCalls.run(partition, { call: 'transfer', to: this.#replicaOf(to) })
    // The next plan must find the new leader.
    await leaderCalls.run(partition, { call: 'confirm' })
  }

  /** The partitions whose move is under way. One that waits for a node that is down does not hold up the others. */
  #moving(): readonly string[] {
    const { authority } = this.#ports
    const { state } = authority
    if (this.#unsettled?.state !== state) {
      const placed = state.partitions.filter(({ replicas }) => replicas !== null)
      const names = placed.map(({ name }) => name).filter((name) => !authority.isSettled(name))
      this.#unsettled = { state, names }
    }
    const absent = state.nodes.filter(({ replica }) => !this.#reaches(replica))
    return this.#unsettled.names.filter((name) => {
      const partition = authority.partition(name)
      return partition && !membersOf(state, partition).some((node) => absent.includes(node))
    })
  }

  async #until(holds: () => boolean): Promise<void> {
    const { timeoutMs, isWanted } = this.#limits
    for (;;) {
      if (this.#ports.signal.aborted) throw nodeClosed()
      if (isWanted?.() === false) throw new ClustorError('ERR_ABORTED', 'the rebalance was ended')
      if (performance.now() - this.#startMs > timeoutMs) throw await this.#timedOut()
      if (holds()) return
      await pause(lookMs)
    }
  }

  async #timedOut(): Promise<ClustorError> {
    const [moving] = this.#moving()
    const row = moving === undefined ? undefined : (await this.#ports.views.leaders()).get(moving)
    const why = row === undefined ? 'it has no leader' : (row.waitsFor ?? 'it is under way')
    const waits = moving === undefined ? '' : `, and waits for the move of ${moving}: ${why}`
    const message = `the rebalance has taken ${this.#done.length} steps in ${this.#limits.timeoutMs} ms${waits}. Moves that have begun continue; repeat the request for the rest`
    return new ClustorError('ERR_TIMEOUT', message, { outcome: 'unknown' })
  }

  #report(first: RebalanceReport, last: RebalanceReport): RebalanceReport {
    const nodes = last.nodes.map((each) => ({
      ...each,
      before: first.nodes.find(({ node }) => node === each.node)?.before ?? each.before,
    }))
    return { steps: this.#done, nodes, skipped: last.skipped }
  }

  #replicaOf(node: string): ReplicaId | undefined {
    return this.#ports.members.named(node).at(-1)?.replica
  }

  #reaches(replica: ReplicaId | undefined): boolean {
    const { members, isConnected } = this.#ports
    return replica !== undefined && (replica === members.self || isConnected(replica))
  }
}

/** A plan for thousands of partitions takes seconds, in which a blocked node would lose its leaderships. */
async function inSlices<Result>(computation: Computation<Result>): Promise<Result> {
  for (let endMs = performance.now() + sliceMs; ;) {
    const step = computation.next()
    if (step.done === true) return step.value
    if (performance.now() < endMs) continue
    await nextTurn()
    endMs = performance.now() + sliceMs
  }
}

/** Rises with each move. A new partition adds nothing, so that a stream of creations cannot starve a run. */
const epochSumOf = ({ partitions }: ControlState): number =>
  partitions.reduce((sum, { routingEpoch }) => sum + routingEpoch - 1, 0)

const noQuorum = (): ClustorError =>
  new ClustorError(
    'ERR_CONTROL_UNAVAILABLE',
    'a rebalance needs a majority of the voters of _control; clustor why shows which are down. It is safe to repeat',
    { outcome: 'unknown' },
  )
