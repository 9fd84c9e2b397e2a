/** The state of each partition on this node, in one map. Every report about them is a projection of that map. */
import { ClustorError } from '../../base/errors.js'
import type { Partition } from '../../replica/replica.js'
import type { PartitionStatus } from '../../replica/status/partition-status.js'
import type { FailedReplicaFacts, ReopeningFacts, RollbackFacts } from '../../telemetry/facts.js'
import { isRollbackConflict } from '../replicas/fence-peers.js'
import type { LogRepair, Repair } from '../replicas/repairs.js'
import type { OpenSlots } from './open-slots.js'
import type { RunningPartition } from './running-partition.js'
import { SupervisedPartition } from './supervised-partition.js'
import type { PartitionRequest, SupervisorPorts } from './supervised-partition.js'
import { failureIn, hasFailedToOpen, isUnderWay } from './transitions.js'
import type { PartitionState } from './transitions.js'

/** Why a replica does not serve, as far as waiting will not change that. */
export interface Outage {
  readonly error: ClustorError
  /** For how long the attempts to open it again have failed; Infinity if none is made. */
  readonly failingMs: number
  /** How long ago the last attempt that has failed began. */
  readonly attemptAgeMs: number
  /** Brings the next attempt forward. */
  hasten(): void
}

export class Supervisor {
  readonly openSlots: OpenSlots
  readonly #ports: SupervisorPorts
  readonly #byName = new Map<string, SupervisedPartition>()
  /** An index of those that are not asleep, so that periodic tasks pass over thousands of sleepers. */
  readonly #awake = new Set<SupervisedPartition>()
  readonly #opening = new Set<SupervisedPartition>()
  readonly #failureCounts = new Map<string, number>()
  #isClosed = false

  constructor(ports: Omit<SupervisorPorts, 'onState' | 'onFault'>) {
    this.openSlots = ports.openSlots
    this.#ports = {
      ...ports,
      onState: (partition) => this.#index(partition),
      onFault: ({ code }) =>
        this.#failureCounts.set(code, (this.#failureCounts.get(code) ?? 0) + 1),
    }
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  /** @throws ERR_CLOSED */
  assertOpen(): void {
    if (this.#isClosed) throw new ClustorError('ERR_CLOSED', 'the node was closed')
  }

  get(name: string): SupervisedPartition | undefined {
    return this.#byName.get(name)
  }

  /** @throws ERR_CLOSED; ERR_INVALID_ARGUMENT when the partition is open already. */
  assertMayOpen(name: string): void {
    this.assertOpen()
    if (this.has(name))
      throw new ClustorError('ERR_INVALID_ARGUMENT', `partition ${name} is open already`)
  }

  /** The partition of a request, which enters the map with its first event. @throws as `assertMayOpen`. */
  partitionFor(request: PartitionRequest): SupervisedPartition {
    this.assertMayOpen(request.name)
    return this.#byName.get(request.name) ?? new SupervisedPartition(request, this.#ports)
  }

  /** Undefined while a partition sleeps, waits for its cluster or closes: then it cannot be restarted. */
  getAwake(name: string): SupervisedPartition | undefined {
    const partition = this.#byName.get(name)
    const kind = partition?.state.kind
    return kind === 'asleep' || kind === 'awaiting-cluster' || kind === 'closing'
      ? undefined
      : partition
  }

  /** Whether a partition has a replica here, is on its way to, or sleeps. */
  has(name: string): boolean {
    const state = this.#byName.get(name)?.state
    return state !== undefined && !hasFailedToOpen(state)
  }

  /** The same, or a timer will open it. */
  isHandled(name: string): boolean {
    return this.has(name) || this.#byName.get(name)?.state.kind === 'retrying'
  }

  all(): Iterable<SupervisedPartition> {
    return this.#byName.values()
  }

  awake(): SupervisedPartition[] {
    return [...this.#awake]
  }

  /** Of those that wait for the cluster or open their files, and so are about to take descriptors. */
  get openingCount(): number {
    return this.#opening.size
  }

  /** Including those that are being woken. */
  get sleepingCount(): number {
    const waking = this.awake().filter(({ sleeper }) => sleeper !== null)
    return this.#byName.size - this.#awake.size + waking.length
  }

  /** Including the replicas that have stopped, and still have their files. */
  running(): RunningPartition[] {
    // Periodic tasks call this, and flatMap is several times slower.
    return this.awake()
      .map(({ running }) => running)
      .filter((running) => running !== undefined)
  }

  /** Resolves when one partition of the cluster, or else each, has run or waits for other nodes. @throws why one has not. */
  async settled(name?: string): Promise<void> {
    const partitions = this.awake().filter(
      ({ spec, state }) =>
        spec.name === (name ?? spec.name) && 'caller' in state && state.caller === 'cluster',
    )
    for (const outcome of await Promise.allSettled(partitions.map((each) => each.settled())))
      if (outcome.status === 'rejected') throw outcome.reason
  }

  /** Closes all, and opens none any more. */
  async close(): Promise<void> {
    this.#isClosed = true
    const closing = this.awake().map((partition) => partition.shutDown())
    await Promise.all([...closing, ...Array.from(this.all(), ({ closed }) => closed)])
  }

  /** Names of those that wait for the cluster, or whose logs are being recovered or replaced. */
  opening(): string[] {
    return this.awake().flatMap(({ spec, state, sleeper }) => {
      const isHidden = state.kind === 'opening' && sleeper?.seemsAsleep === true
      return isUnderWay(state) && !isHidden ? spec.name : []
    })
  }

  /** The handles whose replicas do not run yet. */
  pendingHandles(): Partition[] {
    return this.awake().flatMap(({ pendingHandle }) => pendingHandle ?? [])
  }

  /** Undefined unless the replica awaits its new copy, or is being refilled. */
  pendingRepair(name: string): Repair | undefined {
    const repair = this.#byName.get(name)?.repair ?? undefined
    return repair?.row.state === 'done' ? undefined : repair
  }

  /** Since the node was opened. */
  repairs(): LogRepair[] {
    const rows: LogRepair[] = []
    for (const { repairRow } of this.all()) if (repairRow !== null) rows.push(repairRow)
    return rows
  }

  /** The replicas that could not be opened, and those that prove a loss. */
  failures(): FailedReplicaFacts[] {
    return this.awake().flatMap(({ spec, state }) => {
      if (state.kind !== 'retrying' && state.kind !== 'stopped') return []
      const { error, finding } = state.failure
      const isLoss = finding?.log === 'contradicted' && state.running !== undefined
      const isListed = isLoss || (state.running === undefined && !isRollbackConflict(error))
      return isListed ? { partition: spec.name, error: error.message, isLoss } : []
    })
  }

  /** The last status of each replica that has stopped, and could not be opened again. */
  lastStatuses(): PartitionStatus[] {
    return this.awake().flatMap(({ spec, state }) => {
      const status = hasFailedToOpen(state) ? state.failure.last?.status : undefined
      return status ? { ...status, leaderlessMs: this.leaderlessMs(spec.name) } : []
    })
  }

  /** The replicas that have recently failed for a cause that may pass. */
  reopenings(): ReopeningFacts[] {
    return this.awake().flatMap(({ spec, state, reopening }) => {
      const recent = reopening?.recent ?? null
      if (recent === null) return []
      const [isScheduled, isRunning] = [state.kind === 'retrying', state.kind === 'running']
      const { error, count } = recent
      return { partition: spec.name, error: error.message, count, isScheduled, isRunning }
    })
  }

  /** How often replicas have stopped or could not be opened, by error code. */
  get failureCounts(): ReadonlyMap<string, number> {
    return this.#failureCounts
  }

  /** The rollbacks on this node that a majority does not have yet. */
  rollbacks(): RollbackFacts[] {
    return this.awake().flatMap(({ spec, state }) => {
      const conflict = state.kind === 'stopped' ? (conflictOf(state)?.message ?? null) : null
      const isFencing = state.kind === 'opening' && state.isFencing
      const isPending = conflict !== null || isFencing || checkBarrier(state) !== null
      return isPending ? { partition: spec.name, conflict } : []
    })
  }

  /** As in a replica's status. It goes on rising while a replica that has stopped cannot be reopened. */
  leaderlessMs(name: string): number {
    const partition = this.#byName.get(name)
    if (partition?.running !== undefined) return partition.running.replica.status().leaderlessMs
    const last = partition && failureIn(partition.state)?.last
    return last ? Math.round(last.status.leaderlessMs + performance.now() - last.atMs) : 0
  }

  /** Null while the replica runs, is being examined or repaired, or waits for space. */
  outage(name: string): Outage | null {
    const partition = this.#byName.get(name)
    const failure = partition && failureIn(partition.state)
    if (!failure) return null
    const [{ state, running, reopening }, nowMs] = [partition, performance.now()]
    const { error, recovery, finding, sinceMs } = failure
    const awaitsLogWatch = running !== undefined && recovery === 'examine' && finding === null
    if (state.kind === 'stopped' ? awaitsLogWatch : sinceMs === null) return null
    return {
      error,
      failingMs: sinceMs === null ? Infinity : nowMs - sinceMs,
      attemptAgeMs: nowMs - (reopening?.failedAttemptMs ?? -Infinity),
      hasten: () => reopening?.hasten(),
    }
  }

  #index(partition: SupervisedPartition): void {
    const { spec, state } = partition
    if (state.kind !== 'absent') this.#byName.set(spec.name, partition)
    else if (this.#byName.get(spec.name) === partition) this.#byName.delete(spec.name)
    if (state.kind === 'absent' || state.kind === 'asleep') this.#awake.delete(partition)
    else this.#awake.add(partition)
    if (state.kind === 'awaiting-cluster' || state.kind === 'opening') this.#opening.add(partition)
    else this.#opening.delete(partition)
  }
}

/** A conflict is examined again after each change of `_control`, and counts until that has ended. */
export function conflictOf(state: PartitionState): ClustorError | null {
  const error = failureIn(state)?.error
  return error !== undefined && isRollbackConflict(error) ? error : null
}

/** Lifts the write barrier of a rollback that a majority has. @returns why writes are still refused. */
export const checkBarrier = (state: PartitionState): ClustorError | null =>
  state.kind === 'running' ? (state.running.barrier?.check(state.running.replica) ?? null) : null
