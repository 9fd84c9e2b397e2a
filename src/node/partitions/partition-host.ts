import path from 'node:path'

import { ClustorError } from '../../base/errors.js'
import { asReplica } from '../../base/ids.js'
import type { TimeCount } from '../../native/log-stats.js'
import type { Partition, Replica } from '../../replica/replica.js'
import { SystemTicks } from '../../replica/ticks.js'
import type { CopyFacts } from '../../telemetry/facts.js'
import type { ResourceUse } from '../../telemetry/resource-table.js'
import type { PieceSource } from '../../transport/peer/pull-frames.js'
import type { PartitionService } from '../../transport/wire/client-service.js'
import { readInteger, readText } from '../../transport/wire/control-codec.js'
import type { ControlMap } from '../../transport/wire/control-codec.js'
import type { KeyRing } from '../../wal/key-ring.js'
import { isInternal } from '../common/partition-settings.js'
import type { AnchorRow } from '../members/anchors.js'
import type { PartitionProof } from '../proofs/partition-proof.js'
import { KnownLogs } from '../replicas/known-logs.js'
import { watchLogs } from '../replicas/log-watch.js'
import { PartitionDisk } from '../replicas/partition-disk.js'
import { aboutPartition } from '../replicas/replica-opener.js'
import { discardSleepNote, hasSleepNote } from '../replicas/sleep-note.js'
import { anchorOf } from './anchor-of.js'
import type { ReplicaHost } from './create-replica.js'
import { DatabaseHost } from './database-host.js'
import { DescriptorBudget } from './descriptor-budget.js'
import { HistoryBudget } from './history-budget.js'
import type { PartitionHostPorts } from './host-ports.js'
import { internalService } from './internal-service.js'
import { machineResources } from './key-value-host.js'
import { OpenSlots } from './open-slots.js'
import { ProgramHandles } from './program-handles.js'
import type { RunningPartition } from './running-partition.js'
import { assertFileReadableWith } from './sleeper-keys.js'
import { Sleepers } from './sleepers.js'
import { StateBudget } from './state-budget.js'
import type { PartitionRequest, SupervisedPartition } from './supervised-partition.js'
import { checkBarrier, conflictOf, Supervisor } from './supervisor.js'
import { typedMachineOf } from './typed-replica.js'

const trimMs = 500
const tendMs = 2_000

/** What the partitions of a node share, and what the rest of the node asks of them. The supervisor has their states. */
export class PartitionHost {
  readonly logs: KnownLogs
  readonly supervisor: Supervisor
  readonly sleepers: Sleepers
  readonly budget: DescriptorBudget
  readonly handles = new ProgramHandles((name) => this.supervisor.get(name)?.state)
  readonly #ports: PartitionHostPorts
  readonly #shared: ReplicaHost
  #keys: KeyRing | undefined
  /** Those that wait for a partition to be open. */
  #waiting: (() => void)[] = []
  #rotationCount = 0

  constructor(ports: PartitionHostPorts) {
    const { config, members, tasks, events } = ports
    this.#ports = ports
    this.#keys = ports.keys
    this.logs = new KnownLogs(members)
    const [disk, keys] = [new PartitionDisk(ports.volumes), (): KeyRing | undefined => this.#keys]
    const historyBudget = new HistoryBudget()
    this.#shared = {
      ports,
      disk,
      keys,
      ticks: new SystemTicks(config.options.tickMs),
      stateBudget: new StateBudget(config.options.stateBytesMax),
      historyBudget,
      databases: new DatabaseHost(ports),
    }
    const budget = (this.budget = new DescriptorBudget(() => evictsReplicas(ports)))
    const supervisor = (this.supervisor = new Supervisor({
      ...ports,
      logs: this.logs,
      disk,
      keys,
      host: this.#shared,
      openSlots: new OpenSlots(budget),
      onOldDirectory: (name) => this.#distrustOthers(name),
      onOpened: (partition, replica) => {
        this.sleepers.noteOpened(partition)
        events.emit('opened', replica)
        this.#notifyWaiting()
      },
      onEnded: (replica, cause) => this.handles.noteEnded(replica, cause),
    }))
    this.sleepers = new Sleepers({ ...ports, keys, supervisor, budget })
    // Whoever waits for a partition that turns out to sleep has to wake it.
    this.sleepers.events.on('asleep', () => this.#notifyWaiting())
    tasks.every('trim its watch history', trimMs, () =>
      historyBudget.rebalance(this.running().map(({ machine }) => machine)),
    )
    const logs = (): { name: string; log: RunningPartition['log']; isResting: boolean }[] =>
      this.running().map(({ replica, log }) => ({
        name: replica.name,
        log,
        isResting: replica.activity.rests,
      }))
    watchLogs(tasks, config.dataDir, logs, (name) => this.#unlinked(name))
    tasks.every('resume its repairs', tendMs, () => {
      for (const partition of supervisor.awake()) {
        partition.resumeRepair()
        // Without writes, nothing else would lift it.
        checkBarrier(partition.state)
      }
    })
  }

  /** See Supervisor.running. */
  running(): RunningPartition[] {
    return this.supervisor.running()
  }

  /** All of them, `_control` too. */
  all(): Replica[] {
    return this.running().map(({ replica }) => replica)
  }

  /** Without the node's own. */
  ofUser(): Partition[] {
    return this.all().filter(({ name }) => !isInternal(name))
  }

  get(name: string): Replica | undefined {
    return this.supervisor.get(name)?.running?.replica
  }

  /** What `clustor why` needs to know of the partitions that do not simply run. */
  facts(): CopyFacts {
    const { supervisor } = this
    return {
      failedReplicas: supervisor.failures(),
      reopenings: supervisor.reopenings(),
      replicaFailureCounts: Object.fromEntries(supervisor.failureCounts),
      deadHandles: this.handles.facts(),
      rollbacks: supervisor.rollbacks(),
    }
  }

  resources(): ResourceUse[] {
    return machineResources(this.running(), this.#shared.stateBudget)
  }

  /** See DatabaseHost.keyEpoch. */
  get databaseKeyEpoch(): number {
    return this.#shared.databases.keyEpoch
  }

  get keys(): KeyRing | undefined {
    return this.#keys
  }

  /** No partition falls asleep meanwhile, so each is checked either as a sleeper or by its log. */
  get isRotatingKeys(): boolean {
    return this.#rotationCount > 0
  }

  /** Of a partition that is open. */
  historyOf(name: string): { readonly created: number; readonly epoch: number } | undefined {
    const running = this.supervisor.get(name)?.running
    return running && { created: running.created, epoch: running.register.epoch }
  }

  proofOf(name: string): PartitionProof | undefined {
    return this.supervisor.get(name)?.running?.proof
  }

  /** What clients get. */
  serviceOf(name: string): PartitionService | null {
    const partition = this.supervisor.get(name)
    if (partition === undefined) return null
    const service = this.sleepers.serviceOf(partition) ?? partition.running?.service ?? null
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

  /** Opens a partition for the node or the cluster, unless it slept when the node last ran.
   *  @throws ERR_CLOSED; ERR_INVALID_ARGUMENT when it is open already. */
  async want(request: PartitionRequest): Promise<SupervisedPartition> {
    const partition = this.supervisor.partitionFor(request)
    const open = (): void => {
      this.supervisor.assertMayOpen(request.name)
      partition.want(request)
    }
    if (request.requester === 'cluster') await this.sleepers.resume(partition, request, open)
    else open()
    return partition
  }

  /** Replaces what this node holds of a partition by a copy from the others. @throws ERR_NOT_FOUND */
  replace(name: string): void {
    const error = new ClustorError('ERR_LOG_CORRUPT', 'an operator requested a new copy', {
      fields: { isRequested: true },
    })
    const partition = this.supervisor.get(name)
    const voters = partition?.sleeper?.note?.voters
    if (voters && partition.running === undefined && partition.isDispensable(voters)) {
      this.sleepers.distrust(partition, error.message)
      this.sleepers.beginWake(name, 'work')
      return
    }
    if (partition !== undefined && conflictOf(partition.state) !== null) {
      // This cancels the rollback.
      partition.replace({ log: 'distrusted', error })
      return
    }
    if (partition?.report({ log: 'distrusted', error, voters }) === 'replace') return
    const message =
      this.get(name) === undefined && voters === undefined
        ? `this node runs no partition ${name}`
        : `the data cannot be restored from other nodes: without this one ${name} has no reachable majority`
    throw new ClustorError('ERR_NOT_FOUND', message, { fields: { partition: name } })
  }

  /** A program has a call for a partition, through a handle that follows its replica. That delays its sleep. */
  noteUse(name: string): void {
    this.handles.forget(name)
    this.supervisor.get(name)?.running?.service.noteUse()
  }

  /** Closes a partition; its files stay. */
  async close(name: string): Promise<void> {
    const directory = path.join(this.#ports.config.dataDir, name)
    const partition = this.supervisor.get(name)
    this.sleepers.forget(name)
    this.handles.forget(name)
    await partition?.close()
    if (partition !== undefined) this.#ports.events.emit('closed', name)
    if (hasSleepNote(directory)) await discardSleepNote(directory)
  }

  /** Closes all, and opens none any more. Their last status stays. */
  closeAll(): Promise<void> {
    const closed = this.supervisor.close()
    this.#notifyWaiting()
    return closed
  }

  /** Resolves when a partition is open. @throws ERR_CLOSED */
  async whenOpen(name: string): Promise<Replica> {
    for (;;) {
      this.supervisor.assertOpen()
      this.sleepers.beginWake(name, 'use')
      const running = this.supervisor.get(name)?.running
      running?.service.noteUse()
      if (running !== undefined) return running.replica
      await new Promise<void>((resolve) => this.#waiting.push(resolve))
    }
  }

  /** Gives a snapshot to another node, piece by piece. @throws ERR_PARTITION_UNKNOWN; as SnapshotTransfers.serve. */
  async serveSnapshot(request: ControlMap): Promise<PieceSource> {
    const name = readText(request, 'partition')
    const source = this.get(name)
    if (source === undefined) {
      const message = `node ${this.#ports.config.nodeId} holds no partition ${name}`
      throw new ClustorError('ERR_PARTITION_UNKNOWN', message, { fields: { name } })
    }
    const replica = asReplica(readInteger(request, 'replica'))
    const contentHash = request['contentHash'] === null ? null : readText(request, 'contentHash')
    return source.snapshots.transfers.serve(replica, contentHash)
  }

  /** @throws as Node.rotateKeys. */
  async rotateKeys(ring: KeyRing): Promise<void> {
    this.supervisor.assertOpen()
    this.#rotationCount += 1
    try {
      await this.sleepers.assertReadableWith(ring)
      await this.#assertFilesReadableWith(ring)
      await this.#rotateOpenLogs(ring)
    } finally {
      this.#rotationCount -= 1
    }
  }

  async #assertFilesReadableWith(next: KeyRing): Promise<void> {
    const current = this.#keys
    if (current === undefined) return
    for (const replica of this.all()) {
      const fileEpoch = replica.isStopped ? 0 : (typedMachineOf(replica)?.state.file?.keyEpoch ?? 0)
      if (fileEpoch > 0) await assertFileReadableWith(replica.name, fileEpoch, { current, next })
    }
  }

  async #rotateOpenLogs(ring: KeyRing): Promise<void> {
    // A partition that opens meanwhile gets its turn too.
    const rotated = new Set<Replica>()
    for (let due = this.all(); due.length > 0; due = this.all().filter((r) => !rotated.has(r))) {
      for (const replica of due) {
        rotated.add(replica)
        if (this.get(replica.name) === replica && !replica.isStopped) await replica.rotateKeys(ring)
      }
    }
    await this.#shared.databases.rotateKeys(ring)
    this.#keys = ring
  }

  /** The other logs of an old data directory may have lost votes and entries that no anchor tells of. */
  #distrustOthers(rolledBack: string): void {
    const message = `the data directory was restored from an older copy, as the log of ${rolledBack} shows`
    const error = new ClustorError('ERR_LOG_ROLLED_BACK', message)
    for (const partition of this.supervisor.awake()) {
      if (!partition.isRepaired) partition.report({ log: 'distrusted', error })
    }
    this.sleepers.distrustAll(message)
  }

  /** Files of an open log were deleted. */
  #unlinked(name: string): void {
    const { nodeId, dataDir } = this.#ports.config
    const message = `${nodeId} has stopped serving: its data directory ${dataDir} was deleted, moved or unmounted. Put it back and restart the node. If it is gone and the other nodes hold the data, restart the node to let it rejoin`
    const error = new ClustorError('ERR_LOG_CORRUPT', message, { fields: { path: dataDir } })
    if (this.supervisor.get(name)?.report({ log: 'unlinked', error }) !== 'reopen') return
    const deleted = `log files in ${path.join(dataDir, name)} were deleted while they were in use`
    const cause = new ClustorError('ERR_LOG_CORRUPT', deleted)
    this.#ports.onProblem(aboutPartition(name, 'stopped', cause))
  }

  #notifyWaiting(): void {
    const waiting = this.#waiting
    this.#waiting = []
    for (const notify of waiting) notify()
  }
}

/** With `leaseMs`, or without quiescence, no partition sleeps. */
function evictsReplicas({ config: { options }, mayUse }: PartitionHostPorts): boolean {
  const hasSleep = options.sleepAfterMs > 0 && options.leaseMs === 0 && options.quiesceCreatedMs > 0
  return hasSleep && mayUse('sleeping-partitions') && mayUse('release-0-8')
}
