import type { Change, MachineContext, Node, Partition } from 'clustor'
import type { SettingValues } from '../engine/settings.js'
import { defaultSettings } from '../engine/settings.js'
import { CeptraError } from '../errors.js'
import { EngineMachine } from './machine.js'
import { PartitionService } from './partition-service.js'

/** A reader waits so long for what was acknowledged; then it gets what this node has. */
const catchUpMs = 2_000

/** The partitions `p0`, `p1`, … of a node, each with an engine in a thread of its own. clustor opens them when the node has found its
 *  cluster, and opens one again, with a new engine, after an I/O error or a repair of its log. */
export class Partitions {
  readonly names: readonly string[]
  readonly #opening: () => Promise<Node>
  readonly #machines = new Map<string, EngineMachine>()
  readonly #services = new WeakMap<Partition, PartitionService>()
  #node: Node | null = null

  /** @param opening the node that has `makeMachine` among its `machines`. */
  constructor(count: number, opening: () => Promise<Node>) {
    this.names = Array.from({ length: count }, (_, number) => `p${number}`)
    this.#opening = opening
  }

  readonly makeMachine = async ({ partition: name }: MachineContext): Promise<EngineMachine> => {
    await this.#machines.get(name)?.close()
    const machine = await EngineMachine.open(name, (from) => this.#history(name, from))
    this.#machines.set(name, machine)
    return machine
  }

  /** From here on partitions are found. */
  async attach(): Promise<Node> {
    this.#node = await this.#opening()
    return this.#node
  }

  /** Those that are open now. */
  get open(): PartitionService[] {
    return this.names.flatMap((name) => this.find(name) ?? [])
  }

  /** Those of the cluster, as far as this node has heard. */
  get settings(): SettingValues {
    return this.find('p0')?.view.settings.values ?? defaultSettings
  }

  find(name: string): PartitionService | undefined {
    if (this.#node === null) return undefined
    const partition = this.#node.partition(name)
    const machine = this.#machines.get(name)
    if (partition === undefined || machine === undefined) return undefined
    const service =
      this.#services.get(partition) ?? new PartitionService(partition, machine, this.#node)
    this.#services.set(partition, service)
    return service
  }

  /** @throws ERR_PARTITION_UNKNOWN; ERR_NO_LEADER while it is not open. */
  get(name: string): PartitionService {
    const service = this.find(name)
    if (service !== undefined) return service
    if (this.names.includes(name)) {
      const message = `${name} is not open here: the node waits for its cluster, or for its log; /readyz says more`
      throw new CeptraError('ERR_NO_LEADER', message)
    }
    const message = `there is no partition ${name}; there are ${this.names.join(', ')}`
    throw new CeptraError('ERR_PARTITION_UNKNOWN', message)
  }

  /** @throws ERR_NO_LEADER while one is not open. */
  all(): PartitionService[] {
    return this.names.map((name) => this.get(name))
  }

  /** All of them, with everything that was acknowledged. @throws without a leader for each. */
  async caughtUp(): Promise<PartitionService[]> {
    const all = this.all()
    await Promise.all(all.map((partition) => partition.catchUp()))
    return all
  }

  /** The same as far as leaders answer: alerts can be read on the last node that is left. */
  async forReading(some = this.all()): Promise<PartitionService[]> {
    const led = some.filter(({ status }) => status.leader !== null)
    await Promise.allSettled(led.map((partition) => partition.catchUp(catchUpMs)))
    await Promise.all(some.map((partition) => partition.look()))
    return some
  }

  async close(): Promise<void> {
    await Promise.all([...this.#machines.values()].map((machine) => machine.close()))
  }

  async *#history(name: string, from: number): AsyncGenerator<Change> {
    const node = await this.#opening()
    yield* (await node.whenOpen(name)).subscribe({ from })
  }
}
