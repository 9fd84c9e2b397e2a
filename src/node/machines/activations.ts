import { databaseOf } from '../../database/runtime/database.js'
import { ClustorError } from '../../base/errors.js'
import type { ReplicaId } from '../../base/ids.js'
import { gateClosedText } from '../../control-plane/gates.js'
import type { Gate } from '../../control-plane/gates.js'
import { codeOf } from '../../machine/definition.js'
import { encodeActivation } from '../../machine/entries/entries.js'
import type { MachineAccess } from '../../machine/handle.js'
import {
  commonActivation,
  isActivation,
  isDatabase,
  isSameActivation,
  offerOf,
  withNewestRules,
} from '../../machine/metadata/machine-code.js'
import type { Activation, MachineVersion, Offer } from '../../machine/metadata/machine-code.js'
import { rehearseMigration } from '../../machine/runtime/rehearsal.js'
import { Timekeeper } from '../../machine/runtime/timekeeper.js'
import type { TypedMachine } from '../../machine/runtime/typed-machine.js'
import { assertInitialState } from '../../machine/state/new-state.js'
import { rulesOf } from '../../machine/storage/rules.js'
import { memberIds } from '../../raft/membership.js'
import type { Replica } from '../../replica/replica.js'
import type { MachineProblemFacts, TimeAheadFacts } from '../../telemetry/facts.js'
import type { PeerStatus } from '../../transport/peer/transport.js'
import type { ControlMap } from '../../transport/wire/control-codec.js'
import type { PeerHandlers } from '../common/peer-calls.js'
import type { TaskGroup } from '../common/task-group.js'
import type { Machines } from '../control/directory-reconciler.js'
import { typedMachineOf } from '../partitions/typed-replica.js'
import { WatchedReplicas } from '../common/watched-replicas.js'

/** What activations need from their node. */
export interface ActivationPorts {
  readonly tasks: TaskGroup
  readonly machines: Machines | undefined
  readonly replica: (partition: string) => Replica | undefined
  /** Its name in `machines`; undefined for a partition that the program has opened itself. */
  readonly kindOf: (partition: string) => string | undefined
  readonly mayUse: (gate: Gate) => boolean
  readonly peers: () => readonly PeerStatus[]
  readonly call: (address: string, request: ControlMap) => Promise<ControlMap>
  readonly accessTo: (partition: string) => MachineAccess
  readonly onProblem: (error: ClustorError) => void
}

interface Tracked {
  readonly replica: Replica
  readonly machine: TypedMachine
  /** The term, the members and the connections with which nothing was left to do, and what was active then. */
  settled: { readonly at: string; readonly activation: Activation } | null
  notBeforeMs: number
}

interface Plan {
  readonly to: Activation
  /** Whether every connected member has made an offer. */
  readonly isComplete: boolean
}

const machineGates = ['machine-storage', 'machine-rules', 'databases'] as const
const watchedGates = [...machineGates, 'exact-replays'] as const
const lookMs = 50
const retryMs = 500
/** Synchronized clocks differ by less. */
const aheadMsMax = 2_000

/** Keeps each typed partition at the newest version, and with the commands, that all its replicas have. What a node has can change
 *  only when it restarts, so a leader asks again only after a connection was made anew, or the members have changed. */
export class Activations {
  readonly #ports: ActivationPorts
  readonly #tracked: WatchedReplicas<Tracked>
  /** By replica and kind; valid while the connection lasts. */
  readonly #offers = new Map<string, { readonly connects: number; readonly offer: Offer }>()
  /** The calls for them that are under way, by the same key and the connection. */
  readonly #asking = new Map<string, Promise<ControlMap>>()
  /** The connections and the gates at the last look. */
  #circumstances = ''

  constructor(ports: ActivationPorts) {
    this.#ports = ports
    this.#tracked = new WatchedReplicas(() =>
      ports.tasks.every('activate machine versions', lookMs, () => this.#look()),
    )
  }

  opened(replica: Replica): void {
    const machine = typedMachineOf(replica)
    if (machine === undefined) return
    if (machine.code.newest.storage !== undefined) {
      new Timekeeper(machine, replica, this.#ports.onProblem).start()
    }
    this.#tracked.add({ replica, machine, settled: null, notBeforeMs: 0 })
  }

  /** The partitions led here whose timers are late, because an earlier entry was stamped by a clock that was ahead. */
  timesAhead(): TimeAheadFacts[] {
    return this.#tracked.running().flatMap(({ replica }) => {
      const machine = replica.activity.leads ? typedMachineOf(replica) : undefined
      if (machine === undefined || machine.timers.nextDueMs === Infinity) return []
      const aheadMs = machine.metadata.nowMs - Date.now()
      return aheadMs > aheadMsMax ? { partition: replica.name, aheadMs } : []
    })
  }

  failedMigrations(): MachineProblemFacts[] {
    return this.#tracked.running().flatMap(({ replica }) => {
      const error = typedMachineOf(replica)?.migrationFailure ?? null
      return error === null ? [] : ({ partition: replica.name, kind: 'migration', error } as const)
    })
  }

  peerHandlers(): PeerHandlers {
    return {
      'machine-offer': ({ partition, kind }) => {
        const open = typedMachineOf(this.#ports.replica(String(partition)))
        const code = open?.code ?? codeOf(this.#ports.machines?.[String(kind)])
        return Promise.resolve({ offer: code === undefined ? null : offerOf(code) })
      },
    }
  }

  /** Proposes the activation that the replicas have in common, if it is not the active one.
   *  @returns false if it should be tried again. @throws as `Client.propose`, and as `Replica.readUnlessStalled`. */
  async settle(replica: Replica): Promise<boolean> {
    const machine = typedMachineOf(replica)
    if (machine === undefined) return true
    if (machine.checks.isDisputed) return false
    const from = await replica.readUnlessStalled(() => machine.activation, { readGate: 'quorum' })
    const plan = await this.#plan(replica, machine, from, { asksDisconnected: true })
    if (plan === null) return false
    const { to, isComplete } = plan
    if (from.version === 0 && to.storage === 'sqlite') assertInitialState(machine.code, rulesOf(to))
    if (isSameActivation(from, to) || !(await this.#canMigrate(replica, machine, from, to)))
      return isComplete
    const entry = encodeActivation({ from, to })
    // A database refuses proposals until it is migrated, and its migration may need the newer rules.
    if (replica.leadingTerm !== 0 && databaseOf(machine)?.isMigrated === false)
      await machine.privileged('task', () => replica.propose(entry))
    else await this.#ports.accessTo(replica.name).propose(entry, {})
    // Another node's proposal may have come first.
    return false
  }

  /** As `settle`, but a silent partition is woken only if it has something to activate. */
  async #settleQuietly(replica: Replica, machine: TypedMachine): Promise<boolean> {
    const from = machine.activation
    if (machine.checks.isDisputed || from.version === 0) return this.settle(replica)
    const plan = await this.#plan(replica, machine, from, { asksDisconnected: false })
    if (plan === null) return false
    return isSameActivation(from, plan.to) ? plan.isComplete : this.settle(replica)
  }

  /** @returns null if too few replicas have made an offer. @throws ERR_GATE_CLOSED */
  async #plan(
    replica: Replica,
    machine: TypedMachine,
    from: Activation,
    { asksDisconnected }: { readonly asksDisconnected: boolean },
  ): Promise<Plan | null> {
    const { configuration, replica: self } = replica.status()
    const others = [...memberIds(configuration)].filter((id) => id !== self)
    const isConnected = (id: ReplicaId): boolean => this.#peer(id)?.state === 'connected'
    const answers = await Promise.all(
      others.map(async (id) =>
        asksDisconnected || isConnected(id) ? this.#offerOf(id, replica.name) : null,
      ),
    )
    // A silent replica keeps a partition as it is, but does not keep a new one from starting.
    const silent = from.version === 0 ? [] : [[from]]
    const closedGate = (offered: Pick<MachineVersion, 'version' | 'storage'>): Gate | undefined => {
      const needed = isDatabase(offered)
        ? machineGates
        : offered.storage === from.storage
          ? []
          : machineGates.slice(0, 1)
      return offered.storage === undefined || offered.version === from.version
        ? undefined
        : needed.find((gate) => !this.#ports.mayUse(gate))
    }
    const own = offerOf(machine.code).filter(
      ({ version, storage }) => closedGate({ version, storage }) === undefined,
    )
    const closed = closedGate(machine.code.newest)
    if (own.length === 0 && closed !== undefined)
      throw new ClustorError(
        'ERR_GATE_CLOSED',
        `${gateClosedText(closed)}. If the cluster was first opened without the option machines, call node.cluster.finalizeUpgrade() once`,
      )
    const offers = [own, ...answers.flatMap((offer) => (offer ? [offer] : silent))]
    if (2 * offers.length <= others.length + 1) return null
    return {
      to: withNewestRules(commonActivation(from, offers), this.#ports.mayUse),
      isComplete: others.every((id, at) => answers[at] !== null || !isConnected(id)),
    }
  }

  #look(): void {
    const connections = this.#ports
      .peers()
      .map(({ replica: id, connects, state }) => (state === 'connected' ? `${id}:${connects}` : id))
    const circumstances = `${connections.join()} ${watchedGates.map(this.#ports.mayUse).join()}`
    if (circumstances !== this.#circumstances) this.#tracked.markAll()
    this.#circumstances = circumstances
    for (const tracked of this.#tracked.takeChanged()) {
      const { replica, machine, settled } = tracked
      if (replica.leadingTerm === 0) continue
      const at = `${replica.leadingTerm} ${replica.membershipChangeCount} ${circumstances}`
      const { activation } = machine
      // A new leader may not have applied the latest activation when it first looks.
      if (settled?.at === at && isSameActivation(settled.activation, activation)) continue
      this.#tracked.mark(tracked)
      if (performance.now() < tracked.notBeforeMs) continue
      tracked.notBeforeMs = Infinity
      const end = (isSettled: boolean): void => {
        tracked.settled = isSettled ? { at, activation } : null
        tracked.notBeforeMs = isSettled ? 0 : performance.now() + retryMs
      }
      // Without a quorum, or while the partition is frozen, there is only waiting.
      this.#settleQuietly(replica, machine).then(end, () => end(false))
    }
  }

  /** A faulty migration is kept out of the log: once it is corrected, a replay of its entry would give another result. */
  async #canMigrate(
    replica: Replica,
    machine: TypedMachine,
    from: Activation,
    to: Activation,
  ): Promise<boolean> {
    if (from.version === 0 || from.version === to.version) return true
    const failure = await rehearseMigration(machine, to, (take) => replica.betweenBatches(take))
    if (failure === null) return true
    const partition = replica.name
    const message = `partition ${partition} stays at version ${from.version}, because its migration to version ${to.version} failed in a rehearsal: ${failure.message}`
    const details = { cause: failure, fields: { partition } }
    machine.migrationFailure = message
    this.#ports.onProblem(new ClustorError('ERR_MIGRATION_FAILED', message, details))
    return false
  }

  /** Null when the node does not answer, or does not have the machine. */
  async #offerOf(id: ReplicaId, partition: string): Promise<Offer | null> {
    const peer = this.#peer(id)
    if (peer === undefined) return null
    const { connects, address, state } = peer
    const kind = this.#ports.kindOf(partition) ?? null
    const key = `${id}/${kind ?? `/${partition}`}`
    const known = this.#offers.get(key)
    if (state === 'connected' && known?.connects === connects) return known.offer
    const request = { call: 'machine-offer', partition, kind }
    const { offer } = await this.#callOnce(`${connects} ${key}`, address, request)
    if (!Array.isArray(offer) || !offer.every(isActivation)) return null
    this.#offers.set(key, { connects, offer })
    return offer
  }

  /** All partitions of a kind ask at the same moment when a connection has changed. */
  #callOnce(key: string, address: string, request: ControlMap): Promise<ControlMap> {
    const asking =
      this.#asking.get(key) ??
      this.#ports
        .call(address, request)
        .catch(() => ({}))
        .finally(() => this.#asking.delete(key))
    this.#asking.set(key, asking)
    return asking
  }

  #peer(id: ReplicaId): PeerStatus | undefined {
    return this.#ports.peers().find(({ replica }) => replica === id)
  }
}
