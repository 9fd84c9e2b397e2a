import assert from 'node:assert/strict'
import { defaultLimits } from '../../agents/deploy.js'
import { readMessages } from '../../messages/intake.js'
import { encodeCode, encodeEntry, writeCommand } from '../../state/codec.js'
import type { Command } from '../../state/commands.js'
import { SimulatedNode, within } from './node.js'
import type { NewWorkload, Workload } from './workload.js'
import { World, pause } from './world.js'

const names = ['n1', 'n2', 'n3']
const numbers = Array.from({ length: 24 }, (_, number) => number)
const faultCount = 3
/** The SHA-256 of no bytes: the scripts need no code. */
const code = 'e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855'

/** Three clients send numbers, mostly each to its own node, while nodes are killed and cut off, leaders change and agents move. */
export class Scenario {
  readonly #world: World
  readonly #workload: Workload
  readonly #nodes = new Map<string, SimulatedNode>()
  #plans: Extract<Command, { kind: 'deploy' }>['agents'] = []
  #deployments = 0
  #queued = 0

  constructor(seed: number, newWorkload: NewWorkload) {
    this.#world = new World(seed)
    this.#workload = newWorkload(this.#world)
    this.#world.onAppend = () => this.#follow()
  }

  /** @returns how often the hard cases came up. @throws when a promise of delivery is broken. */
  async run(): Promise<Record<string, number>> {
    this.#deploy()
    for (const name of names) await this.#start(name)
    setInterval(() => this.#heal(), 500)
    await Promise.all([this.#disturb(), ...names.map((name) => this.#send(name))])
    do await pause(1_000)
    while (!this.#isAtRest())
    return {
      queued: this.#queued,
      ...this.#workload.check(names, numbers),
      moves: this.#world.truth
        .agents()
        .reduce((sum, { epoch }) => sum + epoch - 1 - this.#deployments, 0),
    }
  }

  #node(name: string): SimulatedNode {
    return this.#nodes.get(name) as SimulatedNode
  }

  #start(name: string): Promise<void> {
    return new SimulatedNode(name, this.#world, this.#nodes, this.#workload).start()
  }

  #commit(command: Command): void {
    this.#world.append(encodeEntry([writeCommand(command)]))
  }

  #deploy(): void {
    this.#world.append(
      encodeCode({ sha256: code, offset: 0, totalBytes: 0, bytes: Buffer.alloc(0) }),
    )
    const limits = {
      ...defaultLimits,
      mailbox: this.#world.pick(this.#workload.mailboxes),
      concurrency: this.#world.pick([1, 256]),
    }
    const common = {
      app: 'simulated',
      kind: 'javascript',
      code,
      limits,
      priority: 5,
      hosts: [],
      env: {},
      tools: [],
      description: '',
      capabilities: [],
    } as const
    this.#plans = this.#workload.agents.map((name) => ({ ...common, name, id: name }))
    this.#redeploy()
    for (const id of names)
      this.#commit({
        kind: 'node',
        at: 0,
        node: { id, api: '', cluster: '', version: '', startedAt: 0, fence: 'none' },
      })
  }

  /** Agents get the rules of format 3 with their first deployment after its gate has opened. */
  #redeploy(): void {
    const { format } = this.#world
    const rules = (format ?? 0) >= 3 && { retry: { attempts: 2, delayMs: 500, delayMsMax: 500 } }
    const agents = this.#plans.map((plan) => ({ ...plan, ...rules }))
    this.#commit({ kind: 'deploy', at: 0, format, agents })
    this.#deployments += 1
  }

  #follow(): void {
    for (const node of this.#nodes.values()) node.follow().catch(assert.ifError)
  }

  #heal(): void {
    this.#follow()
    for (const { isAlive, delivery, outbox } of this.#nodes.values())
      if (isAlive && delivery.hasMajority && this.#world.random() < 0.2)
        outbox.replay().catch(() => undefined)
  }

  /** Repeats what was not acknowledged, and sometimes what was. */
  async #send(name: string): Promise<void> {
    const { random, chance } = this.#world
    let after: string | undefined
    for (let next = 0; next < numbers.length;) {
      const batch = numbers.slice(next, next + Math.ceil(4 * random()))
      const messages = readMessages(
        batch.map((content) => ({
          ...this.#workload.addressOf(name, content),
          content,
        })),
      )
      const { isAlive, delivery } = this.#node(chance(0.2) ? this.#world.pick(names) : name)
      const receipt = isAlive
        ? await within(
            this.#world.pick([500, 2_000, 20_000]),
            delivery.router.send(messages, after),
          ).catch(() => null)
        : null
      if (receipt?.queued === true) this.#queued += batch.length
      if (receipt !== null && !chance(0.1)) {
        next += batch.length
        after = receipt.queued === true ? messages.at(-1)?.message_id : undefined
      }
      await pause(random() * 3_000)
    }
  }

  async #disturb(): Promise<void> {
    const world = this.#world
    for (let count = 0; count < faultCount; count += 1) {
      await pause(world.random() * 4_000)
      if ((world.format ?? 0) >= 3) this.#redeploy()
      const name = world.pick(names)
      const fault = world.pick(['kill', 'cut', 'cut', 'drain', 'elect'] as const)
      if (fault === 'kill') this.#node(name).kill()
      if (fault === 'cut') world.cut = name
      if (fault === 'drain') this.#commit({ kind: 'fence', at: 0, node: name, fence: 'draining' })
      if (fault === 'elect' || world.leader === name)
        await this.#elect(names.filter((each) => each !== name))
      await pause(world.pick([100, 8_000, 18_000]))
      world.cut = null
      if (fault === 'kill') await this.#start(name)
      this.#commit({ kind: 'fence', at: 0, node: name, fence: 'none' })
    }
    world.isCalm = true
  }

  async #elect(candidates: readonly string[]): Promise<void> {
    this.#world.leader = null
    await pause(this.#world.random() * 1_500)
    this.#world.leader = this.#world.pick(candidates)
  }

  #isAtRest(): boolean {
    const { truth } = this.#world
    return (
      [...truth.residents.values()].every(
        ({ totals, timers }) => totals.waiting === 0 && timers === undefined,
      ) &&
      [...this.#nodes.values()].every(
        ({ outbox, machine }) => outbox.waiting === 0 && machine.digest() === truth.digest(),
      )
    )
  }
}
