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
import type { Machines } from '../control/keeper.js'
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
  /** The term and the connections with which nothing was left to do. */
  settledAt: string
  notBeforeMs: number
  /** Whether the last look found nothing to do. */
  isAtRest: boolean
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
    this.#tracked.add({ replica, settledAt: '', notBeforeMs: 0, isAtRest: false })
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
   *  @returns false if it should be tried again. @throws as `Client.propose`, and as a read. */
  async settle(replica: Replica): Promise<boolean> {
    const machine = typedMachineOf(replica)
    if (machine === undefined) return true
    if (machine.checks.isDisputed) return false
    const from = await replica.read(() => machine.activation, { forward: true, readGate: 'quorum' })
    const { configuration, replica: self } = replica.status()
    const others = [...memberIds(configuration)].filter((id) => id !== self)
    const answers = await Promise.all(others.map((id) => this.#offerOf(id, replica.name)))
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
    if (2 * offers.length <= others.length + 1) return false
    const common = commonActivation(from, offers)
    const to = withNewestRules(common, this.#ports.mayUse)
    if (from.version === 0 && to.storage === 'sqlite') assertInitialState(machine.code, rulesOf(to))
    if (!isSameActivation(from, to) && (await this.#canMigrate(replica, machine, from, to))) {
      const entry = encodeActivation({ from, to })
      // A database refuses proposals until it is migrated, and its migration may need the newer rules.
      if (replica.leadingTerm !== 0 && databaseOf(machine)?.isMigrated === false)
        await machine.privileged('task', () => replica.propose(entry))
      else await this.#ports.accessTo(replica.name).propose(entry, {})
      // Another node's proposal may have come first.
      return false
    }
    return others.every((id, at) => answers[at] !== null || this.#peer(id)?.state !== 'connected')
  }

  #look(): void {
    const connections = this.#ports
      .peers()
      .map(({ replica: id, connects, state }) => (state === 'connected' ? `${id}:${connects}` : id))
    const circumstances = `${connections.join()} ${watchedGates.map(this.#ports.mayUse).join()}`
    const isUnchanged = circumstances === this.#circumstances
    this.#circumstances = circumstances
    for (const tracked of this.#tracked.running()) {
      const { replica } = tracked
      if (isUnchanged && tracked.isAtRest && replica.activity.rests) continue
      const at = `${replica.leadingTerm} ${circumstances} ${awaitedMembers(replica)}`
      tracked.isAtRest = replica.leadingTerm === 0 || tracked.settledAt === at
      if (tracked.isAtRest || performance.now() < tracked.notBeforeMs) continue
      tracked.notBeforeMs = Infinity
      const end = (isSettled: boolean): void => {
        tracked.settledAt = isSettled ? at : ''
        tracked.notBeforeMs = isSettled ? 0 : performance.now() + retryMs
      }
      // Without a quorum, or while the partition is frozen, there is only waiting.
      this.settle(replica).then(end, () => end(false))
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
    const { offer } = await this.#ports.call(address, request).catch(() => ({ offer: null }))
    if (!Array.isArray(offer) || !offer.every(isActivation)) return null
    this.#offers.set(key, { connects, offer })
    return offer
  }

  #peer(id: ReplicaId): PeerStatus | undefined {
    return this.#ports.peers().find(({ replica }) => replica === id)
  }
}

/** The members of a partition whose leader has code that is not active yet: one that holds it back may be removed. */
function awaitedMembers(replica: Replica): string {
  const machine = replica.leadingTerm === 0 ? undefined : typedMachineOf(replica)
  if (machine === undefined || isDatabase(machine.activation)) return ''
  const { version, commands } = machine.activation
  const { newest } = machine.code
  const isActive = version === newest.version && commands.length === newest.commands.size
  return isActive ? '' : memberIds(replica.status().configuration).join()
}
