import { ClustorError } from '../../src/base/errors.js'
import { asReplica } from '../../src/base/ids.js'
import type { ReplicaId } from '../../src/base/ids.js'
import { SeededRandom, integerBetween } from '../../src/base/random.js'
import { checkLentBytes } from '../../src/os/lent-bytes.js'
import { isJoint, memberIds } from '../../src/raft/membership.js'
import type { Message } from '../../src/raft/messages.js'
import type { Replica } from '../../src/replica/replica.js'
import type { ReplicaSettings } from '../../src/replica/settings.js'
import type { PieceSource } from '../../src/transport/peer/pull-frames.js'
import type { PeerMessage } from '../../src/transport/wire/message-codec.js'
import { stepMs } from './clock.js'
import type { CreateDisk, Disk } from './disk.js'
import type { FaultCounts } from './faults.js'
import { SimulatedNetwork } from './network.js'
import { SimulatedNode } from './node.js'
import { replaysInTurns } from './settings.js'
import type { Trace } from './trace.js'
import type { InnerMachine, WatchedMachine } from './watched-machine.js'

export interface ClusterOptions {
  readonly nodeCount: number
  /** Of the configuration before the first entry; all nodes by default. */
  readonly voterCount?: number
  /** What a node runs in the place of the key-value machine. */
  readonly machineOf?: (id: ReplicaId) => InnerMachine
  readonly settings: ReplicaSettings
  readonly createDisk: CreateDisk
}

/** Real replicas with the key-value machine on simulated disks, clocks and network, in simulated time. */
export class Cluster {
  readonly nodes: SimulatedNode[] = []
  /** Of the configuration before the first entry. */
  readonly voters: readonly ReplicaId[]
  readonly network: SimulatedNetwork
  /** Votes that were given to others since somebody looked. */
  readonly votesSent: Message[] = []
  readonly #random: SeededRandom
  readonly #options: ClusterOptions
  readonly #faults: FaultCounts
  readonly #trace: Trace
  /** Incarnations of both sides when a message was sent. */
  readonly #logsOf = new WeakMap<PeerMessage, readonly [number, number]>()
  readonly #pieceWaiters: (() => void)[] = []

  constructor(
    random: SeededRandom,
    options: ClusterOptions,
    { faults, trace }: { readonly faults: FaultCounts; readonly trace: Trace },
  ) {
    this.#random = random
    this.#options = options
    this.#faults = faults
    this.#trace = trace
    this.network = new SimulatedNetwork(this.#split(), faults, trace)
    this.voters = Array.from({ length: options.voterCount ?? options.nodeCount }, (_, at) =>
      asReplica(at + 1),
    )
    while (this.nodes.length < options.nodeCount) this.addNode()
  }

  /** A node with the next id and an empty disk; it belongs to nothing until it is added. */
  addNode(): SimulatedNode {
    const node: SimulatedNode = new SimulatedNode({
      id: asReplica(this.nodes.length + 1),
      voters: this.voters,
      machine: () => this.#options.machineOf?.(node.id),
      disk: this.createDisk(),
      random: this.#split(),
      settings: this.#options.settings,
      applyStepsMax: [null, 0, 8, 50][integerBetween(this.#random, 0, 3)] ?? null,
      send: (message) => {
        this.#trace.add(`send ${describe(message)}`)
        if (isVote(message.message)) this.votesSent.push(message.message)
        this.#noteLogs(message)
        this.network.send(message)
      },
      pull: (from, contentHash) => this.#pull(node, this.node(from), contentHash),
      nowMs: () => epochMs + this.#trace.step * stepMs,
      installed: () => (this.#faults.snapshotInstalled += 1),
    })
    this.nodes.push(node)
    return node
  }

  get settings(): ReplicaSettings {
    return this.#options.settings
  }

  createDisk(): Disk {
    return this.#options.createDisk(this.#split(), this.#faults)
  }

  node(id: number): SimulatedNode {
    const node = this.nodes[id - 1]
    if (node === undefined) throw new Error(`there is no node ${id}`)
    return node
  }

  async start(): Promise<void> {
    for (const node of this.nodes) await node.start()
  }

  /** Lets a step of time pass: messages arrive, disks complete writes, timers run. */
  async step(): Promise<void> {
    for (const arrive of this.#pieceWaiters.splice(0)) arrive()
    for (const message of this.network.takeDue()) {
      if (this.#isHeard(message)) this.node(message.message.to).receive(message)
    }
    for (const node of this.nodes) {
      if (node.isUp && node.stalledSteps === 0) await node.disk.step()
    }
    for (const node of this.nodes) node.advance()
    await settle({ turns: this.#turnsNow() })
    this.#traceNodes()
  }

  /** Who leads the newest term. */
  leader(): SimulatedNode | undefined {
    let newest: SimulatedNode | undefined
    for (const node of this.nodes) {
      const status = node.status()
      if (status?.role !== 'leader') continue
      if (newest === undefined || status.term > (newest.status()?.term ?? 0)) newest = node
    }
    return newest
  }

  /** Whether somebody leads, no change of membership is half done, and every member that can run has applied everything. */
  isSettled(): boolean {
    const leading = this.leader()?.status()
    if (leading === undefined || leading === null || isJoint(leading.configuration)) return false
    const members = memberIds(leading.configuration)
    return this.nodes.every((node) => {
      if (node.isGone || !members.includes(node.id)) return true
      const status = node.status()
      return status?.appliedIndex === leading.lastIndex && status.lastIndex === leading.lastIndex
    })
  }

  async close(): Promise<void> {
    for (const { disk } of this.nodes) disk.calm()
    let isClosed = false
    const closing = Promise.all(this.nodes.map(async ({ replica }) => replica?.close())).finally(
      () => {
        isClosed = true
      },
    )
    // What is under way is written to its end.
    while (!isClosed) {
      for (const arrive of this.#pieceWaiters.splice(0)) arrive()
      for (const { disk, isUp } of this.nodes) if (isUp) await disk.step()
      await settle({ turns: true })
    }
    await closing
  }

  /** Channels are between logs, not between names: docs/explanation/replica-loss.md, "A lost disk". */
  #noteLogs(message: PeerMessage): void {
    const [from, to] = [this.node(message.message.from), this.node(message.message.to)]
    this.#logsOf.set(message, [from.incarnation, to.incarnation])
  }

  #isHeard(message: PeerMessage): boolean {
    const [from, to] = [this.node(message.message.from), this.node(message.message.to)]
    const [sender, receiver] = this.#logsOf.get(message) ?? []
    return sender === from.incarnation && receiver === to.incarnation
  }

  /** A connection of its own for a snapshot; each piece takes a step, and a cut link breaks it. */
  async #pull(
    to: SimulatedNode,
    from: SimulatedNode,
    contentHash: string | null,
  ): Promise<PieceSource> {
    const source = await this.#linked(to, from).snapshots.transfers.serve(to.id, contentHash)
    return {
      piece: async (position) => {
        await new Promise<void>((resolve) => this.#pieceWaiters.push(resolve))
        this.#linked(to, from)
        return source.piece(position)
      },
      close: () => source.close(),
    }
  }

  #linked(to: SimulatedNode, { id, replica }: SimulatedNode): Replica<WatchedMachine> {
    const isCut = this.network.isCut(id, to.id) || this.network.isCut(to.id, id)
    if (replica !== null && !isCut) return replica
    throw new ClustorError('ERR_CONNECTION_LOST', 'the link is cut')
  }

  /** Whether the event loop turns in this step: a replay in many batches takes a turn for each. */
  #turnsNow(): boolean {
    return replaysInTurns(this.#options.settings) || this.#trace.step % turnSteps === 0
  }

  #split(): SeededRandom {
    return new SeededRandom(this.#random.nextUint32())
  }

  #traceNodes(): void {
    for (const node of this.nodes) {
      node.look()
      const core = node.status()
      if (core === null) continue
      const { role, term, lastIndex, commitIndex, appliedIndex, log, snapshots } = core
      if ((snapshots?.index ?? 0) > node.snapshotIndex) this.#faults.snapshotTaken += 1
      if (log.firstIndex > Math.max(1, node.firstIndex)) this.#faults.logCut += 1
      node.snapshotIndex = snapshots?.index ?? 0
      node.firstIndex = log.firstIndex
      const digest = node.machine.applied.at(-1)?.digest ?? ''
      this.#trace.add(
        `n${node.id} ${role} ${term} ${lastIndex}/${commitIndex}/${appliedIndex} ${digest}`,
      )
    }
  }
}

checkLentBytes()

/** When a simulation begins. */
const epochMs = 1_784_000_000_000
/** Steps between two turns of the event loop, where nothing waits for one. */
const turnSteps = 16

/** Lets everything happen that waits for nothing but its turn. A next tick comes when no microtask is left, at a tenth of the
 *  price of a turn of the event loop. */
async function settle({ turns }: { readonly turns: boolean }): Promise<void> {
  if (turns) await new Promise(setImmediate)
  await new Promise<void>((resolve) => {
    process.nextTick(resolve)
  })
}

const isVote = (message: Message): boolean =>
  message.kind === 'request-vote-response' && !message.rejected

function describe({ message }: PeerMessage): string {
  const { kind, from, to, term } = message
  return `${kind} ${from}>${to} term ${term}`
}
