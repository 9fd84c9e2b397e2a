import { setTimeout as sleep } from 'node:timers/promises'

import { readSleepNote } from '../../../src/node/replicas/sleep-note.js'
import type { Journal } from '../../campaign/journal.js'
import { Operator } from '../../campaign/operator.js'
import { describeError, eventually, expect, Violation } from '../../campaign/violation.js'
import type { Workload } from '../../campaign/workload.js'
import { Costs } from './costs.js'
import { LateRequests } from './late-requests.js'
import type { WorldNodes } from './nodes.js'
import type { Program } from './program.js'
import { applyRemedy, askWhy } from './remedies.js'
import { descriptorsMaxOf } from './settings.js'
import type { Feature } from './settings.js'
import { check } from './workload/checks.js'
import { TallyClients } from './workload/tally-clients.js'
import { typedPartition } from './workload/tally.js'
import { Tenants } from './workload/tenants.js'
import type { Traffic } from './workload/traffic.js'

interface OperatorOptions {
  readonly seed: number
  readonly features: readonly Feature[]
  readonly program: Program
  readonly traffic: Traffic
  /** Records a broken guarantee after which the seed can go on. */
  readonly fail: (problem: string) => void
  /** Records a remedy. */
  readonly note: (event: string) => void
}

/** How long the cluster gets to heal by itself, and after each remedy. */
const patienceMs = 15_000
/** How long the idle partitions get to close again, when a step has woken them. */
const restMs = 6_000
/** How many idle partitions are kept open at once on nodes that evict replicas. */
const batchSize = 2

/** The campaign's operator, with a typed partition, and with `clustor why` for a cluster that does not heal. */
export class WorldOperator extends Operator {
  declare readonly nodes: WorldNodes
  readonly program: Program
  readonly traffic: Traffic
  readonly typed: TallyClients
  readonly lateRequests = new LateRequests()
  readonly tenants: Tenants
  readonly costs: Costs
  /** Whether the nodes have so few descriptors that they evict idle partitions. */
  readonly evicts: boolean
  readonly #note: OperatorOptions['note']
  /** The workloads that an idle step has stopped; null outside such a step. */
  #resting: Workload[] | null = null

  constructor(
    nodes: WorldNodes,
    journal: Journal,
    { seed, features, program, traffic, note, fail }: OperatorOptions,
  ) {
    super(nodes, journal, seed)
    this.program = program
    this.traffic = traffic
    this.typed = new TallyClients(traffic, program)
    this.tenants = new Tenants(features.includes('more tenants than descriptors'))
    this.evicts = features.includes('sleep') && descriptorsMaxOf(features) < Infinity
    this.costs = new Costs(this, fail)
    this.rebalancesItself = features.includes('automatic rebalancing')
    this.#note = note
  }

  /** The partitions that can sleep while the clients of `default` and of the typed partition go on. */
  get idlePartitions(): string[] {
    const names = [...this.live.keys(), ...this.otherPartitions.keys()]
    return names.filter((name) => name !== 'default' && name !== typedPartition)
  }

  /** Lets the `idlePartitions` fall asleep. Their clients stay away until the next `verify`. */
  async becomeIdle(): Promise<void> {
    this.#resting = [...this.partitions].flatMap(([name, { workload }]) =>
      name === 'default' ? [] : workload,
    )
    await Promise.all(this.#resting.map((workload) => workload.stop()))
    await this.costs.checkClosing(this.idlePartitions)
  }

  async createTypedPartition(): Promise<void> {
    await this.administer(`create ${typedPartition}`, (cluster, options) =>
      cluster.createPartition({
        partition: typedPartition,
        machine: typedPartition,
        replicas: 0,
        ...options,
      }),
    )
    this.otherPartitions.set(typedPartition, 'all')
    await this.typed.start()
  }

  override administer(
    ...[what, call, doneCode]: Parameters<Operator['administer']>
  ): Promise<void> {
    return super.administer(what, this.lateRequests.record(call), doneCode)
  }

  override forgetOther(partition: string): void {
    super.forgetOther(partition)
    const at = this.tenants.all.findIndex(({ name }) => name === partition)
    if (at >= 0) this.tenants.all.splice(at, 1)
  }

  override async startClients(): Promise<void> {
    await super.startClients()
    if (this.otherPartitions.has(typedPartition)) await this.typed.start()
  }

  override async stopClients(): Promise<void> {
    await Promise.all([super.stopClients(), this.typed.stop()])
  }

  /** Restarts the nodes that no fault has restarted since the deployment, and waits for the migration. */
  async finishDeployment(): Promise<void> {
    await this.converge()
    for (const name of this.program.outdatedNodes) await this.nodes.restart(name)
    await this.typed.untilMigrated()
  }

  /** @throws Violation unless the cluster converges without a remedy. */
  convergeUnaided(): Promise<void> {
    return this.#convergeAwake()
  }

  /** Whether the cluster converges without a remedy. */
  healsItself(): Promise<boolean> {
    return this.#convergeAwake(patienceMs).then(
      () => true,
      () => false,
    )
  }

  /** The cluster is then also at rest: a step can rely on the placements, and an idle one finds its partitions closed again. */
  override async converge(): Promise<void> {
    await this.#convergeWithRemedies()
    if (this.rebalancesItself) await this.#untilBalanced()
    if (this.#resting !== null) await this.costs.untilClosed(this.idlePartitions, restMs)
  }

  #untilBalanced(): Promise<void> {
    return eventually('the automatic rebalance ends', async () => {
      const { nodes } = this
      const { steps } = await nodes.ask(nodes.names, ({ cluster }) => cluster.previewRebalance())
      const move = steps.find(({ kind }) => kind === 'move')
      expect(move === undefined, `it would still ${JSON.stringify(move)}`)
      await this.#convergeWithRemedies()
    })
  }

  /** Gives up when `clustor why` repeats a reason whose remedy was applied. */
  async #convergeWithRemedies(): Promise<void> {
    const followed = new Set<string>()
    for (;;) {
      const failure = await this.#convergeAwake(patienceMs).then(() => null, describeError)
      if (failure === null) return
      // The other nodes need a moment to miss one that has exited.
      await sleep(2_000)
      const [first] = await askWhy(this.nodes)
      const key = `${first?.code} ${first?.toldBy}`
      if (followed.has(key)) {
        const told = first === undefined ? 'nothing' : `${first.code} (${first.sentence})`
        throw new Violation(`does not heal: ${failure}; why says ${told}`)
      }
      followed.add(key)
      this.#note(`why: ${first?.code ?? 'nothing'}`)
      if (first !== undefined) await applyRemedy(this.nodes, first)
    }
  }

  override async verify(): Promise<void> {
    for (const workload of this.#resting ?? []) workload.resume()
    this.#resting = null
    await super.verify()
    await this.typed.verify()
    await Promise.all(
      ['default', ...this.otherPartitions.keys()].map((name) => this.#compare(name)),
    )
  }

  async differingReplicas(partition: string): Promise<readonly string[]> {
    const { differing, replicas } = await this.nodes.ask(this.nodes.responsive, ({ cluster }) =>
      cluster.compareReplicas({ partition }),
    )
    for (const { node, problem } of replicas) expect(problem === null, `${node}: ${problem}`)
    return differing
  }

  async #convergeAwake(timeoutMs?: number): Promise<void> {
    const idle = this.idlePartitions
    const crowd = this.tenants.isCrowded ? this.tenants.all.map(({ name }) => name) : []
    const examine = async (batch: readonly string[]): Promise<void> => {
      using _awake = this.program.keepAwake([typedPartition, ...batch], this.evicts)
      const unexamined = idle.filter((name) => !batch.includes(name))
      await super.converge(timeoutMs, unexamined)
    }
    const others = idle.filter((name) => !crowd.includes(name))
    do await examine(others.splice(0, this.evicts ? batchSize : others.length))
    while (others.length > 0)
    // Each wake would evict another tenant, and would hide one that does not catch up without a call.
    let left = await this.#withoutSettled(crowd)
    while (left.length > 0) {
      await examine(left.slice(0, batchSize))
      left = await this.#withoutSettled(left.slice(batchSize))
    }
  }

  /** Leaves out the partitions that are still where they last converged, and are closed there at one entry with no work undone.
   *  @returns the open ones first. */
  async #withoutSettled(partitions: readonly string[]): Promise<string[]> {
    if (partitions.length === 0) return []
    const { nodes, program } = this
    const rows = await nodes.ask(nodes.names, ({ cluster }) => cluster.partitions()).catch(() => [])
    const open = new Set(program.statusesOn(nodes.names).map(({ partition }) => partition))
    const isSettled = (name: string): boolean => {
      const { holders, routingEpoch } = this.placement(name)
      const row = rows.find(({ partition }) => partition === name)
      const count = Math.min(nodes.names.length, Number(this.otherPartitions.get(name)) || Infinity)
      if (row?.routingEpoch !== routingEpoch || holders.length !== count) return false
      if (row.nodes.toSorted().join() !== holders.toSorted().join()) return false
      const notes = holders.map((node) => readSleepNote(`${nodes.dataDir(node)}/${name}`))
      return notes.every(
        (note) =>
          note !== null &&
          (note.owed ?? note.distrust) === undefined &&
          note.members.length === count &&
          note.voters.length === count &&
          note.anchor.index === notes[0]?.anchor.index,
      )
    }
    return [
      ...partitions.filter((name) => open.has(name)),
      ...partitions.filter((name) => !open.has(name) && !isSettled(name)),
    ]
  }

  async #compare(partition: string): Promise<void> {
    const differing = await eventually(`the replicas of ${partition} are compared`, () =>
      this.differingReplicas(partition),
    )
    check(differing.length === 0, `the state of ${partition} differs on ${differing.join(', ')}`)
  }
}
