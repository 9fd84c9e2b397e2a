import type { Client, ClusterAdministration } from '../../src/client.js'
import { converge } from './convergence.js'
import type { Placement } from './convergence.js'
import type { Journal } from './journal.js'
import type { Nodes } from './nodes.js'
import type { Replicas } from './step-rules.js'
import { codeOf, deadlineMs, describeError, eventually, expect } from './violation.js'
import { Workload } from './workload.js'

/** What the operator expects of a partition. */
export interface PartitionRecord {
  readonly workload: Workload
  replicas: Replicas
  isFrozen: boolean
  /** For a deleted partition, the nodes that still have it in their trash; otherwise null. */
  trash: Set<string> | null
}

/** The deadline of one administrative call; a call that misses it is repeated. */
export const callTimeoutMs = 20_000

/** Two clients that work all the time, and one that is idle between checks. */
const clientCount = 3

/** The expected state of a cluster, and the actions and checks that all operations share. */
export class Operator {
  readonly nodes: Nodes
  readonly journal: Journal
  readonly partitions = new Map<string, PartitionRecord>()
  /** Partitions of other state machines, which have their own clients. */
  readonly otherPartitions = new Map<string, Replicas>()
  drained: string | null = null
  /** Whether the cluster moves partitions without being asked. */
  rebalancesItself = false
  readonly #seed: number
  readonly #clients: Client[] = []
  #placements = new Map<string, Placement>()

  constructor(nodes: Nodes, journal: Journal, seed: number) {
    this.nodes = nodes
    this.journal = journal
    this.#seed = seed
  }

  /** The partitions that are not deleted. */
  get live(): Map<string, PartitionRecord> {
    return new Map([...this.partitions].filter(([, { trash }]) => trash === null))
  }

  /** Where a partition was when the cluster last converged. */
  placement(partition: string): Placement {
    const none = { leader: '', holders: [], appliedIndex: 0, routingEpoch: 0 }
    return this.#placements.get(partition) ?? none
  }

  /** One of `otherPartitions` was deleted. */
  forgetOther(partition: string): void {
    this.otherPartitions.delete(partition)
  }

  /** Expects an empty partition under this name, and makes sure that clients use it. */
  expectPartition(name: string, replicas: Replicas): void {
    const known = this.partitions.get(name)?.workload
    const workload =
      known ??
      new Workload(name, this.journal, {
        seed: this.#seed + this.partitions.size,
        pauseMsMax: this.nodes.host.clientPauseMsMax,
      })
    if (known === undefined) workload.start(this.#clients)
    else known.abandon(0, 'removed')
    this.partitions.set(name, { workload, replicas, isFrozen: false, trash: null })
  }

  /** Records that a node's copies of deleted partitions are gone. */
  expectEmptyTrash(node: string): void {
    for (const { trash } of this.partitions.values()) trash?.delete(node)
  }

  async startClients(): Promise<void> {
    const { endpoints } = this.nodes
    // Slow retries keep the clients of an unavailable partition from using up the processor.
    const connect = (): Promise<Client> => this.nodes.host.connect({ endpoints, retryMsMin: 50 })
    while (this.#clients.length < clientCount) {
      this.#clients.push(await eventually('a client connects', connect))
    }
    for (const { workload } of this.partitions.values()) workload.start(this.#clients)
  }

  async stopClients(): Promise<void> {
    const stopped = [...this.partitions.values()].map(({ workload }) => workload.stop())
    await Promise.all([...stopped, ...this.#clients.splice(0).map((client) => client.close())])
  }

  /** Makes an administrative call, and repeats it until it succeeds.
   *  @param doneCode the error with which a repetition says that an earlier attempt took effect. */
  async administer(
    what: string,
    call: (cluster: ClusterAdministration, options: { timeoutMs: number }) => Promise<unknown>,
    doneCode?: string,
  ): Promise<void> {
    let lastError: string | null = null
    this.journal.write('operator', what)
    await eventually(what, async () => {
      this.nodes.assertNoneExited()
      try {
        await this.nodes.ask(this.nodes.responsive, ({ cluster }) =>
          call(cluster, { timeoutMs: callTimeoutMs }),
        )
      } catch (error) {
        if (lastError !== null && codeOf(error) === doneCode) return
        const text = describeError(error)
        if (text !== lastError) this.journal.write('operator', `${what}: ${text}`)
        lastError = text
        throw error
      }
    })
    this.journal.write('operator', `${what}: done`)
  }

  /** Starts nodes that join the cluster until it has so many. */
  async grow(nodeCount: number): Promise<void> {
    const added: string[] = []
    while (this.nodes.names.length < nodeCount) added.push(await this.nodes.add('join'))
    await Promise.all(added.map((name) => this.nodes.start(name)))
  }

  /** Kills a node for good and deletes its data. */
  async discard(node: string): Promise<void> {
    await this.nodes.discard(node)
    this.expectEmptyTrash(node)
    if (this.drained === node) this.drained = null
  }

  async resumeDrained(): Promise<void> {
    const node = this.drained
    if (node === null) return
    await this.administer(`resume ${node}`, (cluster, options) =>
      cluster.resumeNode({ node, ...options }),
    )
    this.drained = null
  }

  async thaw(partition: string): Promise<void> {
    const record = this.live.get(partition)
    if (record?.isFrozen !== true) return
    await this.administer(`thaw ${partition}`, (cluster, options) =>
      cluster.thawPartition({ partition, ...options }),
    )
    record.isFrozen = false
  }

  /** Automatic rebalancing may move the partition first, so that the call is refused, or move it on afterwards.
   *  @returns the routing epoch of the requested placement; null if such a move has intervened. */
  async move(partition: string, from: string, to: string): Promise<number | null> {
    const what = `move ${partition} from ${from} to ${to}`
    const knownEpoch = this.placement(partition).routingEpoch
    let isAccepted = false
    await this.administer(
      what,
      async (cluster, options) => {
        await cluster.movePartition({ partition, from, to, ...options })
        isAccepted = true
      },
      this.rebalancesItself ? 'ERR_PLACEMENT_REFUSED' : undefined,
    )
    if (!this.rebalancesItself) return knownEpoch + 1
    return eventually(`${what} shows in the placement`, async () => {
      const rows = await this.nodes.ask(this.nodes.responsive, ({ cluster }) =>
        cluster.partitions(),
      )
      const { nodes, routingEpoch } = rows.find((row) => row.partition === partition)!
      if (isAccepted && nodes.includes(to) && !nodes.includes(from)) return routingEpoch
      const isOvertaken = routingEpoch > knownEpoch + Number(isAccepted)
      expect(isOvertaken, `it is on ${nodes.join()}, and nothing else has moved it`)
      return null
    })
  }

  /** Moves away the partitions that have their only copy on a node. */
  async evacuate(node: string, except?: string): Promise<void> {
    const to = this.nodes.names.find((name) => name !== node && name !== this.drained)!
    const sole = [...this.live.keys()].filter(
      (name) => name !== except && this.placement(name).holders.join() === node,
    )
    for (const partition of sole) await this.move(partition, node, to)
    if (sole.length > 0) await this.converge()
  }

  /** @param unexamined these partitions keep the placement that they last had. */
  async converge(timeoutMs = deadlineMs, unexamined: readonly string[] = []): Promise<void> {
    const partitions = new Map(this.otherPartitions)
    for (const [name, { replicas }] of this.live) partitions.set(name, replicas)
    const found = await converge(this.nodes, {
      partitions,
      unexamined,
      drained: this.drained,
      timeoutMs,
    })
    const kept = [...this.#placements].filter(([name]) => unexamined.includes(name))
    this.#placements = new Map([...kept, ...found])
    const rows = [...found].map(
      ([name, { leader, holders }]) => `${name} on ${holders.join()} led by ${leader}`,
    )
    this.journal.write('operator', `converged: ${rows.join('; ')}`)
  }

  /** Checks everything that must hold between two steps. @throws Violation */
  async verify(): Promise<void> {
    await this.converge()
    await Promise.all(
      [...this.live.values()].map(async ({ workload, isFrozen }) => {
        await (isFrozen ? workload.checkFrozen() : workload.checkProgress())
        await workload.checkContents()
      }),
    )
    this.checkHistories()
  }

  checkHistories(): void {
    for (const { workload } of this.partitions.values()) workload.checkHistory()
  }
}
