import { ClustorError } from 'clustor'
import { resolveConfig } from '../../config/config.js'
import { Delivery } from '../../host/delivery.js'
import { Outbox } from '../../messages/outbox.js'
import { AgentLogs } from '../../observe/agent-logs.js'
import { AgentMachine } from '../../state/machine.js'
import type { Workload } from './workload.js'
import type { World } from './world.js'

interface PeerBody {
  readonly payloads: string[]
  readonly node: string
  readonly agents: string[]
}

const { values: settings } = resolveConfig(null)
const ignore = (): void => undefined
const unknownOutcome = new ClustorError('ERR_TIMEOUT', 'no answer', { outcome: 'unknown' })

/** One life of a node's process: its real `Delivery`, `Outbox` and `AgentMachine` on simulated ports. */
export class SimulatedNode {
  readonly machine = new AgentMachine()
  delivery!: Delivery
  outbox!: Outbox
  isAlive = true
  readonly #id: string
  readonly #world: World
  readonly #workload: Workload
  readonly #nodes: Map<string, SimulatedNode>
  /** The entries of the outbox, which outlast the process. */
  readonly #disk: { index: number; payload: Uint8Array }[]
  #applied = 0
  #isFollowing = false

  constructor(id: string, world: World, nodes: Map<string, SimulatedNode>, workload: Workload) {
    this.#workload = workload
    const before = nodes.get(id)
    this.#id = id
    this.#world = world
    this.#nodes = nodes
    this.#disk = before === undefined ? [] : before.#disk
  }

  async start(): Promise<void> {
    const { log, random } = this.#world
    this.#applyUpTo(Math.floor(random() * log.length))
    this.outbox = await Outbox.over(this.#log() as never, {
      deliver: (messages) => this.delivery.replay(messages),
      tell: ignore,
      onFailure: ignore,
    })
    this.delivery = new Delivery({
      settings,
      machine: this.machine,
      outbox: this.outbox,
      partition: this.#partition() as never,
      peers: { self: this.#id, call: this.#call.bind(this) } as never,
      pool: this.#workload.newPool(() => this.#delay()) as never,
      measures: { arrived: ignore, begun: ignore, ended: ignore, forget: ignore } as never,
      logs: new AgentLogs(),
      callers: null as never,
      fetch: (_agent, call, key) => this.#fetch(call, key),
      format: () => this.machine.seenFormat ?? this.#world.format,
      isStopped: () => !this.isAlive,
      hasEnded: () => false,
    })
    this.machine.onApplied = (events) => this.delivery.hear(events)
    this.#nodes.set(this.#id, this)
  }

  kill(): void {
    this.isAlive = false
    this.delivery.close()
  }

  /** Applies what is committed, late and in batches of any size; now and then by a snapshot. */
  async follow(): Promise<void> {
    if (this.#isFollowing) return
    this.#isFollowing = true
    const { log, truth, random, chance } = this.#world
    while (this.#applied < log.length && this.#isConnected()) {
      await this.#delay()
      if (chance(0.01)) {
        this.#applied = log.length
        await this.machine.restore(truth.snapshot())
      } else {
        this.#applyUpTo(this.#applied + Math.ceil(random() * (log.length - this.#applied)))
      }
    }
    this.#isFollowing = false
  }

  #applyUpTo(index: number): void {
    this.machine.apply(this.#world.log.slice(this.#applied, index).flat())
    this.#applied = index
  }

  #isConnected(): boolean {
    return this.isAlive && this.#world.cut !== this.#id && this.#world.leader !== null
  }

  #leads(): boolean {
    return this.#isConnected() && this.#world.leader === this.#id
  }

  /** A process that was killed meanwhile never goes on. */
  #delay(ms = this.#world.latencyMs()): Promise<void> {
    return new Promise((resolve) =>
      setTimeout(() => {
        if (this.isAlive) resolve()
      }, ms),
    )
  }

  #partition(): object {
    return {
      status: () => ({
        leader: this.#isConnected() ? this.#world.leader : null,
        role: this.#leads() ? 'leader' : 'follower',
      }),
      readLocal: (look: (machine: AgentMachine) => unknown) => ({ value: look(this.machine) }),
      read: async (look: (machine: AgentMachine) => unknown, { anywhere = false } = {}) => {
        if (!(anywhere ? this.#isConnected() : this.#leads())) throw unknownOutcome
        await this.#untilApplied(this.#world.log.length)
        return look(this.machine)
      },
      propose: (payload: Uint8Array) => this.#propose(payload),
    }
  }

  async #untilApplied(index: number): Promise<void> {
    while (this.#applied < index) {
      if (!this.#isConnected()) throw unknownOutcome
      await this.#delay(20)
    }
  }

  /** A proposal is lost, or committed without its proposer hearing of it, or committed once more much later. */
  async #propose(payload: Uint8Array): Promise<unknown> {
    const world = this.#world
    if (!this.#leads() || world.chance(0.02)) throw unknownOutcome
    const proposed = world.append(payload)
    if (world.chance(0.03)) setTimeout(() => world.append(payload), world.random() * 20_000)
    await this.#untilApplied(proposed.index)
    if (world.chance(0.02)) throw unknownOutcome
    return proposed
  }

  async #call(name: string, path: string, body: PeerBody): Promise<unknown> {
    await this.#delay()
    const peer = this.#nodes.get(name)
    if (peer === undefined || !peer.#isConnected() || !this.#isConnected()) throw unknownOutcome
    const answer = await within(path === 'released' ? 35_000 : 5_000, peer.#serve(path, body))
    await this.#delay()
    return answer
  }

  #serve(path: string, { payloads, node, agents }: PeerBody): Promise<unknown> {
    if (path === 'lease') return this.delivery.placement.grant(node)
    if (path === 'released') return this.delivery.released(agents)
    return this.delivery.proposals.serve(payloads.map((text) => Buffer.from(text, 'latin1')))
  }

  async #fetch(...request: Parameters<Workload['fetch']>): Promise<unknown> {
    const answer = this.#workload.fetch(...request)
    await this.#delay(50 * Math.min(10, this.#world.latencyMs()))
    return answer
  }

  #log(): object {
    const disk = this.#disk
    return {
      read: ({ from = 1 } = {}) => disk.slice(from - 1),
      truncatePrefix: ignore,
      append: async (payload: Uint8Array) => {
        await this.#delay(2)
        return { index: disk.push({ index: disk.length + 1, payload }) }
      },
    }
  }
}

export const within = <Value>(ms: number, promise: Promise<Value>): Promise<Value> =>
  new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(unknownOutcome), ms)
    promise.finally(() => clearTimeout(timer)).then(resolve, reject)
  })
