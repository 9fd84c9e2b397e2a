import { existsSync } from 'node:fs'
import path from 'node:path'

import type { StateMachine } from '../../apply/state-machine.js'
import { ClustorError } from '../../base/errors.js'
import { asReplica } from '../../base/ids.js'
import { invariant } from '../../base/invariant.js'
import type { TimeCount } from '../../native/log-stats.js'
import type { Partition, Replica } from '../../replica/replica.js'
import { SystemTicks } from '../../replica/ticks.js'
import type { FailedReplicaFacts, ReopeningFacts, RollbackFacts } from '../../telemetry/facts.js'
import type { ResourceUse } from '../../telemetry/resource-table.js'
import type { PieceSource } from '../../transport/peer/pull.js'
import type { PartitionService } from '../../transport/wire/client-service.js'
import { readInteger, readText } from '../../transport/wire/control-codec.js'
import type { ControlMap } from '../../transport/wire/control-codec.js'
import type { KeyRing } from '../../wal/key-ring.js'
import { isInternal } from '../common/partition-settings.js'
import type { AnchorRow } from '../members/anchors.js'
import type { PartitionProof } from '../proofs/partition-proof.js'
import { isRollbackConflict } from '../replicas/fence-peers.js'
import { KnownLogs } from '../replicas/known-logs.js'
import { ReplicaLifecycle, stopped } from '../replicas/lifecycle.js'
import type { LifecyclePorts } from '../replicas/lifecycle.js'
import { watchLogs } from '../replicas/log-watch.js'
import { PartitionDisk } from '../replicas/partition-disk.js'
import type { LogRepair, Repair } from '../replicas/repairs.js'
import { retire } from '../replicas/retired-machines.js'
import type { SleepNote } from '../replicas/sleep-note.js'
import { anchorOf } from './anchor-of.js'
import type { ReplicaHost } from './create-replica.js'
import type { PartitionHostPorts } from './host-ports.js'
import { internalService } from './internal-service.js'
import { startPartition, stopPartition } from './running-partition.js'
import type { OpenPartitionOptions, RunningPartition } from './running-partition.js'
import { machineResources } from './key-value-host.js'
import { findNeededKeys } from './sleeper-keys.js'
import type { NeededKeys } from './sleeper-keys.js'
import { Sleepers } from './sleepers.js'
import { typedMachineOf } from './typed-replica.js'
import { StateBudget } from './state-budget.js'
import { DatabaseHost } from './database-host.js'
import { HistoryBudget } from './history-budget.js'

export type HostedReplica = ReplicaLifecycle<RunningPartition>

const trimMs = 500
const tendMs = 2_000

/** The table of a node's partitions. */
export class PartitionHost {
  readonly logs: KnownLogs
  readonly sleepers: Sleepers
  readonly #ports: PartitionHostPorts
  readonly #lifecyclePorts: LifecyclePorts
  readonly #shared: ReplicaHost
  readonly #replicas = new Map<string, HostedReplica>()
  readonly #failureCounts = new Map<string, number>()
  /** The last repair that a replica had completed when it fell asleep. */
  readonly #earlierRepairs = new Map<string, LogRepair>()
  /** Those that took the place of one with a rollback conflict, until they run. */
  readonly #afterConflict = new WeakSet<HostedReplica>()
  #keys: KeyRing | undefined
  /** Those that wait for a partition to be open. */
  #waiting: (() => void)[] = []
  #isClosed = false
  #rotationCount = 0

  constructor(ports: PartitionHostPorts) {
    const { config, members, tasks } = ports
    this.#ports = ports
    this.#keys = ports.keys
    this.logs = new KnownLogs(members)
    const [disk, keys] = [new PartitionDisk(ports.volumes), (): KeyRing | undefined => this.#keys]
    this.sleepers = new Sleepers({
      ...ports,
      keys,
      running: (name) => this.#replicas.get(name)?.running,
    })
    // Whoever waits for a partition that turns out to sleep has to wake it.
    this.sleepers.events.on('asleep', () => this.#wake())
    const ticks = new SystemTicks(config.options.tickMs)
    const stateBudget = new StateBudget(config.options.stateBytesMax)
    const historyBudget = new HistoryBudget()
    this.#shared = {
      ports,
      disk,
      keys,
      ticks,
      stateBudget,
      historyBudget,
      databases: new DatabaseHost(ports),
    }
    tasks.every('trim its watch history', trimMs, () =>
      historyBudget.rebalance(this.running().map(({ machine }) => machine)),
    )
    const onOldDirectory = (name: string): void => this.#distrustOthers(name)
    const countFailure = ({ code }: ClustorError): void => {
      this.#failureCounts.set(code, (this.#failureCounts.get(code) ?? 0) + 1)
    }
    this.#lifecyclePorts = { ...ports, logs: this.logs, disk, keys, onOldDirectory, countFailure }
    const logs = (): { name: string; log: RunningPartition['log']; isResting: boolean }[] =>
      [...this.#replicas].flatMap(([name, { state }]) =>
        state.kind === 'running'
          ? { name, log: state.running.log, isResting: state.running.replica.activity.rests }
          : [],
      )
    watchLogs(tasks, config.dataDir, logs, (name) => this.#unlinked(name))
    tasks.every('resume its repairs', tendMs, () => {
      for (const replica of this.#replicas.values()) {
        replica.tend()
        // Without writes, nothing else would lift it.
        checkBarrier(replica)
      }
    })
  }

  /** All of them, `_control` too. */
  all(): Replica[] {
    return this.running().map(({ replica }) => replica)
  }

  /** Without the node's own. */
  ofUser(): Partition[] {
    return this.all().filter(({ name }) => !isInternal(name))
  }

  resources(): ResourceUse[] {
    return machineResources(this.running(), this.#shared.stateBudget)
  }

  /** Names of those whose logs are being recovered or replaced. */
  opening(): string[] {
    return [...this.#replicas].flatMap(([name, { state }]) =>
      (state.kind === 'opening' && !this.sleepers.hides(name)) || state.kind === 'awaiting-removal'
        ? name
        : [],
    )
  }

  get(name: string): Partition | undefined {
    return this.sleepers.holds(name) ? undefined : this.#replicas.get(name)?.running?.replica
  }

  /** Whether a partition runs here, is on its way to, or sleeps. */
  has(name: string): boolean {
    return (
      this.sleepers.holds(name) || (this.#replicas.get(name)?.state.kind ?? 'failed') !== 'failed'
    )
  }

  /** The same, or it will be opened again without being asked for. */
  looksAfter(name: string): boolean {
    return this.has(name) || this.#replicas.get(name)?.reopening.isScheduled === true
  }

  lifecycleOf(name: string): HostedReplica | undefined {
    return this.#replicas.get(name)
  }

  /** Undefined unless the replica awaits its new copy, or is being refilled. */
  pendingRepair(name: string): Repair | undefined {
    const repair = this.#replicas.get(name)?.repair ?? undefined
    return repair?.row.state === 'done' ? undefined : repair
  }

  /** Since the node was opened. */
  repairs(): LogRepair[] {
    const open = [...this.#replicas.values()].flatMap(({ repair }) => repair?.row ?? [])
    const rows = new Map(this.#earlierRepairs)
    for (const row of [...this.sleepers.repairs(), ...open]) rows.set(row.partition, row)
    return [...rows.values()]
  }

  /** The replicas that could not be opened again, and those that prove a loss. */
  failures(): FailedReplicaFacts[] {
    return [...this.#replicas].flatMap(([partition, { state, loss }]) => {
      const error = loss ?? (state.kind === 'failed' ? state.error : null)
      return error === null || isRollbackConflict(error)
        ? []
        : { partition, error: error.message, isLoss: loss !== null }
    })
  }

  /** The replicas that have recently failed for a cause that may pass. */
  reopenings(): ReopeningFacts[] {
    return [...this.#replicas].flatMap(([partition, { reopening, running }]) => {
      const { recent, isScheduled } = reopening
      if (recent === null) return []
      const isRunning = running?.replica.isStopped === false
      return { partition, error: recent.error.message, count: recent.count, isScheduled, isRunning }
    })
  }

  /** How often replicas have stopped or could not be opened, by error code. */
  get failureCounts(): ReadonlyMap<string, number> {
    return this.#failureCounts
  }

  /** The rollbacks on this node that a majority does not have yet. */
  rollbacks(): RollbackFacts[] {
    return [...this.#replicas].flatMap(([partition, replica]) => {
      const conflict = conflictOf(replica)?.message ?? null
      const isPending = conflict !== null || replica.isFencing || checkBarrier(replica) !== null
      return isPending ? { partition, conflict } : []
    })
  }

  /** Whether a partition that the program opens itself had a directory here, and has none now. */
  hasLostDirectory(name: string): boolean {
    const { members, config } = this.#ports
    const isKnown = this.logs.get(name, 0) !== undefined && members.peers.length > 0
    return isKnown && !this.has(name) && !existsSync(path.join(config.dataDir, name))
  }

  /** See DatabaseHost.keyEpoch. */
  get databaseKeyEpoch(): number {
    return this.#shared.databases.keyEpoch
  }

  get keys(): KeyRing | undefined {
    return this.#keys
  }

  /** Of a partition that is open. */
  historyOf(name: string): { readonly created: number; readonly epoch: number } | undefined {
    const running = this.#replicas.get(name)?.running
    return running && { created: running.created, epoch: running.register.epoch }
  }

  proofOf(name: string): PartitionProof | undefined {
    return this.#replicas.get(name)?.running?.proof
  }

  /** What clients get. */
  serviceOf(name: string): PartitionService | null {
    const service =
      this.sleepers.serviceOf(name) ?? this.#replicas.get(name)?.running?.service ?? null
    return service !== null && isInternal(name) ? internalService(service) : service
  }

  /** How long the syncs of each open log took. */
  syncTimes(): readonly (readonly TimeCount[])[] {
    return this.running().map(({ log }) => log.syncTimes())
  }

  /** How far the open and the sleeping logs have come. */
  anchors(): AnchorRow[] {
    const open = this.running().map(({ log, register, replica, created }) => ({
      replica: this.#ports.members.self,
      partition: replica.name,
      created,
      incarnation: log.recovered.incarnation,
      epoch: register.epoch,
      ...anchorOf(replica),
    }))
    return [...open, ...this.sleepers.anchors()]
  }

  /** @throws as Node.openPartition. */
  async open<Machine extends StateMachine>(
    name: string,
    options: OpenPartitionOptions<Machine>,
  ): Promise<Partition<Machine>> {
    this.#assertOpen()
    if (this.has(name)) {
      throw new ClustorError('ERR_INVALID_ARGUMENT', `partition ${name} is open already`)
    }
    const { created = 0, founders, hasChanged } = options
    const spec = { name, created, founders, hasChanged }
    /** Of a replica that has stopped in its first turn, before its start has returned. */
    let earlyError: ClustorError | null = null
    const failed = this.#replicas.get(name)
    const hadConflict = failed !== undefined && conflictOf(failed) !== null
    // Its files are closed, but it may be waiting for its next attempt.
    failed?.close().catch(this.#ports.onProblem)
    const lifecycle: HostedReplica = new ReplicaLifecycle(spec, this.#lifecyclePorts, {
      start: (log, votesFrom, signal) => {
        earlyError = null
        const onStopped = (error: ClustorError): void => {
          this.#ports.onProblem(stopped(name, error))
          if (signal.aborted) return
          if (lifecycle.state.kind === 'running') lifecycle.noteStopped(error)
          else earlyError = error
        }
        const { rebuild } = lifecycle
        return startPartition(this.#shared, {
          spec,
          options,
          log,
          votesFrom,
          rebuild,
          signal,
          onStopped,
        })
      },
      started: ({ replica }) => {
        this.#ports.events.emit('opened', replica)
        this.#wake()
        this.#afterConflict.delete(lifecycle)
        if (earlyError !== null) lifecycle.noteStopped(earlyError)
        const distrust = this.sleepers.takeDistrust(name)
        // Opening may have found a fault of its own, and replaced the log already.
        if (distrust !== undefined && lifecycle.repair === null)
          lifecycle.report({
            log: 'distrusted',
            error: new ClustorError('ERR_LOG_ROLLED_BACK', distrust),
          })
      },
      stop: (running) => stopPartition(this.#shared, running),
      onRepair: options.repairing,
    })
    this.#replicas.set(name, lifecycle)
    if (hadConflict) this.#afterConflict.add(lifecycle)
    try {
      // Only its opener knows the machine's own type.
      return (await lifecycle.opened()).replica as unknown as Partition<Machine>
    } catch (error) {
      // Data that needs other code can still be rolled back.
      const mayRollBack =
        options.repairing !== undefined &&
        error instanceof ClustorError &&
        error.code === 'ERR_APPLY_FAULT'
      if (lifecycle.isAwaited && !mayRollBack) this.#remove(lifecycle)
      throw error
    }
  }

  /** Replaces what this node holds of a partition by a copy from the others. @throws ERR_NOT_FOUND */
  replace(name: string): void {
    const error = new ClustorError('ERR_LOG_CORRUPT', 'an operator requested a new copy', {
      fields: { isRequested: true },
    })
    if (this.sleepers.holds(name)) {
      this.sleepers.distrust(name, error.message)
      this.sleepers.rouse(name, 'work')
      return
    }
    const replica = this.#replicas.get(name)
    if (replica !== undefined && this.#hasConflict(replica)) {
      // This cancels the rollback.
      replica.replace({ log: 'distrusted', error })
      return
    }
    if (replica?.report({ log: 'distrusted', error }) === 'replace') return
    const message =
      this.get(name) === undefined
        ? `this node runs no partition ${name}`
        : `the data cannot be restored from other nodes: without this one ${name} has no reachable majority`
    throw new ClustorError('ERR_NOT_FOUND', message, { fields: { partition: name } })
  }

  /** A program has a call for a partition, which delays its sleep. */
  noteUse(name: string): void {
    this.#replicas.get(name)?.running?.service.noteUse()
  }

  /** Whether the node's own work lets a running replica fall asleep now. */
  maySleep(name: string): boolean {
    if (this.#isClosed || this.#rotationCount > 0 || this.sleepers.isPinned(name)) return false
    return (
      this.#replicas.get(name)?.state.kind === 'running' && this.pendingRepair(name) === undefined
    )
  }

  /** Closes a replica until it is needed. It stops at once, so that the note stays true. */
  sleep(running: RunningPartition, note: Omit<SleepNote, keyof NeededKeys>): void {
    const { replica, machine, snapshots } = running
    const [{ name }, ring] = [replica, this.#keys]
    invariant(this.maySleep(name), 'P7', { partition: name })
    const fileEpoch = typedMachineOf(replica)?.state.file?.keyEpoch ?? 0
    const directory = path.join(this.#ports.config.dataDir, name)
    const repair = this.#replicas.get(name)?.repair?.row
    if (repair !== undefined) this.#earlierRepairs.set(name, repair)
    replica.fail(new ClustorError('ERR_CLOSED', `partition ${name} has fallen asleep`))
    retire(machine)
    const closed = this.#close(name).then(() =>
      findNeededKeys(directory, ring, { snapshots, fileEpoch }),
    )
    this.sleepers.add(name, { ...note, logKeys: {}, stateKeys: {} }, closed)
  }

  /** Closes a partition; its files stay. */
  async close(name: string): Promise<void> {
    this.#earlierRepairs.delete(name)
    await Promise.all([this.sleepers.forget(name), this.#close(name)])
  }

  async #close(name: string): Promise<void> {
    const lifecycle = this.#replicas.get(name)
    if (lifecycle === undefined) return
    try {
      await lifecycle.close()
    } finally {
      // A sleeper that has failed to close is opened again.
      if (this.sleepers.holds(name)) this.#remove(lifecycle)
    }
    if (this.#remove(lifecycle) || this.sleepers.holds(name))
      this.#ports.events.emit('closed', name)
  }

  /** Closes all, and opens none any more. Their last status stays. */
  async closeAll(): Promise<void> {
    this.#isClosed = true
    this.#wake()
    await Promise.all([...this.#replicas.values()].map((lifecycle) => lifecycle.close()))
    await this.sleepers.idle()
  }

  /** Resolves when a partition is open. @throws ERR_CLOSED */
  async whenOpen<Machine extends StateMachine>(name: string): Promise<Partition<Machine>> {
    for (;;) {
      this.#assertOpen()
      this.sleepers.rouse(name, 'use')
      this.noteUse(name)
      const partition = this.get(name)
      if (partition !== undefined) return partition as unknown as Partition<Machine>
      await new Promise<void>((resolve) => this.#waiting.push(resolve))
    }
  }

  /** Gives a snapshot to another node, piece by piece. @throws ERR_PARTITION_UNKNOWN; as SnapshotTransfers.serve. */
  async serveSnapshot(request: ControlMap): Promise<PieceSource> {
    const name = readText(request, 'partition')
    const running = this.#replicas.get(name)?.running
    if (running === undefined) {
      const message = `node ${this.#ports.config.nodeId} holds no partition ${name}`
      throw new ClustorError('ERR_PARTITION_UNKNOWN', message, { fields: { name } })
    }
    const replica = asReplica(readInteger(request, 'replica'))
    const contentHash = request['contentHash'] === null ? null : readText(request, 'contentHash')
    return running.replica.snapshots.transfers.serve(replica, contentHash)
  }

  /** @throws as Node.rotateKeys. */
  async rotateKeys(ring: KeyRing): Promise<void> {
    this.#assertOpen()
    // None falls asleep meanwhile, so each partition is checked either as a sleeper or by its log.
    this.#rotationCount += 1
    try {
      await this.sleepers.assertReadableWith(ring)
      await this.#rotateOpenLogs(ring)
    } finally {
      this.#rotationCount -= 1
    }
  }

  async #rotateOpenLogs(ring: KeyRing): Promise<void> {
    // A partition that opens meanwhile gets its turn too.
    const rotated = new Set<Replica>()
    for (let due = this.all(); due.length > 0; due = this.all().filter((r) => !rotated.has(r))) {
      for (const replica of due) {
        rotated.add(replica)
        const isRunning = this.get(replica.name) === replica && replica.status().role !== 'stopped'
        if (isRunning) await replica.rotateKeys(ring)
      }
    }
    await this.#shared.databases.rotateKeys(ring)
    this.#keys = ring
  }

  /** Without those that are falling asleep. */
  running(): RunningPartition[] {
    // Periodic tasks call this, and flatMap is several times slower.
    return [...this.#replicas.values()]
      .map(({ running }) => running)
      .filter((running) => running !== undefined)
      .filter(({ replica }) => !this.sleepers.holds(replica.name))
  }

  /** A conflict is examined again after each change of `_control`, and counts until that has ended. */
  #hasConflict(replica: HostedReplica): boolean {
    const isExamined = this.#afterConflict.has(replica) && replica.state.kind === 'opening'
    return isExamined || conflictOf(replica) !== null
  }

  #remove(lifecycle: HostedReplica): boolean {
    const { name } = lifecycle.spec
    return this.#replicas.get(name) === lifecycle && this.#replicas.delete(name)
  }

  /** The other logs of an old data directory may have lost votes and entries that no anchor tells of. */
  #distrustOthers(rolledBack: string): void {
    const message = `the data directory was restored from an older copy, as the log of ${rolledBack} shows`
    const error = new ClustorError('ERR_LOG_ROLLED_BACK', message)
    const isNew = (name: string): boolean =>
      this.#earlierRepairs.has(name) || (this.#replicas.get(name)?.repair ?? null) !== null
    for (const [name, lifecycle] of this.#replicas) {
      if (!isNew(name)) lifecycle.report({ log: 'distrusted', error })
    }
    this.sleepers.distrustAll(message, isNew)
  }

  /** Files of an open log were deleted. */
  #unlinked(name: string): void {
    const { nodeId, dataDir } = this.#ports.config
    const message = `${nodeId} has stopped serving: its data directory ${dataDir} was deleted, moved or unmounted. Put it back and restart the node. If it is gone and the other nodes hold the data, restart the node to let it rejoin`
    const error = new ClustorError('ERR_LOG_CORRUPT', message, { fields: { path: dataDir } })
    if (this.#replicas.get(name)?.report({ log: 'unlinked', error }) !== 'reopen') return
    const deleted = `log files in ${path.join(dataDir, name)} were deleted while they were in use`
    this.#ports.onProblem(stopped(name, new ClustorError('ERR_LOG_CORRUPT', deleted)))
  }

  #wake(): void {
    const waiting = this.#waiting
    this.#waiting = []
    for (const wake of waiting) wake()
  }

  #assertOpen(): void {
    if (this.#isClosed) throw new ClustorError('ERR_CLOSED', 'the node was closed')
  }
}

const conflictOf = ({ state }: HostedReplica): ClustorError | null =>
  state.kind === 'failed' && isRollbackConflict(state.error) ? state.error : null

const checkBarrier = ({ state }: HostedReplica): ClustorError | null =>
  state.kind === 'running' ? (state.running.barrier?.check(state.running.replica) ?? null) : null
