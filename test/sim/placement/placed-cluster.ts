import { ClustorError } from '../../../src/base/errors.js'
import { integerBetween, SeededRandom } from '../../../src/base/random.js'
import type { ControlChange } from '../../../src/control-plane/control-command.js'
import type { ControlPartition, ControlResult } from '../../../src/control-plane/control-state.js'
import { emptyControlState } from '../../../src/control-plane/control-state.js'
import { ownGates } from '../../../src/control-plane/gates.js'
import { encodeControlCommand } from '../../../src/node/control/control-machine.js'
import { memberIds } from '../../../src/raft/membership.js'
import { expect } from '../checkers/checker.js'
import type { Checker } from '../checkers/checker.js'
import { CommittedLog } from '../checkers/committed-log.js'
import { Cluster } from '../cluster.js'
import type { CreateDisk } from '../disk.js'
import { noFaults } from '../faults.js'
import { Repairs } from '../repairs.js'
import { drawSettings } from '../settings.js'
import type { Trace } from '../trace.js'
import { checkersOf, Workload } from '../workload.js'
import { noEvents } from './events.js'
import { Freezer } from './freezer.js'
import { Host } from './host.js'

const nodeCount = 5
/** What every simulated replica calls its partition. */
export const partitionName = 'simulated'

/** Five nodes that hold `_control`, and one partition under load that is placed on some of them. */
export class PlacedCluster {
  readonly faults = noFaults()
  readonly events = noEvents()
  readonly control: Cluster
  readonly data: Cluster
  readonly hosts: readonly Host[]
  readonly workload: Workload
  readonly freezer: Freezer
  readonly controlRepairs: Repairs
  readonly dataRepairs: Repairs
  /** While it is set no replica of `_control` hears another one. */
  isControlLost = false
  #newest = emptyControlState
  readonly #trace: Trace
  readonly #controlCheckers: readonly Checker[]

  constructor(random: SeededRandom, trace: Trace, createDisk: CreateDisk) {
    const split = (): SeededRandom => new SeededRandom(random.nextUint32())
    const { faults, events } = this
    const settings = { ...drawSettings(random), promotionLagEntriesMax: 0 }
    const [common, books] = [
      { nodeCount, settings, createDisk },
      { faults, trace },
    ]
    const machineOf = (id: number) => this.host(id).newMachine()
    const voterCount = Math.min(3, integerBetween(random, 1, 4))
    this.#trace = trace
    this.control = new Cluster(split(), { ...common, machineOf }, books)
    this.data = new Cluster(split(), { ...common, voterCount }, books)
    this.hosts = this.data.nodes.map((data) => {
      const decide = (change: ControlChange) => this.decide(change, data.id)
      return new Host({ data, control: this.control.node(data.id), decide, events })
    })
    this.workload = new Workload(this.data, split, books)
    this.freezer = new Freezer(this.data, events)
    const decided = new CommittedLog(this.control)
    this.#controlCheckers = checkersOf(decided)
    const repairsOf = (cluster: Cluster, { configurations }: CommittedLog): Repairs =>
      new Repairs({ cluster, configurations, ...books })
    this.controlRepairs = repairsOf(this.control, decided)
    this.dataRepairs = repairsOf(this.data, this.workload.committed)
  }

  host(id: number): Host {
    return this.hosts[id - 1] as Host
  }

  /** As the leader of `_control` knows it. */
  get partition(): ControlPartition | undefined {
    const leader = this.control.leader()
    return leader && this.host(leader.id).state?.partitions[0]
  }

  /** What founds the cluster and makes the partition; a repetition changes nothing. */
  get beginning(): readonly ControlChange[] {
    const founders = this.control.voters
    const members = founders.map((replica) => {
      const [node, listen] = [`n${replica}`, `n${replica}:1`]
      return { replica, node, directory: node, listen, clientListen: listen, zone: '' }
    })
    const wanted = { replicas: this.data.voters.length, atLeast: 1, views: [] }
    return [
      { kind: 'found', founders, members, partitions: [], gates: ownGates },
      { kind: 'create-partition', name: partitionName, machine: 'key-value', ...wanted },
    ]
  }

  /** Who is wanted, votes, belongs, is noted in `_control`, and has it open: in the end all are the same. */
  get places(): readonly string[] {
    const configuration = this.data.leader()?.status()?.configuration
    return [
      this.partition?.members.map((node) => node.slice(1)),
      configuration?.incoming,
      configuration && memberIds(configuration),
      this.partition?.holders.replicas,
      this.data.nodes.filter(({ isClosed }) => !isClosed).map(({ id }) => id),
    ].map((ids = []) => ids.toSorted().join())
  }

  /** Asks the leader of `_control`. @param from a node; 0 for an operator, who reaches all. */
  async decide(change: ControlChange, from = 0): Promise<void> {
    const leader = this.control.leader()
    const isReached = leader?.stalledSteps === 0 && !this.control.network.isCut(from, leader.id)
    if (!isReached || leader.replica === null) {
      throw new ClustorError('ERR_CONTROL_UNAVAILABLE', 'no leader answers')
    }
    this.#trace.add(`decide ${JSON.stringify(change)}`)
    const command = encodeControlCommand({ atMs: 0, change })
    const answer = await leader.replica.propose(command, { timeoutMs: 500 })
    const result = answer.result as ControlResult
    if (!result.ok) throw new ClustorError(result.code, result.message)
  }

  /** @throws SafetyViolation */
  async step(clients: { readonly more: boolean }): Promise<void> {
    this.#trace.nextStep()
    if (this.isControlLost) this.#cutControl()
    await this.controlRepairs.act()
    await this.dataRepairs.act()
    this.#trace.add('_control')
    await this.control.step()
    for (const checker of this.#controlCheckers) checker.check(this.control)
    for (const host of this.hosts) await host.step()
    this.#trace.add(partitionName)
    await this.workload.step(clients)
    this.freezer.check()
    this.#checkVotersAreKept()
  }

  #checkVotersAreKept(): void {
    for (const { state } of this.hosts) {
      if (state !== null && state.version > this.#newest.version) this.#newest = state
    }
    const { incoming } = this.workload.committed.configurations.latest.configuration
    for (const { members, holders } of this.#newest.partitions) {
      const isKept = incoming.every(
        (id) => members.includes(`n${id}`) || holders.replicas.includes(id),
      )
      expect(isKept, 'no voter is told to drop its copy', { incoming, members, holders })
    }
  }

  #cutControl(): void {
    const { voters, network } = this.control
    for (const from of voters) for (const to of voters) network.cut(from, to)
  }
}
