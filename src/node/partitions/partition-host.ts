import { randomBytes } from 'node:crypto'
import path from 'node:path'

import type { MachineFactory, StateMachine } from '../../apply/state-machine.js'
import { ClustorError } from '../../base/errors.js'
import { asReplica } from '../../base/ids.js'
import type { LogIndex, ReplicaId } from '../../base/ids.js'
import { SeededRandom } from '../../base/random.js'
import type { NodeConfig } from '../../config/node-config.js'
import type { MembershipConfiguration } from '../../raft/membership.js'
import type { TimeCount } from '../../native/log-stats.js'
import type { RestoredSnapshot } from '../../replica/replica-start.js'
import { Replica } from '../../replica/replica.js'
import type { Partition } from '../../replica/replica.js'
import { SystemTicks } from '../../replica/ticks.js'
import { formatIdentity, sessionOwnerOf } from '../../security/identity.js'
import { asClustorError, readInteger, readText } from '../../transport/control-codec.js'
import type { ControlMap } from '../../transport/control-codec.js'
import type { PieceSource } from '../../transport/pull.js'
import { PartitionBackup } from '../../snapshot/backup/partition-backup.js'
import type { PartitionService } from '../../transport/client-service.js'
import type { KeyRing } from '../../wal/key-ring.js'
import type { ReplicaLog } from '../../wal/replica-log.js'
import type { AnchorRow } from '../members/anchors.js'
import { anchorOf } from './anchor-of.js'
import { ReplicaService } from './client-service.js'
import type { PartitionHostPorts } from './host-ports.js'
import { internalService } from './internal-service.js'
import { machineDirectory } from '../data-directory.js'
import { isDamage, isReplaceable, LogRepairs } from '../recovery/log-repairs.js'
import { PartitionDisk } from './partition-disk.js'
import { retainOptions } from '../option-groups.js'
import type { Retain } from '../option-groups.js'
import { isInternal, partitionSettings } from './partition-settings.js'
import { openStorage, restoreNewest, storageSettings } from './partition-storage.js'
import type { PartitionStorage } from './partition-storage.js'
import { PeerRegister } from '../members/peer-register.js'
import { PartitionProof } from '../proofs/partition-proof.js'
import { StateBudget } from './state-budget.js'

/** How to open a partition. */
export interface OpenPartitionOptions<Machine extends StateMachine> {
  readonly stateMachine: MachineFactory<Machine>
  /** Tells partitions apart that had one name at different times; 0 for one that `_control` has not created. */
  readonly created?: number
  /** The voters before its first entry; by default the founders of the cluster. */
  readonly founders?: readonly ReplicaId[]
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
    this.repairs = new LogRepairs({
      ...ports,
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
    return [...this.#open].map(([partition, { log, register, replica }]) => ({
      replica: this.#ports.members.self,
      partition,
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
    if (open === undefined || !isReplaceable(open.replica)) {
      const message =
        open === undefined
          ? `this node runs no partition ${name}`
          : `the data cannot be restored from other nodes: without this one ${name} has no majority`
      throw new ClustorError('ERR_NOT_FOUND', message, { fields: { partition: name } })
    }
    const damage = new ClustorError('ERR_LOG_CORRUPT', 'an operator requested a new copy')
    this.repairs.announce(name, damage)
    this.#reopen(name, open, damage)
  }

  /** Closes a partition; its files stay. */
  async close(name: string): Promise<void> {
    const opening = this.#opening.get(name)
    opening?.ending.abort(closedNode())
    await opening?.done.catch(() => undefined)
    const open = this.#open.get(name)
    if (open === undefined) return
    await closeOne(open)
    this.#stateBudget.remove(open.machine)
    this.#open.delete(name)
    this.#ports.closed(name)
  }

  /** Closes all, and opens none any more. Their last status stays. */
  async closeAll(): Promise<void> {
    this.#isClosed = true
    this.repairs.close()
    this.#wake()
    // What is being opened finds the node closed, and closes its log again.
    const opening = [...this.#opening.values()]
    for (const { ending } of opening) ending.abort(closedNode())
    await Promise.allSettled(opening.map(({ done }) => done))
    await Promise.all([...this.#open.values()].map(closeOne))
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
    for (let damage = known; ;) {
      if (damage !== undefined) {
        options.repairing?.()
        await this.repairs.replace(name, damage, signal)
      }
      try {
        return await this.#openAndStart(name, options)
      } catch (error) {
        if (!isDamage(error) || !this.repairs.isPossible) throw error
        damage = error
      }
    }
  }

  /** Closes a partition and opens it again, with another machine and another handle. */
  #reopen(name: string, open: OpenPartition, damage?: ClustorError): void {
    this.#open.delete(name)
    this.#stateBudget.remove(open.machine)
    this.#begin(name, open.options, { closed: closeOne(open), ...(damage && { damage }) }).catch(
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
    if (isDamage(error) && this.repairs.isPossible) this.#reopen(name, open)
  }

  async #openAndStart<Machine extends StateMachine>(
    name: string,
    options: OpenPartitionOptions<Machine>,
  ): Promise<Partition<Machine>> {
    await this.#belong()
    const replaced = await this.repairs.replacedLog(name)
    const keys = this.#keys
    const storage = await this.#openStorage(name, options.created)
    const { log } = storage
    try {
      const founders = options.founders ?? this.#ports.members.belonging?.founders ?? []
      // Who lost its log has to be let in by the others, whatever it was before.
      const register = await this.#openRegister(name, log, replaced === null ? founders : [])
      const { incarnation, entries } = log.recovered
      const { epoch } = register
      this.#ports.assertNewest({ partition: name, incarnation, epoch, entries })
      const directory = await machineDirectory(this.#directoryOf(name))
      const machine = await options.stateMachine({ partition: name, directory })
      const restored = await restoreNewest(machine, storage)
      // A rotation passes over logs that are still being opened.
      if (this.#keys !== keys && this.#keys !== undefined) await log.rotateKeys(this.#keys)
      this.#assertOpen()
      const identity = { name, created: options.created ?? 0, founders }
      const stored = { ...storage, restored, abstainBefore: replaced?.votesFrom }
      return this.#start(identity, { stored, register, machine, options })
    } catch (error) {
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
  ): Partition<Machine> {
    const replica = this.#createReplica(identity, parts)
    // A replica is a Replica<StateMachine> for everybody but its opener: nobody else sees the machine's own type.
    const plain = replica as unknown as Replica
    const { register, machine, stored, options } = parts
    const service = new ReplicaService(plain)
    const { log } = stored
    const proof = new PartitionProof(plain, identity.created, register)
    const open = { options, log, machine, register, replica: plain, service, proof }
    this.#open.set(identity.name, open)
    this.#ports.opened(plain)
    if (stored.abstainBefore !== undefined) register.noteRepair(() => !plain.status().abstains)
    if (plain.status().abstains) this.repairs.follow(plain)
    return replica
  }

  #createReplica<Machine extends StateMachine>(
    { name, created, founders }: PartitionIdentity,
    { stored, register, machine, options }: PartitionParts<Machine>,
  ): Replica<Machine> {
    const { config, members, transport, membershipApplied, observerOf } = this.#ports
    const id = `${config.cluster}/${name}${created > 0 ? `/${created}` : ''}`
    this.#stateBudget.add(machine)
    const start = stored.restored?.description
    const membershipRestored = (found: MembershipConfiguration, index: LogIndex): void => {
      register.noteMembership(found, index)
      this.#ports.membershipRestored(found)
    }
    if (start !== undefined) membershipRestored(start.configuration, start.index)
    return new Replica({
      name,
      stateRoom: this.#stateBudget,
      id: members.self,
      voters: founders,
      history: () => ({ clusterId: members.clusterId, created, epoch: register.epoch }),
      usesHistories: () => this.#ports.mayUse('histories'),
      ...stored,
      backup: this.#backupOf(name, created, register),
      onBackupFailed: (error) => this.#ports.onProblem(backupFailed(name, error)),
      beforeCut: () => register.save(),
      disk: this.#disk,
      membershipRestored,
      pullSnapshot: (replica, contentHash) =>
        transport.pull(replica, { partition: name, replica: members.self, contentHash }),
      machine,
      random: new SeededRandom(randomBytes(4).readUInt32LE()),
      ticks: this.#ticks,
      settings: {
        ...partitionSettings(config.options, name, created),
        ...retainOptions(options.retain),
      },
      tenants: new Map(Object.entries(config.tenants)),
      observer: observerOf(name),
      readGate: isInternal(name) ? undefined : this.#ports.readGateOf(name),
      connect: (receive, unreachable) => {
        const link = transport.attach({ name, id }, receive, unreachable, register)
        register.onReadmission((peer) => {
          link.reopen(peer)
        })
        return link
      },
      addressOf: (replica) => members.addressOf(replica),
      sessionOwner: (asked) => {
        const isKnown = config.tls !== null && this.#ports.mayUse('session-owners')
        return isKnown ? (asked ?? ownerAt(config)) : null
      },
      membershipApplied: (configuration, index, change) => {
        register.noteMembership(configuration, index)
        membershipApplied(change)
      },
      onStopped: (error) => {
        this.#stopped(name, error)
      },
    })
  }

  #openRegister(
    name: string,
    log: ReplicaLog,
    founders: readonly ReplicaId[],
  ): Promise<PeerRegister> {
    const { self } = this.#ports.members
    const directory = this.#directoryOf(name)
    const isFounder = founders.includes(self)
    return PeerRegister.open({ partition: name, replica: self, directory, log, isFounder })
  }

  #openStorage(name: string, created?: number): Promise<PartitionStorage> {
    const { config, members } = this.#ports
    return openStorage({
      ...storageSettings({ ...config, options: partitionSettings(config.options, name, created) }),
      spendReserve: () => this.#disk.spendReserve(),
      currentKeys: () => this.#keys,
      directory: this.#directoryOf(name),
      identity: { cluster: config.cluster, partition: name, replica: members.self },
    })
  }

  #backupOf(partition: string, created: number, at: PeerRegister): PartitionBackup | undefined {
    const { archive, config, members } = this.#ports
    if (archive === null || isInternal(partition)) return undefined
    const line = () => ({ created, epoch: at.epoch })
    const writers = () => [...members.directories, ...at.logs]
    const owner = { cluster: config.cluster, partition }
    const isBound = () => this.#ports.mayUse('bound-backups')
    return new PartitionBackup({ archive, owner, keys: () => this.#keys, line, writers, isBound })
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

interface PartitionIdentity {
  readonly name: string
  readonly created: number
  readonly founders: readonly ReplicaId[]
}

interface PartitionParts<Machine extends StateMachine> {
  readonly options: OpenPartitionOptions<Machine>
  readonly stored: PartitionStorage & {
    readonly restored: RestoredSnapshot | undefined
    readonly abstainBefore: LogIndex | undefined
  }
  readonly register: PeerRegister
  readonly machine: Machine
}

/** The register first: the log holds the lock of their directory. */
async function closeOne({ register, replica }: OpenPartition): Promise<void> {
  await register.close()
  await replica.close()
}

/** What this process opens, for itself or for its owner, belongs to the name of its node. */
const ownerAt = ({ cluster, nodeId: name }: NodeConfig): string =>
  sessionOwnerOf(formatIdentity({ cluster, kind: 'node', name, tenant: null }))

const closedNode = (): ClustorError => new ClustorError('ERR_CLOSED', 'the node was closed')

const stopped = (partition: string, error: ClustorError): ClustorError =>
  new ClustorError(error.code, `partition ${partition} stopped: ${error.message}`, {
    cause: error,
    fields: { ...error.fields, partition },
  })

function backupFailed(partition: string, cause: ClustorError): ClustorError {
  const message = `the backup of partition ${partition} failed and will be retried: ${cause.message}`
  return new ClustorError(cause.code, message, { cause, fields: { partition } })
}
