import type { SessionStamp } from '../../src/apply/command.js'
import { ClustorError } from '../../src/base/errors.js'
import { asReplica } from '../../src/base/ids.js'
import type { LogIndex, ReplicaId, Term } from '../../src/base/ids.js'
import { SeededRandom, integerBetween } from '../../src/base/random.js'
import type { Options } from '../../src/config/options.js'
import { resolveOptions } from '../../src/config/resolve.js'
import { memberIds } from '../../src/raft/membership.js'
import type {
  MembershipConfiguration,
  MembershipTransition,
  ReplicaChange,
} from '../../src/raft/membership.js'
import { restoreMachine } from '../../src/replica/replica-start.js'
import type { RestoredSnapshot } from '../../src/replica/replica-start.js'
import type { HardState } from '../../src/raft/ready.js'
import { Replica } from '../../src/replica/replica.js'
import type { ProposeResult } from '../../src/replica/proposals/proposals.js'
import type { PartitionStatus } from '../../src/replica/status/partition-status.js'
import type { PieceSource } from '../../src/transport/peer/pull-frames.js'
import type { PeerMessage } from '../../src/transport/wire/message-codec.js'
import { SnapshotStore } from '../../src/snapshot/snapshot-store.js'
import { RenewableLog } from '../../src/wal/renewable-log.js'
import type { ReplicaLog } from '../../src/wal/replica-log.js'
import { copied, lendingTo } from '../support/lent-frames.js'
import { emptyContents } from '../support/log-contents.js'
import { MemoryFiles } from '../support/memory-files.js'
import { MemoryLog } from '../support/memory-log.js'
import { RecordingMachine } from './recording-machine.js'

export const tickMs = 10

/** What became of a proposal or another call; empty while it is open. */
export interface Attempt<Value = ProposeResult> {
  result?: Value
  error?: ClustorError
}

export interface Weather {
  /** Whether state machines answer with promises; read when a node starts. */
  readonly appliesLater?: boolean
  /** How long a machine blocks for each batch. The clock never passes the next tick. */
  readonly applyMs?: number
  /** Out of 100 messages, so many are lost. */
  readonly lossPercent?: number
  /** Steps that a message takes, at most; more than 0 also reorders. */
  readonly delayStepsMax?: number
  /** Out of 100 steps, the disk completes its writes in so many. */
  readonly flushPercent?: number
}

/** Who belongs to the partition at its beginning, and the options of every node. */
export interface Setup {
  readonly voters?: readonly number[]
  readonly learners?: readonly number[]
  readonly options?: Partial<Options>
}

/** What a node finds when it starts. */
interface Found {
  readonly log: ReplicaLog
  readonly snapshots: SnapshotStore
  readonly restored: RestoredSnapshot | undefined
}

interface Flight {
  readonly dueStep: number
  readonly message: PeerMessage
}

class SimulatedNode {
  replica: Replica<RecordingMachine> | null = null
  machine = new RecordingMachine()
  tick: () => void = () => undefined
  receive: (message: PeerMessage) => void = () => undefined
  unreachable: (replica: ReplicaId) => void = () => undefined
  log = new MemoryLog()
  files = new MemoryFiles()
  /** The log in each directory. */
  logs = new Map<string, MemoryLog>()
  /** What arrived while the process stands still; null while it runs. */
  held: PeerMessage[] | null = null

  readonly id: ReplicaId

  constructor(id: ReplicaId) {
    this.id = id
  }

  get name(): string {
    return `n${this.id}`
  }
}

/** Real replicas in one process, on logs in memory and a simulated network, in simulated time, from one seed. */
export class SimulatedCluster {
  readonly nodes: readonly SimulatedNode[]
  readonly #random: SeededRandom
  readonly #setup: Setup
  readonly #cut = new Set<string>()
  readonly #leaders = new Map<Term, ReplicaId>()
  weather: Weather
  /** Pieces of snapshots that went over the network. */
  pulledPieces = 0
  /** Each piece takes a step. */
  readonly #pieceWaiters: (() => void)[] = []
  #flights: Flight[] = []
  #step = 0
  #msIntoStep = 0

  /** @param setup by default every node is a voter, with the default options. */
  constructor(seed: number, nodeCount = 3, weather: Weather = {}, setup: Setup = {}) {
    this.#setup = setup
    this.#random = new SeededRandom(seed)
    this.weather = weather
    this.nodes = Array.from({ length: nodeCount }, (_, at) => new SimulatedNode(asReplica(at + 1)))
    for (const node of this.nodes) this.#start(node, new RecordingMachine(this.#machineOptions()))
  }

  /** A cluster whose nodes keep snapshots, on disks in memory. */
  static async withSnapshots(
    ...setup: ConstructorParameters<typeof SimulatedCluster>
  ): Promise<SimulatedCluster> {
    const cluster = new SimulatedCluster(...setup)
    for (const { id } of cluster.nodes) {
      cluster.kill(id)
      await cluster.restart(id)
    }
    return cluster
  }

  get stepCount(): number {
    return this.#step
  }

  node(id: number): SimulatedNode {
    const node = this.nodes[id - 1]
    if (node === undefined) throw new Error(`there is no node ${id}`)
    return node
  }

  replica(id: number): Replica<RecordingMachine> {
    const { replica } = this.node(id)
    if (replica === null) throw new Error(`node ${id} is down`)
    return replica
  }

  status(id: number): PartitionStatus {
    return this.replica(id).status()
  }

  /** The leader of the newest term, or null. */
  leader(): number | null {
    const leading = this.nodes
      .map(({ replica }) => replica?.status())
      .filter((status) => status?.role === 'leader')
      .sort((a, b) => (b?.term ?? 0) - (a?.term ?? 0))
    return leading[0]?.replica ?? null
  }

  /** Lets one tick pass: messages arrive, disks complete, timers run. */
  async step(): Promise<void> {
    this.#step += 1
    this.#msIntoStep = 0
    for (const arrive of this.#pieceWaiters.splice(0)) arrive()
    await this.deliver()
    for (const node of this.nodes) {
      if (this.#chance(this.weather.flushPercent ?? 100)) node.log.flush()
    }
    await settle()
    for (const node of this.nodes) if (node.held === null) node.tick()
    await settle()
    this.#checkLeaders()
  }

  async steps(count: number): Promise<void> {
    for (let at = 0; at < count; at++) await this.step()
  }

  /** Steps until a condition holds. */
  async until(what: string, holds: () => boolean, stepsMax = 2_000): Promise<void> {
    for (let at = 0; at < stepsMax; at++) {
      if (holds()) return
      await this.step()
    }
    throw new Error(`not within ${stepsMax} steps: ${what}`)
  }

  /** Steps until one node leads and has committed an entry of its term. */
  async elect(id?: number): Promise<number> {
    if (id !== undefined) this.replica(id).campaign()
    await this.until('a leader', () => {
      const leader = this.leader()
      if (leader === null || (id !== undefined && leader !== id)) return false
      const { commitIndex, lastIndex } = this.status(leader)
      return commitIndex === lastIndex && lastIndex > 0
    })
    return this.leader() ?? 0
  }

  /** Delivers what is due at a step, without letting time pass. */
  async deliver(step = this.#step): Promise<void> {
    const due = this.#flights.filter(({ dueStep }) => dueStep <= step)
    this.#flights = this.#flights.filter(({ dueStep }) => dueStep > step)
    for (const { message } of due) {
      const { from, to } = message.message
      if (this.#cut.has(`${from}>${to}`)) continue
      const { held, receive } = this.node(to)
      if (held === null) receive(message)
      else held.push(message)
    }
    await settle()
  }

  cut(from: number, to: number): void {
    this.#cut.add(`${from}>${to}`)
  }

  /** Cuts all links of a node, both ways. */
  isolate(id: number): void {
    for (const node of this.nodes) {
      this.cut(id, node.id)
      this.cut(node.id, id)
    }
  }

  heal(): void {
    this.#cut.clear()
  }

  /** The process stands still: no ticks, and what arrives waits. */
  pause(id: number): void {
    this.node(id).held ??= []
  }

  /** It goes on: what waited arrives, before a tick. */
  resume(id: number): void {
    const node = this.node(id)
    const held = node.held ?? []
    node.held = null
    for (const message of held) node.receive(message)
  }

  /** The process dies: what was not durable is gone. */
  kill(id: number): void {
    const node = this.node(id)
    const dead = node.replica
    node.replica = null
    node.tick = () => undefined
    node.receive = () => undefined
    node.held = null
    node.log = node.log.crash()
    node.files = node.files.restarted()
    node.logs = new Map([...node.logs].map(([directory, log]) => [directory, log.crash()]))
    dead?.close().catch(() => undefined)
    // The connections of a dead process close.
    for (const other of this.nodes) if (other.replica !== null) other.unreachable(node.id)
  }

  async restart(id: number): Promise<void> {
    const node = this.node(id)
    const machine = new RecordingMachine(this.#machineOptions())
    const snapshots = await this.#openSnapshots(node)
    const { newest } = snapshots
    const restored = newest === null ? undefined : await restoreMachine(machine, newest)
    node.log = node.logs.get(snapshots.logDirectory) ?? node.log
    node.logs = new Map([[snapshots.logDirectory, node.log]])
    await snapshots.sweep()
    const log = new RenewableLog(node.log, (at, hardState) =>
      beginLog(node, snapshots, { at, hardState }),
    )
    this.#start(node, machine, { log, snapshots, restored })
    await settle()
  }

  /** The disk is lost, and with it everything that the replica knew. */
  wipe(id: number): void {
    const node = this.node(id)
    node.log = new MemoryLog()
    node.logs.clear()
    node.files = new MemoryFiles()
  }

  propose(id: number, text: string, session: SessionStamp | null = null): Attempt {
    return attemptOf(this.replica(id).propose(Buffer.from(text), { session, timeoutMs: 60_000 }))
  }

  /** @param words kind and replica of each change: `v4` adds a voter, `l4` a learner, `r4` removes; none leaves a joint one. */
  change(
    id: number,
    words: string,
    transition: MembershipTransition = 'auto',
  ): Attempt<MembershipConfiguration> {
    const change = { transition, changes: words.split(' ').filter(Boolean).map(replicaChange) }
    return attemptOf(this.replica(id).changeMembership(change, { timeoutMs: 60_000 }))
  }

  async openSession(id: number): Promise<LogIndex> {
    const attempt = attemptOf(this.replica(id).openSession())
    await this.until('a session', () => attempt.result !== undefined || attempt.error !== undefined)
    if (attempt.result === undefined) throw attempt.error ?? new Error('no session')
    return attempt.result.id
  }

  async closeAll(): Promise<void> {
    for (const { replica } of this.nodes) await replica?.close()
  }

  /** Whether all running nodes that belong to the partition have applied the same, and everything they know of. */
  isSettled(): boolean {
    const leader = this.leader()
    if (leader === null) return false
    const members = memberIds(this.status(leader).configuration)
    const statuses = this.nodes
      .filter(({ id }) => members.includes(id))
      .flatMap(({ replica }) => replica?.status() ?? [])
    const [first] = statuses
    return statuses.every(
      ({ appliedIndex, lastIndex }) => appliedIndex === lastIndex && lastIndex === first?.lastIndex,
    )
  }

  #machineOptions(): ConstructorParameters<typeof RecordingMachine>[0] {
    const onBatch = (): void => void (this.#msIntoStep += this.weather.applyMs ?? 0)
    return { later: this.weather.appliesLater ?? false, onBatch }
  }

  #openSnapshots({ files }: SimulatedNode): Promise<SnapshotStore> {
    const owner = { cluster: 'c', partition: 'p' }
    const nowMs = (): number => 1_784_000_000_000 + this.#step * tickMs
    return SnapshotStore.open({
      ...{ directory: 'p', owner, files, nowMs, keptMax: 1 },
      keys: () => undefined,
    })
  }

  #start(node: SimulatedNode, machine: RecordingMachine, found?: Found): void {
    node.machine = machine
    node.replica = new Replica({
      name: 'orders',
      id: node.id,
      voters: (this.#setup.voters ?? this.nodes.map(({ id }) => id)).map(asReplica),
      learners: (this.#setup.learners ?? []).map(asReplica),
      log: node.log,
      machine,
      ...found,
      pullSnapshot: (from, contentHash) => this.#pull(node.id, from, contentHash),
      random: new SeededRandom(this.#random.nextUint32()),
      settings: resolveOptions([{ source: 'test', values: this.#setup.options ?? {} }]),
      ticks: {
        nowMs: () => this.#step * tickMs + Math.min(this.#msIntoStep, tickMs - 1),
        start: (onTick) => {
          node.tick = onTick
          return () => {
            if (node.tick === onTick) node.tick = () => undefined
          }
        },
      },
      connect: (receive, unreachable) => {
        const lending = lendingTo(receive)
        node.receive = lending
        node.unreachable = unreachable
        return {
          send: (message) => {
            this.#send(copied(message))
          },
          detach: () => {
            if (node.receive === lending) node.receive = () => undefined
          },
        }
      },
      addressOf: (id) =>
        this.nodes[id - 1] === undefined
          ? null
          : { node: `n${id}`, clientAddress: `127.0.0.1:${26030 + id}` },
    })
  }

  /** A connection for a snapshot; it breaks when the link does. */
  async #pull(to: ReplicaId, from: ReplicaId, contentHash: string | null): Promise<PieceSource> {
    const assertLinked = (): void => {
      const isCut = this.#cut.has(`${from}>${to}`) || this.#cut.has(`${to}>${from}`)
      if (isCut || this.node(from).replica === null) {
        throw new ClustorError('ERR_CONNECTION_LOST', 'the link is cut')
      }
    }
    assertLinked()
    const source = await this.replica(from).snapshots.transfers.serve(to, contentHash)
    return {
      piece: async (position) => {
        await new Promise<void>((resolve) => this.#pieceWaiters.push(resolve))
        assertLinked()
        this.pulledPieces += 1
        return source.piece(position)
      },
      close: () => source.close(),
    }
  }

  #send(message: PeerMessage): void {
    if (this.#chance(this.weather.lossPercent ?? 0)) return
    const delay = integerBetween(this.#random, 0, this.weather.delayStepsMax ?? 0)
    this.#flights.push({ dueStep: this.#step + 1 + delay, message })
  }

  #chance(percent: number): boolean {
    return integerBetween(this.#random, 1, 100) <= percent
  }

  // Election safety (Raft figure 3): at most one leader in a term, over the life of the cluster.
  #checkLeaders(): void {
    for (const { replica } of this.nodes) {
      const status = replica?.status()
      if (status?.role !== 'leader') continue
      const other = this.#leaders.get(status.term) ?? status.replica
      if (other !== status.replica) {
        throw new Error(`n${other} and n${status.replica} both led term ${status.term}`)
      }
      this.#leaders.set(status.term, other)
    }
  }
}

/** The log behind a snapshot that was received, as a node makes it. */
async function beginLog(
  node: SimulatedNode,
  snapshots: SnapshotStore,
  { at, hardState }: { readonly at: LogIndex; readonly hardState: HardState },
): Promise<ReplicaLog> {
  const { files, logs } = node
  const directory = await snapshots.prepareLog(at)
  const log = new MemoryLog({ ...emptyContents(), firstIndex: at, hardState })
  logs.set(directory, log)
  await snapshots.install()
  // A process that was killed meanwhile has no say any more.
  if (node.files === files) node.log = log
  return log
}

/** Lets everything happen that waits for nothing but its turn. */
export async function settle(): Promise<void> {
  await new Promise(setImmediate)
  await new Promise(setImmediate)
}
const changeKinds = { v: 'add-voter', l: 'add-learner', r: 'remove' } as const

function replicaChange(word: string): ReplicaChange {
  const kind = changeKinds[word.charAt(0) as keyof typeof changeKinds]
  return { kind, id: asReplica(Number(word.slice(1))) }
}

/** Notes what becomes of a call. */
export function attemptOf<Value>(call: Promise<Value>): Attempt<Value> {
  const attempt: Attempt<Value> = {}
  call.then(
    (result) => (attempt.result = result),
    (error: unknown) => (attempt.error = error as ClustorError),
  )
  return attempt
}
