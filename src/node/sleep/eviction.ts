/** Closes the least recently used tenants when the node nears its limit of descriptors or memory (docs/explanation/sleep.md).
 *
 *  For Raft that is a restart, which needs no agreement. The members are asked only whether a caller needs the partition, and silence
 *  means no. They then close too, because a replica that stayed open would wake this one again. */
import { setTimeout as pause } from 'node:timers/promises'

import { backoffMs } from '../../base/backoff.js'
import type { ReplicaId } from '../../base/ids.js'
import { memberIds } from '../../raft/membership.js'
import type { Replica } from '../../replica/replica.js'
import type { PartitionStatus } from '../../replica/status/partition-status.js'
import { heapUse, memoryUse } from '../../telemetry/process-resources.js'
import type { RunningPartition } from '../partitions/running-partition.js'
import { canSleep } from '../partitions/running-partition.js'
import type { Duty } from '../replicas/sleep-note.js'
import { storeResults } from './closing-steps.js'
import type { IdlePartitions, IdlePorts } from './idle-partitions.js'
import { evictionVerdictOf, hasLastingCaller, obstacleInFiles } from './obstacles.js'
import type { WakeScheduler } from './wake-scheduler.js'
import type { SleepChannel, SleepMessage } from './sleep-messages.js'

interface EvictionParts {
  readonly channel: SleepChannel
  readonly idle: Pick<IdlePartitions, 'close' | 'wakePeers'>
  readonly wakeScheduler: Pick<WakeScheduler, 'demand' | 'isVisiting' | 'endVisitsIf'>
}

/** What is known of one open replica. Its times are monotonic. */
interface Recency {
  appliedIndex: number
  /** When it was last seen to have applied entries, or to be needed. */
  activeMs: number
  membershipChangeCount: number
  /** When it was opened, or its members were last seen to have changed. */
  reconfiguredMs: number
  /** How often in a row it could not be evicted, and until when it is not tried again. */
  refusalCount: number
  retryMs: number
}

/** The members that have not answered yet. */
interface Poll {
  readonly missing: Set<ReplicaId>
  readonly end: (isNeeded: boolean) => void
}

const pollMs = 250
/** How long a tenant must have been unused: when a call has to wait for its descriptors, when the node's own work lacks room, and
 *  when a resource is merely near its limit. */
const idleMsMin = { call: 50, work: 1_000, near: 10_000 }
/** A resource is near its limit from this share on, which is below the share at which `clustor why` warns. */
const nearShare = 0.75
/** Memory is freed late, so each second evicts only this share of the open tenants. */
const sharePerSecond = 1 / 20
const evictionsMax = 16
const answerMsMax = 1_000
/** How long an eviction waits for a snapshot, and for a leader's upload and durability proof. */
const storeMsMax = 500
/** Nodes see the same call at times that differ by less. */
const toleranceMs = 100
/** A change of members that has made no progress for this long waits for a node, and is resumed later. */
const reconfigureMs = 3_000
/** The call that has opened a tenant ends within this time, even if it has to wait for the other members and an election. */
const firstCallMsMax = 5_000
const retryDelays = { msMin: 50, msMax: 2_000 }
/** The order of the candidates is kept for this long, because sorting thousands for each eviction would cost too much. */
const orderMs = 50

export class Eviction {
  readonly #ports: IdlePorts
  readonly #parts: EvictionParts
  readonly #recency = new WeakMap<Replica, Recency>()
  readonly #polls = new Map<string, Poll>()
  /** The partitions that this node is evicting, until their files are closed. */
  readonly #underWay = new Set<string>()
  /** The most recently used first. */
  #order = { candidates: [] as { running: RunningPartition; usedMs: number }[], untilMs: 0 }
  #nextSecondMs = 0

  constructor(ports: IdlePorts, parts: EvictionParts) {
    this.#ports = ports
    this.#parts = parts
    parts.channel.listen((from, message) => this.#receive(from, message))
  }

  start(): void {
    const { openSlots } = this.#ports.host.supervisor
    openSlots.events.on('demand', () => this.#makeRoom())
    openSlots.waitOnlyWhile(() => this.#expectsRoom())
    this.#ports.tasks.every('evict unused partitions', pollMs, () => this.#poll())
  }

  /** Evicts one partition, unless it is needed. */
  async evict(name: string): Promise<void> {
    const running = this.#runningOf(name)
    if (running !== undefined && this.#dutiesOf(running) !== null) await this.#evict(running)
  }

  #poll(): void {
    const { host } = this.#ports
    if (!host.budget.isEnabled) return
    this.#parts.wakeScheduler.endVisitsIf((name) => this.#waitsForAbsentVoters(name))
    this.#makeRoom()
    const nowMs = performance.now()
    if (nowMs < this.#nextSecondMs) return
    this.#nextSecondMs = nowMs + 1_000
    const tenants = host.running().filter(canSleep)
    for (const each of tenants) this.#usedMsOf(each)
    if (tenants.length === 0) return
    const isNear = [host.budget.use, heapUse(), ...memoryUse()].some(
      (use) => use !== undefined && use.used >= nearShare * (use.limit ?? Infinity),
    )
    if (isNear) this.#evictOldest(Math.ceil(tenants.length * sharePerSecond), idleMsMin.near)
  }

  /** Keeps room for the openings that are due, and one more. A tenant that is in use would come back at once, so it gives way only
   *  to an opening that cannot begin otherwise. */
  #makeRoom(): void {
    const { budget, supervisor } = this.#ports.host
    const { demand } = supervisor.openSlots
    const lack = 1 + demand + this.#parts.wakeScheduler.demand - budget.roomFor('work')
    if (lack <= this.#underWay.size) return
    this.#evictOldest(lack - this.#underWay.size, idleMsMin.work)
    const waitingCount = demand - budget.roomFor('call') - this.#underWay.size
    if (waitingCount > 0) this.#evictOldest(waitingCount, idleMsMin.call)
  }

  /** Whether a tenant is closing, or is about to be free. One that has been open for longer and is not being evicted is in use. */
  #expectsRoom(): boolean {
    const nowMs = performance.now()
    const isPassing = (running: RunningPartition): boolean => {
      if (nowMs >= this.#recencyOf(running.replica).reconfiguredMs + firstCallMsMax) return false
      const status = running.replica.status()
      return !hasLastingCaller({ ...running, status, horizonMs: Date.now() }, this.#ports)
    }
    return this.#underWay.size > 0 || this.#ports.host.running().filter(canSleep).some(isPassing)
  }

  #evictOldest(count: number, idleMs: number): void {
    const nowMs = performance.now()
    if (nowMs >= this.#order.untilMs) {
      const tenants = this.#ports.host.running().filter(canSleep)
      const timed = tenants.map((running) => ({ running, usedMs: this.#usedMsOf(running) }))
      const candidates = timed.sort((a, b) => a.usedMs - b.usedMs).reverse()
      this.#order = { candidates, untilMs: nowMs + orderMs }
    }
    const { candidates } = this.#order
    const endSize = Math.min(evictionsMax, this.#underWay.size + count)
    while (this.#underWay.size < endSize) {
      const oldest = candidates.at(-1)
      if (oldest === undefined || nowMs - oldest.usedMs < idleMs) return
      candidates.pop()
      const { running } = oldest
      const { replica } = running
      if (this.#runningOf(replica.name) !== running || this.#underWay.has(replica.name)) continue
      if (nowMs < this.#recencyOf(replica).retryMs) continue
      if (nowMs - this.#usedMsOf(running) < idleMs) continue
      if (this.#dutiesOf(running) === null) this.#postpone(replica)
      else this.#evict(running).catch(this.#ports.onProblem)
    }
  }

  async #evict(running: RunningPartition): Promise<void> {
    const { host } = this.#ports
    const { replica, created, service } = running
    const [partition, usedMs] = [replica.name, service.usedMs]
    if (this.#underWay.has(partition)) return
    this.#underWay.add(partition)
    try {
      const members = memberIds(replica.status().configuration)
      const [isNeeded] = await Promise.all([this.#ask(running, members), this.#store(running)])
      const isUnused = this.#runningOf(partition) === running && service.usedMs === usedMs
      const duties = isUnused && !isNeeded ? this.#dutiesOf(running) : null
      if (duties === null) {
        this.#postpone(replica)
        return
      }
      this.#parts.channel.send(members, { kind: 'evicted', partition, created })
      this.#parts.idle.close(running, duties)
      await host.supervisor.get(partition)?.closed
    } finally {
      this.#underWay.delete(partition)
    }
    this.#makeRoom()
  }

  /** @returns whether a member has said that it needs the partition. */
  #ask(running: RunningPartition, members: readonly ReplicaId[]): Promise<boolean> {
    const { isConnected, members: cluster } = this.#ports
    const partition = running.replica.name
    const asked = members.filter((id) => id !== cluster.self && isConnected(id))
    if (asked.length === 0) return Promise.resolve(false)
    const idleMs = Math.round(performance.now() - this.#usedMsOf(running))
    const lacksLeader = !running.replica.subscriptions.hasLeader
    return new Promise((resolve) => {
      const end = (isNeeded: boolean): void => {
        clearTimeout(timer)
        this.#polls.delete(partition)
        resolve(isNeeded)
      }
      const timer = setTimeout(end, answerMsMax, false).unref()
      this.#polls.set(partition, { missing: new Set(asked), end })
      this.#parts.channel.send(asked, { kind: 'evict', partition, idleMs, lacksLeader })
    })
  }

  #receive(from: ReplicaId, message: SleepMessage): void {
    const { kind, partition } = message
    const poll = this.#polls.get(partition)
    if (kind === 'needed') poll?.end(true)
    if (kind === 'unused' && poll?.missing.delete(from) && poll.missing.size === 0) poll.end(false)
    if (kind === 'evict') this.#answer(from, message).catch(this.#ports.onProblem)
    if (kind === 'evicted') this.#follow(partition, message.created)
  }

  async #answer(
    to: ReplicaId,
    { partition, idleMs, lacksLeader }: Extract<SleepMessage, { kind: 'evict' }>,
  ): Promise<void> {
    const running = this.#runningOf(partition)
    const ownIdleMs = performance.now() - (running?.service.usedMs ?? -Infinity)
    // The asking node does not see the calls that this one answers alone.
    const wasUsed = ownIdleMs + toleranceMs < idleMs
    // Otherwise slow nodes would each close their replica just before the other's has opened.
    const isAwaited = lacksLeader && this.#ports.host.sleepers.isOpening(partition)
    const isNeeded = wasUsed || isAwaited || this.#isNeeded(partition)
    if (running !== undefined && !isNeeded) await this.#store(running)
    this.#parts.channel.send([to], { kind: isNeeded ? 'needed' : 'unused', partition })
  }

  /** Another member has evicted its replica. A caller may have come since this node answered. */
  #follow(partition: string, created: number): void {
    const { host } = this.#ports
    const running = this.#runningOf(partition)
    if (this.#isNeeded(partition)) this.#parts.idle.wakePeers(partition)
    else if (running === undefined) host.sleepers.cancelPeerWake(partition)
    else if (running.created === created) {
      const duties = this.#dutiesOf(running)
      if (duties !== null) this.#parts.idle.close(running, duties)
    }
  }

  /** Whether a caller or the work of this node needs the partition open on all its nodes. */
  #isNeeded(partition: string): boolean {
    const { sleepers, supervisor } = this.#ports.host
    if (this.#parts.wakeScheduler.isVisiting(partition) || sleepers.isWakingForItself(partition))
      return true
    const running = supervisor.getAwake(partition)?.running
    if (running === undefined || running.replica.isStopped) return false
    return !canSleep(running) || this.#verdictOf(running, running.replica.status()) === 'needed'
  }

  /** What the replica would still owe if it were closed now; null if it must stay open. */
  #dutiesOf(running: RunningPartition): readonly Duty[] | null {
    if (this.#parts.wakeScheduler.isVisiting(running.replica.name)) return null
    const status = running.replica.status()
    const verdict = this.#verdictOf(running, status)
    if (verdict === 'needed' || verdict === 'busy') return null
    try {
      return obstacleInFiles(running, status) === null ? verdict : null
    } catch {
      // The next use of the file reports the error.
      return null
    }
  }

  /** Whether a leader could be evicted, and its change of members waits for voters that are down. */
  #waitsForAbsentVoters(partition: string): boolean {
    const running = this.#runningOf(partition)
    if (running === undefined) return false
    const status = running.replica.status()
    const verdict = this.#verdictOf(running, status)
    if (!Array.isArray(verdict) || !verdict.includes('members')) return false
    const { reconciler, isConnected } = this.#ports
    const { voters = [] } = reconciler.expected(status) ?? {}
    const missing = voters.filter((voter) => !status.configuration.incoming.includes(voter))
    return missing.length > 0 && !missing.some(isConnected)
  }

  #verdictOf(
    running: RunningPartition,
    status: PartitionStatus,
  ): ReturnType<typeof evictionVerdictOf> {
    const verdict = evictionVerdictOf({ ...running, status, horizonMs: Date.now() }, this.#ports)
    const { reconfiguredMs } = this.#recencyOf(running.replica)
    const isReconfigured =
      Array.isArray(verdict) &&
      verdict.includes('members') &&
      performance.now() < reconfiguredMs + reconfigureMs
    return isReconfigured ? 'needed' : verdict
  }

  /** An upload or a proof that is not stored in time stays owed. A snapshot that is under way keeps the replica open. */
  async #store(running: RunningPartition): Promise<void> {
    const ended = new AbortController()
    const late = pause(storeMsMax, undefined, { signal: ended.signal, ref: false })
    await Promise.race([storeResults(running, this.#ports), late.catch(() => undefined)])
    ended.abort()
  }

  #postpone(replica: Replica): void {
    const [recency, nowMs] = [this.#recencyOf(replica), performance.now()]
    recency.retryMs = nowMs + backoffMs(retryDelays, recency.refusalCount++)
    recency.activeMs = nowMs
  }

  #usedMsOf({ replica, service }: RunningPartition): number {
    return Math.max(service.usedMs, this.#recencyOf(replica).activeMs)
  }

  #recencyOf(replica: Replica): Recency {
    const nowMs = performance.now()
    const { membershipChangeCount } = replica
    const { appliedIndex } = replica.readLocal(() => null)
    const recency = this.#recency.get(replica) ?? {
      ...{ appliedIndex, activeMs: nowMs, membershipChangeCount, reconfiguredMs: nowMs },
      ...{ refusalCount: 0, retryMs: 0 },
    }
    this.#recency.set(replica, recency)
    if (appliedIndex !== recency.appliedIndex)
      Object.assign(recency, { appliedIndex, activeMs: nowMs, refusalCount: 0 })
    if (membershipChangeCount !== recency.membershipChangeCount)
      Object.assign(recency, { membershipChangeCount, reconfiguredMs: nowMs })
    return recency
  }

  /** Undefined unless it is a tenant that can sleep, and its replica runs. */
  #runningOf(partition: string): RunningPartition | undefined {
    const state = this.#ports.host.supervisor.get(partition)?.state
    const running = state?.kind === 'running' ? state.running : undefined
    return running && canSleep(running) && !running.replica.isStopped ? running : undefined
  }
}
