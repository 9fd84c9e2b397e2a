/** What the nodes of a world run: `clustor start`, with the options that only a program can give. */
import { existsSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'

import { ClustorError, KeyValueMachine, Node } from '../../../src/index.js'
import type { NodeOptions, PartitionStatus } from '../../../src/index.js'
import type { MachineHandle } from '../../../src/machine/handle.js'
import { TypedMachine } from '../../../src/machine/runtime/typed-machine.js'
import type { ReadonlySqlDatabase } from '../../../src/sqlite.js'
import { sqliteStoreOf } from '../../../src/sqlite/store.js'
import { codeOf } from '../../campaign/violation.js'
import { alterDatabase } from '../../sqlite/fixtures/alter.js'
import type { WorldPlan } from './plan.js'
import type { Resources, SimulatedProcess } from './runtime/process.js'
import { currentWorld } from './runtime/world.js'
import type { World } from './runtime/world.js'
import { tenantAfter, tenantMachine } from './workload/tenant.js'
import { drawDatabase } from './workload/tally-database.js'
import { editedCode, firstVersion, secondVersion, typedPartition } from './workload/tally.js'
import type { Definition, State, tally, TallyStorage } from './workload/tally.js'

/** Each start of a node takes the next one, so that files are converted in both directions. */
const formats = ['auto', 'auto', 'wal', 'auto', 'encrypted', 'auto', 'checksummed'] as const

type Handle = MachineHandle<typeof tally>

/** What the log of the database carries on one node, and whether that node has writes that are not committed. */
export interface LogState {
  readonly logsPages: boolean
  readonly isAhead: boolean
}

const programs = new WeakMap<World, Program>()
const openNode: (options: NodeOptions) => Promise<Node> = Node.open.bind(Node)

Node.open = ((options: NodeOptions): Promise<Node> =>
  programs.get(currentWorld()!)?.open(options) ?? openNode(options)) as typeof Node.open

/** The deployed code. A change affects the nodes that start afterwards. */
export class Program {
  controlPlane: 'absent' | 'adopting' | 'present' = 'present'
  /** The storage of the typed machine's second version; null until that is deployed. */
  migratesTo: TallyStorage | null = null
  /** This node gets a command that was edited without a new version. */
  editedNode: string | null = null
  /** Whether a fault has given the replicas a reason to differ. */
  mayDiverge = false
  /** Only this node gets the format `wal`, or with null none does. While it is undefined, all do in turn. */
  walNode: string | null | undefined
  /** See `tenantAfter`. */
  tenantDeployCount = 0
  /** The feature gates that upgrades have brought. */
  readonly gates: string[] = []
  /** Whether any version of the typed machine is a database. */
  readonly becomesDatabase: boolean
  readonly #world: World
  readonly #firstStorage: TallyStorage
  readonly #outdated: SimulatedProcess[] = []
  readonly #opened = new Map<SimulatedProcess, Node>()
  /** Of the nodes whose code is a database. */
  readonly #handles = new Map<SimulatedProcess, () => Promise<Handle>>()
  readonly #definitions = new WeakMap<Node, Definition>()
  readonly #closing = new WeakSet<Node>()
  readonly #hasSleep: boolean
  readonly #hasTenants: boolean
  #startCount = 0

  constructor(world: World, { storage, migration, walNode, settings }: WorldPlan) {
    this.#hasSleep = settings.features.includes('sleep')
    this.#hasTenants = this.#hasSleep || settings.features.includes('tenants')
    this.walNode = walNode
    this.becomesDatabase = (migration?.storage ?? storage) === 'database'
    this.#world = world
    this.#firstStorage = storage
    programs.set(world, this)
  }

  get storage(): TallyStorage {
    return this.migratesTo ?? this.#firstStorage
  }

  /** The nodes that run with only the first version. */
  get outdatedNodes(): string[] {
    return this.#outdated.filter(({ isAlive }) => isAlive).map(({ machine }) => machine.name)
  }

  /** The nodes whose code and replica are a database. */
  get databaseNodes(): string[] {
    const names = [...this.#handles.keys()].map(({ machine }) => machine.name)
    return names.filter((name) => this.logOn(name) !== null)
  }

  /** Null unless the node has a running database. */
  logOn(name: string): LogState | null {
    const machine = this.#replicaOn(name)?.machine
    if (machine?.database?.isActive !== true) return null
    const { logsPages, pageLog } = sqliteStoreOf(machine.state).file
    return { logsPages, isAhead: pageLog?.isAhead ?? false }
  }

  /** Runs code of the application in the process of a node. @returns null if that process ends first, or its replica has stopped. */
  withHandle<Result>(
    name: string,
    use: (handle: Handle, node: Node) => Promise<Result>,
  ): Promise<Result | null> {
    const [process, open] = [...this.#handles].find(([each]) => each.machine.name === name) ?? []
    if (process === undefined || open === undefined) return Promise.resolve(null)
    return process.call(async () => {
      const handle = await open().catch(async (error: unknown) =>
        (await hasEndedStart(this.#opened.get(process), error)) ? null : unlessStopped(error),
      )
      const node = this.#opened.get(process)
      return handle && node ? use(handle, node) : null
    })
  }

  /** The node that leads in the highest term. Faults need to know this while no client could find out. */
  leaderOf(partition: string): string | undefined {
    const leaders = [...this.#opened].flatMap(([{ isAlive, machine }, node]) => {
      const statuses = isAlive ? node.status().partitions : []
      const status = statuses.find((each) => each.partition === partition)
      return status?.role === 'leader' ? { name: machine.name, term: status.term } : []
    })
    return leaders.sort((a, b) => b.term - a.term)[0]?.name
  }

  /** The replicas on these nodes, without `_control`. */
  statusesOn(names: readonly string[]): PartitionStatus[] {
    return [...this.#opened].flatMap(([{ isAlive, machine }, node]) =>
      isAlive && names.includes(machine.name) ? node.status().partitions : [],
    )
  }

  /** Of the processes of those of these nodes that run. */
  resourcesOn(names: readonly string[]): Map<string, Resources> {
    const processes = [...this.#opened.keys()].filter(
      ({ isAlive, machine }) => isAlive && names.includes(machine.name),
    )
    return new Map(processes.map(({ machine, resources }) => [machine.name, resources]))
  }

  /** Ends the process of a node, unless it has ended or is closing. Its service manager starts it again. */
  kill(node: Node): void {
    if (this.#closing.has(node)) return
    for (const [process, each] of this.#opened) if (each === node) process.end({ kind: 'killed' })
  }

  /** Uses these partitions on every node that holds them, so that all their replicas can be examined.
   *  @param evicts a node that lacks room closes them again within moments. */
  keepAwake(partitions: readonly string[], evicts = false): Disposable {
    const use = (): void => {
      for (const [process, node] of this.#opened) {
        const isHeld = (name: string): boolean =>
          existsSync(`/machines/${process.machine.name}/data/${name}`)
        const open = async () =>
          Promise.allSettled(partitions.filter(isHeld).map((name) => node.whenOpen(name)))
        process.call(open).catch(() => undefined)
      }
    }
    const timer = this.#hasSleep ? setInterval(use, evicts ? 100 : 500) : undefined
    if (evicts) use()
    return { [Symbol.dispose]: () => clearInterval(timer) }
  }

  /** A node that is closing, because its start has failed, does not run. */
  runs(name: string): boolean {
    return [...this.#opened].some(
      ([{ isAlive, machine }, node]) =>
        isAlive && machine.name === name && !this.#closing.has(node),
    )
  }

  /** Calls `replicate` anew in the process of a node. @returns false if that process has no node, or ends first. */
  async replicateOn(name: string, timeoutMs: number): Promise<boolean> {
    const [process, node] = [...this.#opened].find(([each]) => each.machine.name === name) ?? []
    const definition = node && this.#definitions.get(node)
    if (!process || !node || !definition) return false
    const replicate = () => node.replicate(typedPartition, definition, { timeoutMs })
    return (await process.call(replicate)) !== null
  }

  /** Runs code in the process of a node. @returns false if that process has no node, or ends first. */
  async useNode(name: string, use: (node: Node) => Promise<void>): Promise<boolean> {
    const [process, node] = [...this.#opened].find(([each]) => each.machine.name === name) ?? []
    return !!process && !!node && (await process.call(() => use(node))) !== null
  }

  isAnswering(name: string): boolean {
    return this.#replicaOn(name)?.machine.checks.isDisputed === false
  }

  /** Null while the node has no state. */
  noiseOn(name: string): number | null {
    const state = this.#replicaOn(name)?.machine.state
    if (state?.isOnDisk !== true) return (state?.memory.state as State | null)?.noise ?? null
    const sql = 'SELECT noise FROM latest'
    return state.store.read(
      (view) => (view as ReadonlySqlDatabase).prepare<State>(sql).get()!.noise,
    )
  }

  /** Changes a replica's state behind the back of the engine. */
  alterState(name: string): void {
    const { process, machine } = this.#replicaOn(name)!
    if (!machine.state.isOnDisk) {
      const state = machine.state.memory.state as State
      state.noise += 1
      return
    }
    this.#world.scheduler.after(0, process, () => {
      // A storm may have begun, whose errors are meant for the engine's commits.
      const { disk } = process.machine
      const { sqliteFailureRate } = disk
      disk.sqliteFailureRate = 0
      alterDatabase(machine, 'UPDATE latest SET noise = noise + 1')
      disk.sqliteFailureRate = sqliteFailureRate
    })
  }

  async open({ machines, ...options }: NodeOptions): Promise<Node> {
    if (this.controlPlane === 'absent') {
      const node = await openNode(options)
      await node.openPartition('default', { stateMachine: () => new KeyValueMachine() })
      return node
    }
    const process = this.#world.current
    if (this.migratesTo === null) this.#outdated.push(process)
    const definition = this.#definitionFor(process.machine.name)
    const node = await openNode({
      ...options,
      machines: {
        ...machines,
        [typedPartition]: definition,
        ...(this.#hasTenants && { [tenantMachine]: tenantAfter(this.tenantDeployCount) }),
      },
      ...(this.gates.length > 0 && { gates: [...this.gates] }),
      diskLagMsMax: 200,
      databaseFormat: this.#formatFor(process.machine.name),
      ...(this.controlPlane === 'adopting' && { adopt: true }),
    })
    // A kill at one of the last file operations lets the call return, after the exit listeners have run.
    if (!process.isAlive) return node
    this.#opened.set(process, node)
    this.#definitions.set(node, definition)
    this.#watchClose(node)
    process.onExit(() => this.#opened.delete(process))
    if (this.storage === 'database') this.#offerHandle(process, node, definition)
    return node
  }

  #watchClose(node: Node): void {
    const close = node.close.bind(node)
    node.close = (...given) => {
      this.#closing.add(node)
      return close(...given)
    }
  }

  #formatFor(name: string): (typeof formats)[number] {
    const next = formats[this.#startCount++ % formats.length]!
    if (this.walNode === undefined) return next
    if (name === this.walNode) return 'wal'
    return next === 'wal' ? 'auto' : next
  }

  #offerHandle(process: SimulatedProcess, node: Node, definition: Definition): void {
    let handle: Handle | undefined
    const replicate = () => node.replicate(typedPartition, definition, { timeoutMs: 3_000 })
    this.#handles.set(process, async () => (handle ??= (await replicate()) as unknown as Handle))
    process.onExit(() => this.#handles.delete(process))
  }

  #definitionFor(name: string): Definition {
    const [first, second] = [this.#firstStorage, this.migratesTo]
    if (this.storage === 'database') return drawDatabase(second === null ? null : first)
    const code = name === this.editedNode ? editedCode : undefined
    return second === null ? firstVersion(first, code) : secondVersion(first, second, code)
  }

  #replicaOn(name: string): { process: SimulatedProcess; machine: TypedMachine } | undefined {
    const [process, node] = [...this.#opened].find(([each]) => each.machine.name === name) ?? []
    const machine = node?.partition(typedPartition)?.readLocal((each) => each).value
    return process && machine instanceof TypedMachine ? { process, machine } : undefined
  }
}

/** A start fails with the system's own error, which calls that have waited for it get too. The process then ends. */
async function hasEndedStart(node: Node | undefined, error: unknown): Promise<boolean> {
  if (node === undefined || error instanceof ClustorError) return false
  const startError = node.ready().catch((thrown: unknown) => thrown)
  return (await Promise.race([startError, sleep(1_000)])) === error
}

function unlessStopped(error: unknown): null {
  if (codeOf(error) === 'ERR_APPLY_FAULT') return null
  throw error
}
