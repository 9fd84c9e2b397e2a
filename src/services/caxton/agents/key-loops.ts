import { addressOf } from '../state/address.js'
import { fillOf } from '../state/fill.js'
import { instanceOf } from '../state/instances.js'
import type { Resident } from '../state/instances.js'
import { nodeOf, shareOf } from '../state/key-placement.js'
import { defaultConcurrency } from '../state/types.js'
import type { Alarms } from './alarms.js'
import { AgentLoop } from './loop.js'
import type { LoopPorts } from './loop-ports.js'

/** So many keys of an agent keep their loop and sandbox after their last turn. */
const warmMax = 256

/** The loops of one agent on this node. A key has one only while it has work, and for a while after; an idle key costs nothing here. */
export class KeyLoops {
  readonly #name: string
  readonly #ports: LoopPorts
  readonly #alarms: Alarms
  readonly #main: AgentLoop
  readonly #active = new Map<string, AgentLoop>()
  /** The one that was used longest ago comes first. */
  readonly #warm = new Map<string, AgentLoop>()
  /** Keys that have work and wait for their turn, first come first. */
  readonly #queued = new Set<string>()
  /** Kept between steps: a new iterator would step over every key that was deleted before. */
  #front: Iterator<string, undefined> | null = null
  /** The agent as it was when its keys were last looked at. */
  #seen = ''
  #isEnded = false

  constructor(name: string, ports: LoopPorts, alarms: Alarms) {
    this.#name = name
    this.#ports = ports
    this.#alarms = alarms
    this.#main = this.#newLoop(undefined)
  }

  /** The loop of a key, if it has one now. */
  find(key: string | undefined): AgentLoop | undefined {
    return key === undefined ? this.#main : (this.#active.get(key) ?? this.#warm.get(key))
  }

  owns(key: string | undefined): boolean {
    const agent = this.#resident?.agent
    return agent !== undefined && nodeOf(agent, key) === this.#ports.node
  }

  /** Resolves when the instances that have left this node do nothing here any more. */
  async released(): Promise<void> {
    const loops = [[undefined, this.#main] as const, ...this.#active]
    await Promise.all(loops.filter(([key]) => !this.owns(key)).map(([, loop]) => loop.idle()))
  }

  wake(key: string | undefined): void {
    if (key === undefined) {
      this.#main.wake()
      return
    }
    const exists = this.#resident?.instances.has(key) === true && this.owns(key)
    if (!exists) this.#alarms.delete(addressOf(this.#name, key))
    const loop = this.#active.get(key)
    if (loop !== undefined) loop.wake()
    else if (exists && (this.#hasRoom() || this.#isAwaited(key))) this.#activate(key)
    else if (exists) this.#queued.add(key)
  }

  /** A timer was set. */
  watch(key: string | undefined): void {
    const { timers, address = '' } = instanceOf(this.#resident, key) ?? {}
    if (timers !== undefined && this.owns(key)) this.#alarms.set(address, timers.earliest)
  }

  /** Wakes all that have work. @param isForced also when the agent is as it was. */
  review(isForced: boolean): void {
    this.#main.wake()
    const resident = this.#resident
    if (resident === undefined) return
    const { id, epoch, wanted, keyPlacement } = resident.agent
    const seen = `${id} ${epoch} ${wanted} ${keyPlacement?.revision}`
    if (seen === this.#seen && !isForced) return
    this.#seen = seen
    for (const { key, address, mailbox, timers } of resident.instances.values()) {
      if (mailbox.length > 0) this.wake(key)
      if (timers !== undefined && this.owns(key)) this.#alarms.set(address, timers.earliest)
    }
  }

  /** The state was replaced as a whole. */
  distrust(): void {
    for (const loop of this.#all()) loop.distrust()
  }

  /** Lets go of the agent; resolves when the turns under way have ended. */
  async stop(): Promise<void> {
    this.#isEnded = true
    await Promise.all(this.#all().map((loop) => loop.stop()))
  }

  end(): void {
    this.#isEnded = true
    for (const loop of this.#all()) loop.end()
  }

  get #resident(): Resident | undefined {
    return this.#ports.machine.residents.get(this.#name)
  }

  #all(): AgentLoop[] {
    return [this.#main, ...this.#active.values(), ...this.#warm.values()]
  }

  #hasRoom(): boolean {
    const agent = this.#resident?.agent
    const limit = agent?.limits.concurrency ?? defaultConcurrency
    return (
      this.#active.size < (agent === undefined ? limit : shareOf(agent, this.#ports.node, limit))
    )
  }

  /** Whether the turns that hold all places may be waiting for this key: for its answer, or for room in its mailbox. */
  #isAwaited(key: string): boolean {
    const instance = this.#resident?.instances.get(key)
    return (
      instance !== undefined &&
      (fillOf(instance, 2) >= 1 ||
        instance.mailbox.some(({ message }) => message.during !== undefined))
    )
  }

  #newLoop(key: string | undefined): AgentLoop {
    const address = addressOf(this.#name, key)
    return new AgentLoop({ name: this.#name, key }, this.#ports, {
      wakeAt: (time) => this.#alarms.set(address, time),
      isCrowded: () => key !== undefined && this.#queued.size > 0 && !this.#isAwaited(key),
      rested: (hasMore) => {
        if (key === undefined || this.#isEnded) return
        this.#rested(key)
        if (hasMore) this.wake(key)
      },
    })
  }

  #activate(key: string): void {
    const loop = this.#warm.get(key) ?? this.#newLoop(key)
    this.#warm.delete(key)
    this.#queued.delete(key)
    this.#active.set(key, loop)
    loop.wake()
  }

  #rested(key: string): void {
    const loop = this.#active.get(key)
    if (loop === undefined) return
    this.#active.delete(key)
    this.#warm.set(key, loop)
    for (const [oldest, cold] of this.#warm) {
      if (this.#warm.size <= warmMax) break
      this.#warm.delete(oldest)
      cold.discard()
    }
    while (this.#queued.size > 0 && this.#hasRoom()) {
      this.#front ??= this.#queued.values()
      this.#activate(this.#front.next().value as string)
    }
    if (this.#queued.size === 0) this.#front = null
  }
}
