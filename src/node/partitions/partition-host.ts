import { existsSync } from 'node:fs'
import path from 'node:path'

import type { MachineFactory, StateMachine } from '../../apply/state-machine.js'
import { ClustorError } from '../../base/errors.js'
import { asReplica } from '../../base/ids.js'
import type { ReplicaId } from '../../base/ids.js'
import type { TimeCount } from '../../native/log-stats.js'
import type { Partition, Replica } from '../../replica/replica.js'
import { SystemTicks } from '../../replica/ticks.js'
import { asClustorError, readInteger, readText } from '../../transport/wire/control-codec.js'
import type { ControlMap } from '../../transport/wire/control-codec.js'
import type { PieceSource } from '../../transport/peer/pull.js'
import type { PartitionService } from '../../transport/wire/client-service.js'
import type { KeyRing } from '../../wal/key-ring.js'
import type { ReplicaLog } from '../../wal/replica-log.js'
import type { AnchorRow } from '../members/anchors.js'
import { anchorOf } from './anchor-of.js'
import { ReplicaService } from './client-service.js'
import { closeMachine, trackClose } from './close-machine.js'
import { createReplica } from './create-replica.js'
import type { PartitionIdentity, PartitionParts } from './create-replica.js'
import type { PartitionHostPorts } from './host-ports.js'
import { internalService } from './internal-service.js'
import { machineDirectory } from '../data-directory.js'
import { asRollback, isDamage, isReplaceable, LogRepairs } from '../recovery/log-repairs.js'
import { isFinal } from '../recovery/set-aside.js'
import { KnownLogs } from './known-logs.js'
import { LogOpener } from './log-opener.js'
import { LogWatch } from './log-watch.js'
import { PartitionDisk } from './partition-disk.js'
import type { Retain } from '../option-groups.js'
import { isInternal } from './partition-settings.js'
import { isMissingLog, restoreNewest } from './partition-storage.js'
import type { PeerRegister } from '../members/peer-register.js'
import { PartitionProof } from '../proofs/partition-proof.js'
import { attachKeyValue } from './key-value-host.js'
import { StateBudget } from './state-budget.js'

/** How to open a partition. */
export interface OpenPartitionOptions<Machine extends StateMachine> {
  readonly stateMachine: MachineFactory<Machine>
  /** Tells partitions apart that had one name at different times; 0 for one that `_control` has not created. */
  readonly created?: number
  /** The voters before its first entry; by default the founders of the cluster. */
  readonly founders?: readonly ReplicaId[]
  /** Its members have changed since it was created, so an empty log here is no founder's. */
  readonly hasChanged?: boolean
  /** What stays of its log although snapshots cover it; by default what the options retainLogMs and retainLogBytes say. */
  readonly retain?: Retain
  /** Called when its log is damaged: it is open once the other nodes have given back what is lost. */
  readonly repairing?: () => void
}

/** A partition between `open` and its result. */
interface Opening {
  readonly done: Promise<unknown>
  readonly ending: AbortController
}

/** What a partition that ran before leaves to be done. */
interface Reopening {
  readonly closed?: Promise<void>
  /** Its log is to be replaced, whatever opening it would find. */
  readonly damage?: ClustorError
}

interface OpenPartition {
  readonly options: OpenPartitionOptions<StateMachine>
  readonly log: ReplicaLog
  readonly machine: StateMachine
  readonly register: PeerRegister
  readonly replica: Replica
  readonly service: ReplicaService
  readonly proof: PartitionProof
}

/** The partitions of a node: their logs, replicas and machines, from opening to closing. */
export class PartitionHost {
  readonly repairs: LogRepairs
  readonly logs: KnownLogs
  readonly #logOpener: LogOpener
  readonly #watch: LogWatch
  readonly #ports: PartitionHostPorts
  readonly #open = new Map<string, OpenPartition>()
  readonly #opening = new Map<string, Opening>()
  readonly #stateBudget: StateBudget
  readonly #disk: PartitionDisk
  readonly #ticks: SystemTicks
  #keys: KeyRing | undefined
  /** Those that wait for a partition to be open. */
  #waiting: (() => void)[] = []
  #isClosed = false

  constructor(ports: PartitionHostPorts) {
    this.#ports = ports
    this.#keys = ports.keys
    this.#disk = new PartitionDisk(ports.config)
    this.logs = new KnownLogs(ports.members)
    this.#logOpener = new LogOpener({
      ...ports,
      logs: this.logs,
      disk: this.#disk,
      keys: () => this.#keys,
    })
    this.#watch = new LogWatch(
      () =>
        [...this.#open]
          .filter(([, { replica }]) => !isClosing.has(replica))
          .map(([name, { log }]) => ({ name, log, directory: this.#directoryOf(name) })),
      (name) => this.#unlinked(name),
    )
    this.repairs = new LogRepairs({
      ...ports,
      logs: this.logs,
      clusterId: () => ports.members.clusterId,
      dataDir: ports.config.dataDir,
      hasPeers: () => ports.members.peers.length > 0,
    })
    this.#ticks = new SystemTicks(ports.config.options.tickMs)
    this.#stateBudget = new StateBudget(ports.config.options.stateBytesMax)
  }

  /** All of them, `_control` too. */
  all(): Replica[] {
    return [...this.#open.values()].map(({ replica }) => replica)
  }

  /** Without the node's own. */
  ofUser(): Partition[] {
    return this.all().filter(({ name }) => !isInternal(name))
  }

  /** Names of those whose logs are being recovered. */
  opening(): string[] {
    return [...this.#opening.keys()]
  }

  get(name: string): Partition | undefined {
    return this.#open.get(name)?.replica
  }

  /** Whether a partition that the program opens itself had a directory here, and has none now. */
  isMissing(name: string): boolean {
    const isKnown = this.logs.get(name, 0) !== undefined && this.#ports.members.peers.length > 0
    return (
      isKnown &&
      !this.#opening.has(name) &&
      !this.#open.has(name) &&
      !existsSync(this.#directoryOf(name))
    )
  }

  get keys(): KeyRing | undefined {
    return this.#keys
  }

  /** Of a partition that is open. */
  historyOf(name: string): { readonly created: number; readonly epoch: number } | undefined {
    const open = this.#open.get(name)
    return open && { created: open.options.created ?? 0, epoch: open.register.epoch }
  }

  proofOf(name: string): PartitionProof | undefined {
    return this.#open.get(name)?.proof
  }

  /** What clients get. */
  serviceOf(name: string): PartitionService | null {
    const service = this.#open.get(name)?.service ?? null
    return service !== null && isInternal(name) ? internalService(service) : service
  }

  /** How long the syncs of each open log took. */
  syncTimes(): readonly (readonly TimeCount[])[] {
    return [...this.#open.values()].map(({ log }) => log.syncTimes())
  }

  /** How far the open logs have come. */
  anchors(): AnchorRow[] {
    return [...this.#open].map(([partition, { log, register, replica, options }]) => ({
      replica: this.#ports.members.self,
      partition,
      created: options.created ?? 0,
      incarnation: log.recovered.incarnation,
      epoch: register.epoch,
      ...anchorOf(replica),
    }))
  }

  /** @throws as Node.openPartition. */
  async open<Machine extends StateMachine>(
    name: string,
    options: OpenPartitionOptions<Machine>,
  ): Promise<Partition<Machine>> {
    this.#assertOpen()
    if (this.#open.has(name) || this.#opening.has(name)) {
      throw new ClustorError('ERR_INVALID_ARGUMENT', `partition ${name} is open already`)
    }
    return this.#begin(name, options)
  }

  /** Replaces what this node holds of a partition by a copy from the others. @throws ERR_NOT_FOUND; as `open`. */
  replace(name: string): void {
    const open = this.#open.get(name)
    if (open === undefined || !isReplaceable(open.replica, this.#ports.isConnected)) {
      const message =
        open === undefined
          ? `this node runs no partition ${name}`
          : `the data cannot be restored from other nodes: without this one ${name} has no reachable majority`
      throw new ClustorError('ERR_NOT_FOUND', message, { fields: { partition: name } })
    }
    const damage = new ClustorError('ERR_LOG_CORRUPT', 'an operator requested a new copy', {
      fields: { isRequested: true },
    })
    this.repairs.announce(name, damage)
    this.#reopen(name, open, damage)
  }

  /** Closes a partition; its files stay. */
  async close(name: string): Promise<void> {
    const opening = this.#opening.get(name)
    opening?.ending.abort(closedNode())
    await opening?.done.catch(() => undefined)
    this.repairs.drop(name)
    const open = this.#open.get(name)
    if (open === undefined) return
    await closeOne(open, this.#ports)
    this.#stateBudget.remove(open.machine)
    this.#open.delete(name)
    this.#ports.events.emit('closed', name)
  }

  /** Closes all, and opens none any more. Their last status stays. */
  async closeAll(): Promise<void> {
    this.#isClosed = true
    this.repairs.close()
    this.#watch.close()
    this.#wake()
    // What is being opened finds the node closed, and closes its log again.
    const opening = [...this.#opening.values()]
    for (const { ending } of opening) ending.abort(closedNode())
    await Promise.allSettled(opening.map(({ done }) => done))
    await Promise.all([...this.#open.values()].map((open) => closeOne(open, this.#ports)))
  }

  /** Resolves when a partition is open. @throws ERR_CLOSED */
  async whenOpen<Machine extends StateMachine>(name: string): Promise<Partition<Machine>> {
    for (;;) {
      this.#assertOpen()
      const partition = this.get(name)
      if (partition !== undefined) return partition as unknown as Partition<Machine>
      await new Promise<void>((resolve) => this.#waiting.push(resolve))
    }
  }

  /** Gives a snapshot to another node, piece by piece. @throws ERR_PARTITION_UNKNOWN; as SnapshotTransfers.serve. */
  async serveSnapshot(request: ControlMap): Promise<PieceSource> {
    const name = readText(request, 'partition')
    const open = this.#open.get(name)
    if (open === undefined) {
      const message = `node ${this.#ports.config.nodeId} holds no partition ${name}`
      throw new ClustorError('ERR_PARTITION_UNKNOWN', message, { fields: { name } })
    }
    const replica = asReplica(readInteger(request, 'replica'))
    const contentHash = request['contentHash'] === null ? null : readText(request, 'contentHash')
    return open.replica.snapshots.transfers.serve(replica, contentHash)
  }

  /** @throws as Node.rotateKeys. */
  async rotateKeys(ring: KeyRing): Promise<void> {
    this.#assertOpen()
    for (const { replica } of this.#open.values()) {
      if (replica.status().role !== 'stopped') await replica.rotateKeys(ring)
    }
    this.#keys = ring
  }

  async #begin<Machine extends StateMachine>(
    name: string,
    options: OpenPartitionOptions<Machine>,
    before: Reopening = {},
  ): Promise<Partition<Machine>> {
    const ending = new AbortController()
    const done = this.#openWhole(name, options, { ...before, signal: ending.signal })
    this.#opening.set(name, { done, ending })
    try {
      return await done
    } finally {
      this.#opening.delete(name)
      this.#wake()
    }
  }

  /** Opens a partition; when its log is damaged, as soon as it is replaced. */
  async #openWhole<Machine extends StateMachine>(
    name: string,
    options: OpenPartitionOptions<Machine>,
    { closed, damage: known, signal }: Reopening & { readonly signal: AbortSignal },
  ): Promise<Partition<Machine>> {
    await closed
    const log = { partition: name, created: options.created ?? 0 }
    for (let damage = known; ;) {
      if (damage !== undefined) {
        options.repairing?.()
        await this.repairs.replace(log, damage, signal)
        if (damage.fields['isWholeDirectory'] === true) this.#replaceOthers(name)
      }
      try {
        return await this.#openAndStart(name, options, signal)
      } catch (error) {
        if (!this.#needsNewCopy(error)) throw error
        damage = error
      }
    }
  }

  #needsNewCopy(error: unknown): error is ClustorError {
    if (isMissingLog(error)) return true
    if (isDamage(error)) return this.repairs.isPossible
    return error instanceof ClustorError && isFinal(error) && this.#ports.replacesStaleLogs()
  }

  /** The whole data directory is an old copy. The other logs in it may have lost votes and entries that no anchor tells of, so each is
   *  replaced if a majority runs without it. */
  #replaceOthers(rolledBack: string): void {
    const { members, isConnected } = this.#ports
    for (const [name, open] of [...this.#open]) {
      const { voters } = open.replica.status()
      const others = voters.filter((id) => id !== members.self && isConnected(id))
      if (this.repairs.isNew(name) || others.length <= voters.length / 2) continue
      const message = `the data directory was restored from an older copy, as the log of ${rolledBack} shows`
      this.#reopen(name, open, new ClustorError('ERR_LOG_ROLLED_BACK', message))
    }
  }

  /** A peer has refused this replica's log. Peers that have not heard of a repair yet refuse the new log for a while. */
  #refused(name: string, error: ClustorError): void {
    const open = this.#open.get(name)
    const isExpected = error.code === 'ERR_REPLICA_REPLACED' && this.repairs.wasReplaced(name)
    if (open === undefined || isExpected || !this.#needsNewCopy(error)) return
    // Not within the transport's call, which may come from the replica's own loop.
    queueMicrotask(() => {
      if (this.#open.get(name) === open && !isClosing.has(open.replica))
        this.#reopen(name, open, error)
    })
  }

  /** Files of an open log were deleted. Opening it again finds out what is left. */
  #unlinked(name: string): void {
    const { config, halt } = this.#ports
    const open = this.#open.get(name)
    if (open === undefined || this.#isClosed) return
    if (existsSync(path.join(config.dataDir, 'node.json'))) {
      const message = `log files in ${this.#directoryOf(name)} were deleted while they were in use`
      this.#ports.onProblem(stopped(name, new ClustorError('ERR_LOG_CORRUPT', message)))
      this.#reopen(name, open)
    } else {
      const message = `${config.nodeId} has stopped serving: its data directory ${config.dataDir} was deleted, moved or unmounted. Put it back and restart the node. If it is gone and the other nodes hold the data, restart the node to let it rejoin`
      halt(new ClustorError('ERR_LOG_CORRUPT', message, { fields: { path: config.dataDir } }))
    }
  }

  /** Closes a partition and opens it again, with another machine and another handle. */
  #reopen(name: string, open: OpenPartition, damage?: ClustorError): void {
    this.#open.delete(name)
    this.#stateBudget.remove(open.machine)
    const closed = closeOne(open, this.#ports)
    this.#begin(name, open.options, { closed, ...(damage && { damage }) }).catch(
      (error: unknown) => {
        if (!this.#isClosed) this.#ports.onProblem(stopped(name, asClustorError(error)))
      },
    )
  }

  /** A log that was found damaged while it was open is looked at from its first byte to its last. */
  #stopped(name: string, error: ClustorError): void {
    this.#ports.onProblem(stopped(name, error))
    const open = this.#open.get(name)
    if (open === undefined || this.#isClosed) return
    const stale = asRollback(error)
    if (stale !== null && this.#needsNewCopy(stale)) this.#reopen(name, open, stale)
    else if (isDamage(error) && this.repairs.isPossible) this.#reopen(name, open)
  }

  async #openAndStart<Machine extends StateMachine>(
    name: string,
    options: OpenPartitionOptions<Machine>,
    signal: AbortSignal,
  ): Promise<Partition<Machine>> {
    await this.#belong()
    const replaced = await this.repairs.replacedLog(name)
    const keys = this.#keys
    const founders = options.founders ?? this.#ports.members.belonging?.founders ?? []
    const identity = { name, created: options.created ?? 0, founders }
    const { register, ...storage } = await this.#logOpener.open(identity, {
      directory: this.#directoryOf(name),
      isReplaced: replaced !== null,
      hasChanged: options.hasChanged ?? false,
      onRefused: (error) => this.#refused(name, error),
      signal,
    })
    const { log } = storage
    let machine: Machine | undefined
    try {
      const directory = await machineDirectory(this.#directoryOf(name))
      machine = await options.stateMachine({ partition: name, directory })
      trackClose(machine)
      const restored = await restoreNewest(machine, storage)
      // A rotation passes over logs that are still being opened.
      if (this.#keys !== keys && this.#keys !== undefined) await log.rotateKeys(this.#keys)
      this.#assertOpen()
      const stored = { ...storage, restored, abstainBefore: replaced?.votesFrom }
      return this.#start(identity, { stored, register, machine, retain: options.retain }, options)
    } catch (error) {
      if (machine !== undefined) await closeMachine(name, machine, this.#ports)
      await log.close()
      throw error
    }
  }

  async #belong(): Promise<void> {
    try {
      await this.#ports.found()
    } finally {
      this.#assertOpen()
    }
  }

  #start<Machine extends StateMachine>(
    identity: PartitionIdentity,
    parts: PartitionParts<Machine>,
    options: OpenPartitionOptions<Machine>,
  ): Partition<Machine> {
    this.#stateBudget.add(parts.machine)
    const replica = createReplica(identity, parts, {
      ports: this.#ports,
      stateRoom: this.#stateBudget,
      disk: this.#disk,
      ticks: this.#ticks,
      keys: () => this.#keys,
      onStopped: (error) => this.#stopped(identity.name, error),
    })
    // A replica is a Replica<StateMachine> for everybody but its opener: nobody else sees the machine's own type.
    const plain = replica as unknown as Replica
    const { register, machine, stored } = parts
    attachKeyValue(machine, plain, this.#ports, this.#stateBudget)
    const service = new ReplicaService(plain)
    const { log } = stored
    const proof = new PartitionProof(plain, identity.created, register)
    const open = { options, log, machine, register, replica: plain, service, proof }
    this.#open.set(identity.name, open)
    this.#ports.events.emit('opened', plain)
    if (stored.abstainBefore !== undefined) register.noteRepair(() => !plain.status().abstains)
    if (plain.status().abstains) this.repairs.follow(plain, identity.created)
    return replica
  }

  #directoryOf(name: string): string {
    return path.join(this.#ports.config.dataDir, name)
  }

  #wake(): void {
    const waiting = this.#waiting
    this.#waiting = []
    for (const wake of waiting) wake()
  }

  #assertOpen(): void {
    if (this.#isClosed) throw closedNode()
  }
}

/** Replicas stay listed while they close. */
const isClosing = new WeakSet<Replica>()

/** The register first: the log holds the lock of their directory. */
async function closeOne(
  { register, replica, machine }: OpenPartition,
  ports: PartitionHostPorts,
): Promise<void> {
  isClosing.add(replica)
  await register.close()
  await replica.close().finally(() => closeMachine(replica.name, machine, ports, replica.idle))
}

const closedNode = (): ClustorError => new ClustorError('ERR_CLOSED', 'the node was closed')

const stopped = (partition: string, error: ClustorError): ClustorError =>
  new ClustorError(error.code, `partition ${partition} stopped: ${error.message}`, {
    cause: error,
    fields: { ...error.fields, partition },
  })
