/** Puts idle partitions to sleep. The leader finishes what only an open partition can do, asks the members that it reaches, and closes
 *  with them if all agree (docs/explanation/sleep.md). */
import { backoffMs } from '../../base/backoff.js'
import type { ClustorError } from '../../base/errors.js'
import type { ReplicaId } from '../../base/ids.js'
import { memberIds } from '../../raft/membership.js'
import type { Replica } from '../../replica/replica.js'
import type { PartitionStatus } from '../../replica/status/partition-status.js'
import type { TaskGroup } from '../common/task-group.js'
import { canSleep } from '../partitions/running-partition.js'
import type { RunningPartition } from '../partitions/running-partition.js'
import { typedMachineOf } from '../partitions/typed-replica.js'
import type { Duty, SleepNote } from '../replicas/sleep-note.js'
import type { CircumstancePorts, Circumstances } from './circumstances.js'
import { snapshotSteps, storingSteps } from './closing-steps.js'
import type { ClosingStep } from './closing-steps.js'
import { evictionVerdictOf, obstacleInFiles, obstacleOf } from './obstacles.js'
import type { ObstaclePorts } from './obstacles.js'
import type { WakeScheduler } from './wake-scheduler.js'
import type { Position, SleepChannel, SleepChannelPorts, SleepMessage } from './sleep-messages.js'

export interface IdlePorts
  extends Omit<CircumstancePorts, 'host'>, SleepChannelPorts, ObstaclePorts {
  readonly tasks: TaskGroup
  readonly isConnected: (replica: ReplicaId) => boolean
  readonly onProblem: (error: ClustorError) => void
}

interface IdleParts {
  readonly circumstances: Circumstances
  readonly channel: SleepChannel
  readonly wakeScheduler: Pick<WakeScheduler, 'enqueue' | 'isVisiting'>
}

/** What is known of one open replica. Its times are monotonic, except `checkedMs`. */
interface Idleness {
  /** Null while it has been open only for the node's own work, or for a peer: then it need not wait for further calls. */
  usedMs: number | null
  /** Until then, what happens to it is taken for that work. */
  ownWorkUntilMs: number
  /** See SleepNote. */
  checkedMs: number
  /** With which it last slept. */
  note: SleepNote | null
  /** Those of the last attempt. */
  circumstances: string | null
  nextAttemptMs: number
  attemptCount: number
  isPreparing: boolean
  /** What the last attempt has found. */
  obstacleInFiles: string | null
  /** The question that the leader has asked last, and who has not agreed yet. */
  poll: { readonly position: Position; readonly missing: Set<ReplicaId> } | null
  nextCallMs: number
}

const lookMs = 250
const attemptDelays = { msMin: 500, msMax: 10_000 }
/** Activations and migrations arrive as calls of a client. */
const ownWorkMs = 3_000
/** A replica without a leader calls the others this often. A learner has no other way to wake them. */
const callMs = 2_000
/** A sleep that ends sooner is not worth an election. */
const sleepMsMin = 3_000
/** Of a node at one time, so that thousands that were opened together do not all compare and close together. */
const attemptsPerLookMax = 16
const preparingMax = 8

export class IdlePartitions {
  readonly #ports: IdlePorts
  readonly #circumstances: Circumstances
  readonly #channel: SleepChannel
  readonly #wakeScheduler: IdleParts['wakeScheduler']
  readonly #idleness = new WeakMap<Replica, Idleness>()
  #preparingCount = 0

  constructor(ports: IdlePorts, { circumstances, channel, wakeScheduler }: IdleParts) {
    const { events } = ports.host.sleepers
    this.#ports = ports
    this.#circumstances = circumstances
    this.#channel = channel
    this.#wakeScheduler = wakeScheduler
    channel.listen((from, message) => this.#receive(from, message))
    // The others open their replicas meanwhile, and not only when the first vote is asked for.
    events.on('waking', (partition) => this.wakePeers(partition))
    events.on('woken', (replica, note, cause) => {
      const isForWork = { usedMs: null, ownWorkUntilMs: performance.now() + ownWorkMs }
      const noted = { note, checkedMs: note?.checkedMs ?? 0 }
      Object.assign(this.#idlenessOf(replica), noted, cause !== 'use' && isForWork)
    })
  }

  start(): void {
    this.#ports.tasks.every('put idle partitions to sleep', lookMs, () => this.#look())
  }

  /** What keeps this node's replica awake, as a phrase. Null if nothing does, or only the other replicas can tell. */
  keptAwakeBy(status: PartitionStatus): string | null {
    const { host, authority, config, members } = this.#ports
    const running = host.supervisor.get(status.partition)?.running
    if (running === undefined) return null
    if (!canSleep(running))
      return running.isTenant
        ? 'its kind of state machine'
        : 'not being a tenant since this node started'
    if (!authority.mayUse('sleeping-partitions')) return 'an upgrade that is not finalized'
    const idleness = this.#idleness.get(running.replica)
    const obstacle = this.#obstacleOf(running, status)
    if (obstacle !== null) return obstacle
    if (config.options.leaseMs > 0) return 'the option leaseMs'
    if (config.options.quiesceCreatedMs === 0) return 'a quiesceCreatedMs of 0'
    if (!idleness || !this.#isUnused(idleness, performance.now()))
      return 'a call within sleepAfterMs'
    if (idleness.obstacleInFiles !== null) return idleness.obstacleInFiles
    if (status.leader === null) return 'the lack of a leader'
    const [step] = this.#stepsLeft(running, idleness, status).filter(({ isDue }) => isDue)
    if (step !== undefined) return step.phrase
    if (status.role !== 'leader') return null
    const nameOf = (id: ReplicaId): string => members.addressOf(id)?.node ?? `replica ${id}`
    const missing = [...(idleness.poll?.missing ?? this.#absentMembers(status))].map(nameOf)
    if (missing.length > 0) return `${missing.join(', ')}, which has not agreed`
    return running.replica.activity.rests ? null : 'messages between its replicas'
  }

  /** A replica that was down may know only members that have left since. `_control` knows their successors.
   *  @param canWait nobody waits for the partition, so a node without room may wake it in turn. */
  wakePeers(partition: string, canWait = false): void {
    const { authority, host } = this.#ports
    const { running, sleeper } = host.supervisor.get(partition) ?? {}
    const members = running ? memberIds(running.replica.status().configuration) : []
    const holders = authority.holdersOf(partition).map(({ replica }) => replica)
    const all = new Set([...members, ...(sleeper?.note?.members ?? []), ...holders])
    this.#channel.send([...all], { kind: 'wake', partition, ...(canWait && { canWait }) })
  }

  /** Closes a replica that is evicted. Work that its circumstances call for may not have begun, so its note keeps the earlier ones. */
  close(running: RunningPartition, duties: readonly Duty[]): void {
    const { note, checkedMs } = this.#idlenessOf(running.replica)
    const owed = duties.length > 0 && { duties, sinceMs: note?.owed?.sinceMs ?? Date.now() }
    const circumstances = note?.circumstances ?? ''
    this.#sleep(running, { checkedMs, circumstances, ...(owed && { owed }) })
  }

  #look(): void {
    const { host, authority } = this.#ports
    if (!authority.mayUse('sleeping-partitions')) return
    const nowMs = performance.now()
    const due: [RunningPartition, Idleness][] = []
    for (const running of host.running().filter(canSleep)) {
      const { replica } = running
      const idleness = this.#update(running, nowMs)
      if (replica.isStopped) continue
      if (!replica.subscriptions.hasLeader) this.#callPeers(running, idleness, nowMs)
      const isDue = nowMs >= idleness.nextAttemptMs && this.#isUnused(idleness, nowMs)
      if (isDue && replica.activity.leads && replica.activity.rests) due.push([running, idleness])
    }
    due.sort(([, a], [, b]) => a.nextAttemptMs - b.nextAttemptMs)
    for (const each of due.slice(0, attemptsPerLookMax)) this.#attempt(...each, nowMs)
  }

  /** A leader also counts what it did not hear of as a call: a program may use a `Partition` directly. */
  #update({ replica, service }: RunningPartition, nowMs: number): Idleness {
    const idleness = this.#idlenessOf(replica)
    const { leads, rests } = replica.activity
    const isOwnWork = idleness.isPreparing || nowMs < idleness.ownWorkUntilMs
    const isCalled = service.takeUse() && !(isOwnWork && idleness.usedMs === null)
    const isActive = leads && !rests && !isOwnWork && idleness.usedMs !== null
    if (isCalled || isActive) Object.assign(idleness, { usedMs: nowMs, attemptCount: 0 })
    return idleness
  }

  #idlenessOf(replica: Replica): Idleness {
    const nowMs = performance.now()
    const idleness = this.#idleness.get(replica) ?? {
      ...{ usedMs: nowMs, ownWorkUntilMs: 0, checkedMs: 0, isPreparing: false, poll: null },
      ...{ nextAttemptMs: 0, attemptCount: 0, nextCallMs: nowMs + callMs, obstacleInFiles: null },
      note: null,
      circumstances: this.#circumstances.of(replica.name),
    }
    this.#idleness.set(replica, idleness)
    return idleness
  }

  #isUnused({ usedMs }: Idleness, nowMs: number): boolean {
    return usedMs === null || nowMs - usedMs >= this.#ports.config.options.sleepAfterMs
  }

  #callPeers(running: RunningPartition, idleness: Idleness, nowMs: number): void {
    if (nowMs < idleness.nextCallMs) return
    idleness.nextCallMs = nowMs + callMs
    const { replica, service } = running
    const subject = { ...running, status: replica.status(), horizonMs: 0 }
    const canWait =
      this.#ports.host.budget.isEnabled &&
      nowMs >= service.usedMs + 2 * callMs &&
      !this.#wakeScheduler.isVisiting(replica.name) &&
      evictionVerdictOf(subject, this.#ports) !== 'needed'
    this.wakePeers(replica.name, canWait)
  }

  #attempt(running: RunningPartition, idleness: Idleness, nowMs: number): void {
    const { members, isConnected } = this.#ports
    const { replica } = running
    idleness.nextAttemptMs = nowMs + backoffMs(attemptDelays, idleness.attemptCount++)
    idleness.poll = null
    // The tasks that act on a change get a moment to begin.
    const before = idleness.circumstances
    idleness.circumstances = this.#circumstances.of(replica.name)
    const status = replica.status()
    if (idleness.circumstances !== before || !this.#isReady(running, idleness, status)) return
    if (this.#absentMembers(status).length > 0) return
    const reached = memberIds(status.configuration).filter(
      (id) => id !== members.self && isConnected(id),
    )
    const position = positionOf(running, status)
    idleness.poll = { position, missing: new Set(reached) }
    this.#channel.send(reached, { kind: 'ask', partition: replica.name, ...position })
    this.#conclude(running, idleness)
  }

  /** The members that are down, and must be waited for. Only anchors would tell a returning member what it has missed, and with
   *  `answerBeforeSync` there are none. */
  #absentMembers({ configuration }: PartitionStatus): ReplicaId[] {
    const { members, isConnected, config } = this.#ports
    if (!config.options.answerBeforeSync) return []
    return memberIds(configuration).filter((id) => id !== members.self && !isConnected(id))
  }

  #conclude(running: RunningPartition, idleness: Idleness): void {
    const { poll, checkedMs } = idleness
    if (poll === null || poll.missing.size > 0) return
    idleness.poll = null
    const { partition, configuration, role, quiesced } = running.replica.status()
    if (role !== 'leader' || !quiesced || !this.#agrees(running, poll.position)) return
    const message = { kind: 'sleep', partition, ...poll.position, checkedMs } as const
    this.#channel.send(memberIds(configuration), message)
    this.#sleep(running, { checkedMs })
  }

  #receive(from: ReplicaId, message: SleepMessage): void {
    const { host } = this.#ports
    const { partition } = message
    if (message.kind === 'wake') {
      const hasRoom = (): boolean => host.budget.roomFor('work') > host.supervisor.openSlots.demand
      if (message.canWait !== true || hasRoom()) host.sleepers.beginWake(partition, 'peer')
      else this.#wakeScheduler.enqueue(partition)
      return
    }
    if (!('term' in message)) return
    const running = host.supervisor.getAwake(partition)?.running
    if (running === undefined || running.replica.isStopped || !canSleep(running)) return
    if (message.kind === 'agree') {
      const idleness = this.#idlenessOf(running.replica)
      if (idleness.poll === null || !isSamePosition(idleness.poll.position, message)) return
      idleness.poll.missing.delete(from)
      this.#conclude(running, idleness)
      return
    }
    // If the leader closes anyway, that wakes this replica, and its campaign or its call wakes the others.
    if (!this.#agrees(running, message)) return
    if (message.kind === 'sleep') this.#sleep(running, { checkedMs: message.checkedMs })
    else this.#channel.send([from], { ...message, kind: 'agree' })
  }

  #agrees(running: RunningPartition, position: Position): boolean {
    const nowMs = performance.now()
    const [idleness, status] = [this.#update(running, nowMs), running.replica.status()]
    return (
      isSamePosition(positionOf(running, status), position) &&
      this.#isUnused(idleness, nowMs) &&
      this.#isReady(running, idleness, status)
    )
  }

  /** Begins what is left to do, if nothing else is in the way. */
  #isReady(running: RunningPartition, idleness: Idleness, status: PartitionStatus): boolean {
    if (idleness.isPreparing || this.#obstacleOf(running, status) !== null) return false
    idleness.obstacleInFiles = obstacleInFiles(running, status)
    if (idleness.obstacleInFiles !== null) return false
    const steps = this.#stepsLeft(running, idleness, status)
    const isDue = steps.some((step) => step.isDue)
    if (isDue) this.#prepare(steps, idleness)
    return !isDue
  }

  #obstacleOf(running: RunningPartition, status: PartitionStatus): string | null {
    const horizonMs = Date.now() + Math.max(this.#ports.config.options.sleepAfterMs, sleepMsMin)
    return obstacleOf({ ...running, status, horizonMs }, this.#ports)
  }

  /** The periodic tasks would do these too, but only if the partition stayed open until their turn. */
  #stepsLeft(
    running: RunningPartition,
    idleness: Idleness,
    status: PartitionStatus,
  ): ClosingStep[] {
    const [{ config, comparisons }, { replica }] = [this.#ports, running]
    const snapshots = snapshotSteps(replica, status)
    if (status.role !== 'leader') return snapshots
    const comparison: ClosingStep = {
      phrase: 'a comparison of its replicas',
      isDue: Date.now() >= idleness.checkedMs + config.options.scrubPassMs,
      run: async () => {
        if (config.options.compareIntervalMs > 0) await comparisons.compare(replica.name)
        idleness.checkedMs = Date.now()
      },
    }
    const storing = storingSteps(running, this.#ports)
    return [...(comparison.isDue ? [comparison] : []), ...snapshots, ...storing]
  }

  #prepare(steps: readonly ClosingStep[], idleness: Idleness): void {
    if (this.#preparingCount >= preparingMax) {
      idleness.attemptCount = 0
      return
    }
    const run = async (): Promise<void> => {
      for (const step of steps) await step.run()
    }
    const end = (): void => {
      this.#preparingCount -= 1
      idleness.isPreparing = false
      idleness.ownWorkUntilMs = performance.now() + ownWorkMs
    }
    this.#preparingCount += 1
    idleness.isPreparing = true
    // Each step reports its own failure, and a later attempt repeats it.
    run().then(end, end)
  }

  #sleep(
    running: RunningPartition,
    work: Pick<SleepNote, 'checkedMs' | 'owed'> & { readonly circumstances?: string },
  ): void {
    const { replica, created, log, register, service } = running
    const { anchor, configuration, fence, log: files, snapshots } = replica.status()
    const typed = typedMachineOf(replica)
    const dueMs = typed?.timers.nextDueMs ?? Infinity
    this.#ports.host.sleepers.putToSleep(replica.name, {
      created,
      anchor: { incarnation: log.recovered.incarnation, epoch: register.epoch, ...anchor },
      members: memberIds(configuration),
      voters: configuration.incoming,
      machine: service.machine,
      frozen: fence.isFrozen ? fence.epoch : null,
      bytes: files.diskBytes + (snapshots?.bytes ?? 0),
      fileBytes: typed?.state.file?.bytes ?? 0,
      version: typed?.activation.version ?? 0,
      timerMs: dueMs === Infinity ? null : dueMs,
      circumstances: this.#circumstances.of(replica.name) ?? '',
      ...work,
    })
  }
}

const positionOf = ({ created }: RunningPartition, status: PartitionStatus): Position => ({
  created,
  term: status.term,
  index: status.lastIndex,
})

const isSamePosition = (a: Position, b: Position): boolean =>
  a.created === b.created && a.term === b.term && a.index === b.index
