import { setMaxListeners } from 'node:events'
import { setTimeout as pause } from 'node:timers/promises'

import type { NodeVolumes } from '../common/node-volumes.js'
import { localAccess } from '../databases/local-access.js'
import { migrationsOfCode } from '../../database/runtime/database.js'
import { ClustorError } from '../../base/errors.js'
import { appliedIndexAtLeader, machineAccessOf } from '../../client/client.js'
import type { NodeConfig } from '../../config/node-config.js'
import { readPartitionName } from '../../config/settings.js'
import type { ClusterAdministration } from '../../control-plane/administration.js'
import { forCalls } from '../../client/for-calls.js'
import type { Comparison } from '../../control-plane/comparison.js'
import { checkedCode, codeOf } from '../../machine/definition.js'
import { activationOf } from '../../machine/handle.js'
import type { AnyDefinition, MachineAccess } from '../../machine/handle.js'
import { createReplicated, leadershipLost } from '../../machine/leader-job.js'
import type { LeadershipAccess, Replicated } from '../../machine/leader-job.js'
import { inactive, isDatabase } from '../../machine/metadata/machine-code.js'
import type { Activation } from '../../machine/metadata/machine-code.js'
import { assertInitialStateUnderAnyRules } from '../../machine/state/new-state.js'
import { keysOf, warnUnknown } from '../../options/check.js'
import { isDueToNoSpace } from '../../os/no-space.js'
import { isStalledRead } from '../../replica/reads/stalled-read.js'
import type { Replica } from '../../replica/replica.js'
import type { MachineProblemFacts, TimeAheadFacts } from '../../telemetry/facts.js'
import type { Logger } from '../../telemetry/logger.js'
import type { TcpPeerTransport } from '../../transport/peer/peer-transport.js'
import type { CallOptions } from '../../transport/wire/call-options.js'
import type { PeerHandlers } from '../common/peer-calls.js'
import type { TaskGroup } from '../common/task-group.js'
import type { Authority } from '../control/authority.js'
import type { Machines } from '../control/directory-reconciler.js'
import type { Reconciler } from '../control/reconciler.js'
import type { ClusterMembers } from '../members/cluster-members.js'
import type { PeerNetwork } from '../members/peer-network.js'
import type { PartitionHost } from '../partitions/partition-host.js'
import { typedMachineOf } from '../partitions/typed-replica.js'
import type { Forwarder } from '../serve/forwarder.js'
import { Activations } from './activations.js'
import { OpenTransactions } from '../../database/runtime/open-transactions.js'
import { Databases } from '../databases/databases.js'
import { Disputes } from './disputes.js'
import { FileWatch } from './file-watch.js'
import { mountedDatabase, Mounts } from '../databases/mounts.js'
import { Applications } from '../standby/applications.js'
import { StateWatch } from './state-watch.js'
import { untilDone } from './until-done.js'

/** How to create or open a typed partition. Without `timeoutMs`, `replicate` waits for as long as the cluster has no quorum. */
export interface ReplicateOptions extends CallOptions {
  /** For a new partition, as in `cluster.createPartition`. Default: 3, or every node of a smaller cluster. */
  readonly replicas?: number | undefined
  /** The definition's name in `machines`. Needed only if that is ambiguous. */
  readonly machine?: string | undefined
}

/** What typed partitions need from their node. */
export interface TypedPartitionPorts {
  readonly config: NodeConfig
  readonly volumes: NodeVolumes
  readonly tasks: TaskGroup
  readonly machines: Machines | undefined
  readonly host: PartitionHost
  readonly authority: Authority
  readonly reconciler: Pick<Reconciler, 'ready' | 'readyForCalls'>
  readonly operations: Pick<
    ClusterAdministration,
    'createPartition' | 'partitions' | 'compareReplicas' | 'transferLeadership'
  >
  readonly call: PeerNetwork['call']
  readonly callReplica: PeerNetwork['callReplica']
  readonly members: ClusterMembers
  readonly transport: TcpPeerTransport
  readonly logger: Logger | undefined
  readonly forwarder: Forwarder
  readonly onProblem: (error: ClustorError) => void
}

interface Opened {
  /** What the partition runs. */
  readonly activation: Activation
  /** How far the leader had applied, if this node's replica is behind for lack of disk space; otherwise 0. */
  readonly missedIndex: number
}

const notOpened: Opened = { activation: inactive, missedIndex: 0 }

/** What is behind each handle, for a node in a thread of its own. */
export const accessOfHandle = new WeakMap<object, Required<MachineAccess> & LeadershipAccess>()

const replicateKeys = keysOf<ReplicateOptions>({ timeoutMs: 0, signal: 0, replicas: 0, machine: 0 })
/** So long before its deadline, `replicate` gives up on a replica without disk space, and uses the leader. */
const leaderMs = 2_000
/** As `replicas`. Each node that mounts a database needs a replica of it. */
const everyNode = 0
/** A partition that this node does not hold may be moved to it. */
const absentMs = 100

/** The partitions of a node that run definitions of `defineMachine`. */
export class TypedPartitions {
  readonly mounts: Mounts
  readonly applications: Applications
  readonly transactions: OpenTransactions
  readonly #ports: TypedPartitionPorts
  readonly #activations: Activations
  readonly #states: StateWatch
  readonly #files: FileWatch
  readonly #disputes: Disputes
  readonly #databases: Databases
  readonly #closing = new AbortController()

  constructor(ports: TypedPartitionPorts) {
    const { authority, transport, forwarder } = ports
    this.#ports = ports
    setMaxListeners(0, this.#closing.signal)
    this.#activations = new Activations({
      ...ports,
      replica: (name) => this.#replica(name),
      kindOf: (name) => authority.partition(name)?.machine,
      mayUse: (gate) => authority.mayUse(gate),
      peers: () => transport.status(),
      accessTo: (name) => machineAccessOf(forwarder.client, name),
    })
    const compare = (partition: string): Promise<Comparison> =>
      ports.operations.compareReplicas({ partition })
    this.#disputes = new Disputes({ ...ports, compare })
    this.#databases = new Databases({
      ...ports,
      compare,
      peers: () => transport.status(),
      replicas: () => ports.host.all(),
    })
    this.#files = new FileWatch(ports)
    const { transactionWaitMs, transactionMsMax } = ports.config.options
    this.transactions = new OpenTransactions(transactionWaitMs + transactionMsMax)
    this.applications = this.#openApplications()
    this.mounts = new Mounts({
      ...ports,
      channel: (name, listener) => transport.datagrams.open(name, listener),
      transactions: this.transactions,
      closing: this.#closing.signal,
      replica: (name) => this.#replica(name),
      outage: (name) => ports.host.supervisor.outage(name),
      keepAwake: (name) => ports.host.sleepers.pin(name, 'a mount'),
      openDatabase: (name, timeoutMs) => this.#openToMount(name, timeoutMs),
    })
    this.#states = new StateWatch({
      tasks: ports.tasks,
      members: ports.members,
      callReplica: ports.callReplica,
      report: (partition, finding) => ports.host.supervisor.get(partition)?.report(finding),
      compare,
    })
  }

  opened(name: string): void {
    const replica = this.#replica(name)
    if (replica === undefined || this.#closing.signal.aborted) return
    this.#activations.opened(replica)
    this.#databases.account(replica)
    const machine = typedMachineOf(replica)
    if (machine?.code.newest.storage === undefined) return
    this.#states.add(replica, machine)
    this.#files.add(replica, machine)
    this.#disputes.add(replica, machine)
    this.#databases.add(replica, machine)
  }

  problems(): MachineProblemFacts[] {
    return [
      ...this.#states.problems(),
      ...this.#files.problems(),
      ...this.#disputes.problems(),
      ...this.#databases.problems(),
      ...this.mounts.problems(),
      ...this.#activations.failedMigrations(),
    ]
  }

  /** See Activations.timesAhead. */
  timesAhead(): TimeAheadFacts[] {
    return this.#activations.timesAhead()
  }

  peerHandlers(): PeerHandlers {
    return {
      ...this.#activations.peerHandlers(),
      ...this.#files.peerHandlers(),
      ...this.#disputes.peerHandlers(),
      ...this.#databases.peerHandlers(),
      ...this.applications.peerHandlers(),
    }
  }

  /** See Node.replicate. */
  async replicate<Definition extends AnyDefinition>(
    name: string,
    definition: Definition,
    options: ReplicateOptions,
  ): Promise<Replicated<Definition>> {
    readPartitionName(name, 'replicate')
    warnUnknown('replicate', options, replicateKeys)
    const code = checkedCode(definition)
    const kinds = this.#kindsOf(definition, options.machine)
    assertInitialStateUnderAnyRules(code)
    const migrations = migrationsOfCode(code)
    const { replicas, timeoutMs = Infinity } = options
    // A program may go on to use this node's replica, but cannot count on one that may sleep.
    const waitEndMs = this.#ports.host.sleepers.isEnabled
      ? -Infinity
      : performance.now() + Math.max(timeoutMs / 2, timeoutMs - leaderMs)
    const open = (needsReplica: boolean): Promise<Opened> =>
      this.#open(name, kinds, { replicas, needsReplica })
    let opened = notOpened
    await untilDone(name, { ...options, closing: this.#closing.signal }, async () => {
      opened = await preferReplica(waitEndMs - performance.now(), open)
      if (isDatabase(opened.activation) && migrations !== undefined)
        await this.#databases.migrate(name, migrations)
      return opened.activation.version > 0
    })
    const access = { ...this.#machineAccess(name, opened), ...this.#leadershipAccess(name) }
    const handle = createReplicated<Definition>(code, access)
    accessOfHandle.set(handle, access)
    return handle
  }

  /** @returns what must end before the replicas close, if anything. A snapshot that fails or is late only leaves the log to replay. */
  close(): Promise<unknown> | null {
    this.#closing.abort(new ClustorError('ERR_CLOSED', 'the node was closed'))
    const snapshots = this.#states.snapshotSoleReplicas()
    if (snapshots.length === 0) return null
    const late = pause(this.#ports.config.options.shutdownTimeoutMs, undefined, { ref: false })
    return Promise.race([Promise.allSettled(snapshots), late])
  }

  #openApplications(): Applications {
    const { config, transport, authority, operations } = this.#ports
    return new Applications({
      ...this.#ports,
      node: config.nodeId,
      closing: this.#closing.signal,
      channel: (name, listener) => transport.datagrams.open(name, listener),
      connectedNodes: () =>
        transport.status().flatMap(({ node, state }) => (state === 'connected' ? node : [])),
      assertGateOpen: () => authority.assertMayUse('standby'),
      mayUse: (gate) => authority.mayUse(gate),
      delayDrain: () => this.transactions.add(),
      replica: (name) => this.#replica(name),
      database: (name) => mountedDatabase(name, () => this.#replica(name)),
      requestLeadership: (partition) =>
        operations.transferLeadership({ partition, to: config.nodeId }),
    })
  }

  async #openToMount(name: string, timeoutMs: number): Promise<void> {
    const { reconciler, operations } = this.#ports
    let kind: string | null | undefined
    // After a start, this node's own copy of the placement may not have the partition yet.
    await untilDone(name, { timeoutMs, closing: this.#closing.signal }, async () => {
      await reconciler.ready(name)
      kind = (await operations.partitions()).find(({ partition }) => partition === name)?.machine
      return true
    })
    const replicas = kind === undefined ? everyNode : undefined
    await this.replicate(name, this.#databaseFor(kind ?? name), { timeoutMs, replicas })
  }

  /** The database of that name in `machines`, or else the only one. */
  #databaseFor(wanted: string): AnyDefinition {
    const databases = Object.entries(this.#ports.machines ?? {}).filter(([, factory]) =>
      isDatabase(codeOf(factory)?.newest ?? inactive),
    )
    const found =
      databases.length === 1 ? databases[0] : databases.find(([kind]) => kind === wanted)
    if (found !== undefined) return found[1] as AnyDefinition
    const message = `mount needs a database in machines, such as { ${wanted}: defineDatabase({}) }`
    throw new ClustorError('ERR_INVALID_ARGUMENT', message)
  }

  #kindsOf(definition: unknown, wanted: string | undefined): readonly string[] {
    const kinds = Object.entries(this.#ports.machines ?? {}).flatMap(([kind, factory]) =>
      factory === definition && (wanted ?? kind) === kind ? kind : [],
    )
    if (kinds.length > 0) return kinds
    const message = `replicate needs the definition to be registered: pass machines: { ${wanted ?? 'name'}: definition } to Node.open on every node. After a hot reload, close the node and open another: see docs/guide/frameworks.md`
    throw new ClustorError('ERR_INVALID_ARGUMENT', message)
  }

  /** @param needsReplica whether it waits for this node's replica if that lacks disk space, instead of using the leader. */
  async #open(
    name: string,
    kinds: readonly string[],
    { replicas, needsReplica }: Pick<ReplicateOptions, 'replicas'> & { needsReplica: boolean },
  ): Promise<Opened> {
    const { authority, reconciler, operations, forwarder, host, members } = this.#ports
    await (needsReplica ? reconciler.ready(name) : reconciler.readyForCalls(name))
    const known = authority.partition(name)?.machine
    if (known === undefined) {
      await operations.createPartition({
        partition: name,
        machine: kinds[0] ?? '',
        ...(!needsReplica && { [forCalls]: true }),
        ...(replicas !== undefined && { replicas }),
      })
    } else if (!kinds.includes(known)) {
      const message = `partition ${name} runs the state machine ${known}, not ${kinds.join(' or ')}`
      throw new ClustorError('ERR_MACHINE_MISMATCH', message, { fields: { name, runs: known } })
    }
    await host.sleepers.wake(name, 'use')
    host.noteUse(name)
    const replica = this.#replica(name)
    const isHolder = authority.holdersOf(name).some((holder) => holder.replica === members.self)
    let isBehind = !needsReplica && isHolder && replica === undefined
    try {
      if (replica !== undefined) await this.#activations.settle(replica)
    } catch (error) {
      // The leader activates versions for a replica that is stalled.
      isBehind = !needsReplica && isStalledRead(error)
      if (!isBehind && !isFrozen(error)) throw error
    }
    const activation = await activationOf(machineAccessOf(forwarder.client, name), {})
    const missedIndex = isBehind ? await appliedIndexAtLeader(forwarder.client, name) : 0
    host.noteUse(name)
    return { activation, missedIndex }
  }

  #machineAccess(name: string, { activation, missedIndex }: Opened): Required<MachineAccess> {
    let isBehind = missedIndex > 0
    return localAccess(
      machineAccessOf(this.#ports.forwarder.client, name, activation),
      () => this.#usedReplica(name),
      this.transactions,
      () => (isBehind &&= this.#appliedIndexOf(name) < missedIndex),
    )
  }

  /** How far this node's replica has applied, or had when it fell asleep; 0 if that is unknown. */
  #appliedIndexOf(name: string): number {
    const { sleeper } = this.#ports.host.supervisor.get(name) ?? {}
    if (sleeper?.seemsAsleep === true) return sleeper.note?.anchor.index ?? 0
    return this.#replica(name)?.readLocal(() => null).appliedIndex ?? 0
  }

  #leadershipAccess(partition: string): LeadershipAccess {
    const termNow = (): number => this.#replica(partition)?.leadingTerm ?? 0
    return {
      partition,
      closing: this.#closing.signal,
      onProblem: this.#ports.onProblem,
      nextTerm: async (known, signal) => {
        const ended = (): boolean => signal.aborted || this.#closing.signal.aborted
        // A job needs a leader, also while this node is not it. The wait may outlast the job.
        const { sleepers } = this.#ports.host
        using pin = sleepers.pin(partition, 'a whileLeader job')
        const listening = new AbortController()
        using _listener = { [Symbol.dispose]: () => listening.abort() }
        signal.addEventListener('abort', () => pin[Symbol.dispose](), listening)
        if (!ended()) sleepers.beginWake(partition, 'use')
        while (termNow() === known && !ended()) {
          const replica = this.#replica(partition)
          const isRunning = replica !== undefined && !replica.isStopped
          await (isRunning ? replica.nextChange() : pause(absentMs))
        }
        this.#closing.signal.throwIfAborted()
        return termNow()
      },
      confirm: async (term) => {
        const confirmed = await this.#replica(partition)?.read(termNow, { readGate: 'quorum' })
        if (confirmed !== term) throw leadershipLost(partition, term)
      },
    }
  }

  #usedReplica(name: string): Replica | undefined {
    const { host } = this.#ports
    host.noteUse(name)
    // Until its leader is known, it may not have replayed its log. The node's service holds the call meanwhile.
    return host.sleepers.seemsAsleep(name) ? undefined : this.#replica(name)
  }

  #replica(name: string): Replica | undefined {
    return this.#ports.host.get(name)
  }
}

/** A frozen partition keeps its version, and can still be read. */
const isFrozen = (error: unknown): boolean =>
  error instanceof ClustorError && error.code === 'ERR_FROZEN'

/** Gives an attempt that needs this node's replica some time. After that, it competes with one that does not. */
async function preferReplica(
  waitMs: number,
  open: (needsReplica: boolean) => Promise<Opened>,
): Promise<Opened> {
  if (!(waitMs > 0)) return open(false)
  if (waitMs >= 2 ** 31) return open(true)
  const late = Promise.withResolvers<Opened>()
  const timer = setTimeout(() => late.resolve(open(false)), waitMs).unref()
  try {
    return await Promise.race([open(true), late.promise])
  } catch (error) {
    if (!(error instanceof ClustorError) || !isDueToNoSpace(error)) throw error
    return notOpened
  } finally {
    clearTimeout(timer)
  }
}
