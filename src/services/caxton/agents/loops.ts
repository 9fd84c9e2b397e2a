import { splitAddress } from '../state/address.js'
import type { Turn } from '../state/commands.js'
import type { AppliedEvent } from '../state/events.js'
import { runsOn } from '../state/key-placement.js'
import { Alarms } from './alarms.js'
import { KeyLoops } from './key-loops.js'
import type { LoopPorts } from './loop-ports.js'

/** The loops of the agents that are placed on this node. */
export class AgentLoops {
  readonly #ports: LoopPorts
  readonly #agents = new Map<string, KeyLoops>()
  readonly #ending = new Map<string, Promise<void>>()
  readonly #alarms = new Alarms((address) => {
    const { name, key } = splitAddress(address)
    this.#agents.get(name)?.wake(key)
  })

  constructor(ports: LoopPorts) {
    this.#ports = ports
    this.#arrange(true)
  }

  hear(events: readonly AppliedEvent[]): void {
    for (const event of events) {
      if (event.kind === 'restored') for (const loops of this.#agents.values()) loops.distrust()
      if (event.kind === 'turn') this.#applied(event.turn)
      else if (event.kind === 'mail') this.#deliver(event.agent, event.key)
      else if (event.kind === 'invocation') this.#agents.get(event.agent)?.wake(event.key)
      else if (event.kind === 'timer') this.#agents.get(event.agent)?.watch(event.key)
      else if (event.kind === 'changed')
        this.#arrange(event.what === 'set' || event.what === 'dead-letters')
      else if (event.kind === 'restored') this.#arrange(true)
    }
  }

  wakeAll(): void {
    for (const loops of this.#agents.values()) loops.review(true)
  }

  /** Resolves when what was taken of these agents from this node does nothing here any more. */
  async released(agents: readonly string[]): Promise<void> {
    await Promise.all(
      agents.flatMap(
        (agent) => this.#ending.get(agent) ?? this.#agents.get(agent)?.released() ?? [],
      ),
    )
  }

  close(): void {
    for (const loops of this.#agents.values()) loops.end()
    this.#agents.clear()
    this.#alarms.close()
  }

  #applied({ agent, key, message, error }: Turn): void {
    const loops = this.#agents.get(agent)
    loops?.find(key)?.applied(message)
    loops?.wake(key)
    if (error === undefined) return
    for (const name of this.#ports.machine.residents.get(agent)?.agent.restarts ?? [])
      this.#agents.get(name)?.find(key)?.restart()
  }

  #deliver(agent: string, key: string | undefined): void {
    const loops = this.#agents.get(agent)
    if (loops?.owns(key) !== true) return
    this.#ports.measures.arrived(agent)
    loops.wake(key)
  }

  /** Loops for each agent that is placed here, and for no other. @param isForced something may have changed for all keys. */
  #arrange(isForced: boolean): void {
    for (const { name } of this.#ports.machine.agents()) {
      if (this.#isHere(name) && !this.#agents.has(name) && !this.#ending.has(name)) {
        this.#agents.set(name, new KeyLoops(name, this.#ports, this.#alarms))
      }
    }
    for (const [name, loops] of this.#agents) {
      if (this.#isHere(name)) {
        loops.review(isForced)
      } else {
        this.#agents.delete(name)
        const ended = loops.stop().finally(() => {
          this.#ending.delete(name)
          this.#ports.measures.forget(name)
          // It may have come back while its last turn ended.
          if (this.#isHere(name)) this.#arrange(false)
        })
        this.#ending.set(name, ended)
      }
    }
  }

  #isHere(name: string): boolean {
    const agent = this.#ports.machine.residents.get(name)?.agent
    return agent !== undefined && runsOn(agent, this.#ports.node)
  }
}
