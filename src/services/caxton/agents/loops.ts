import type { AppliedEvent } from '../state/events.js'
import { AgentLoop } from './loop.js'
import type { LoopPorts } from './loop.js'
import type { Turn } from '../state/commands.js'

/** The loops of the agents that are placed on this node. */
export class AgentLoops {
  readonly #ports: LoopPorts
  readonly #loops = new Map<string, AgentLoop>()
  readonly #ending = new Map<string, Promise<void>>()

  constructor(ports: LoopPorts) {
    this.#ports = ports
    this.#arrange()
  }

  hear(events: readonly AppliedEvent[]): void {
    for (const event of events) {
      if (event.kind === 'restored') for (const loop of this.#loops.values()) loop.distrust()
      if (event.kind === 'turn') this.#applied(event.turn)
      else if (event.kind === 'mail') this.#deliver(event.agent)
      else if (event.kind === 'changed' || event.kind === 'restored') this.#arrange()
    }
  }

  wakeAll(): void {
    for (const loop of this.#loops.values()) loop.wake()
  }

  /** Resolves when none of these agents does anything here any more. */
  async released(agents: readonly string[]): Promise<void> {
    await Promise.all(agents.flatMap((agent) => this.#ending.get(agent) ?? []))
  }

  close(): void {
    for (const loop of this.#loops.values()) loop.end()
    this.#loops.clear()
  }

  #applied({ agent, message, error }: Turn): void {
    this.#loops.get(agent)?.applied(message)
    if (error === undefined) return
    for (const name of this.#ports.machine.residents.get(agent)?.agent.restarts ?? [])
      this.#loops.get(name)?.restart()
  }

  #deliver(receiver: string): void {
    const loop = this.#loops.get(receiver)
    if (loop === undefined) return
    this.#ports.measures.arrived(receiver)
    loop.wake()
  }

  /** A loop for each agent that is placed here, and for no other. */
  #arrange(): void {
    for (const { name, node } of this.#ports.machine.agents()) {
      if (node === this.#ports.node && !this.#loops.has(name) && !this.#ending.has(name)) {
        this.#loops.set(name, new AgentLoop(name, this.#ports))
      }
    }
    for (const [name, loop] of this.#loops) {
      if (this.#ports.machine.residents.get(name)?.agent.node === this.#ports.node) {
        loop.wake()
      } else {
        this.#loops.delete(name)
        const ended = loop.stop().finally(() => {
          this.#ending.delete(name)
          this.#ports.measures.forget(name)
          // It may have come back while its last turn ended.
          if (this.#ports.machine.residents.get(name)?.agent.node === this.#ports.node)
            this.#arrange()
        })
        this.#ending.set(name, ended)
      }
    }
  }
}
