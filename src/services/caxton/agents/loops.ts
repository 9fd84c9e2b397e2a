import type { Answer, Command } from '../state/commands.js'
import type { AgentLogs } from '../observe/agent-logs.js'
import type { Measures } from '../observe/measures.js'
import type { AppliedEvent } from '../state/events.js'
import type { AgentMachine } from '../state/machine.js'
import type { Message } from '../state/types.js'
import { Calls } from './calls.js'
import { AgentLoop } from './loop.js'
import type { LoopPorts } from './loop.js'
import type { WorkerPool } from '../sandbox/pool.js'

interface LoopsPorts {
  readonly node: string
  readonly pool: WorkerPool
  readonly machine: AgentMachine
  readonly measures: Measures
  readonly logs: AgentLogs
  readonly mayAct: () => boolean
  readonly confirm: (agent: string, epoch: number) => Promise<boolean>
  readonly propose: (command: Command) => Promise<Answer>
  readonly answerTo: (message: string, timeoutMs: number) => Promise<Message | null>
}

/** The loops of the agents that are placed on this node. */
export class AgentLoops {
  readonly #machine: AgentMachine
  readonly #node: string
  readonly #ports: LoopPorts
  readonly #loops = new Map<string, AgentLoop>()
  readonly #ending = new Map<string, Promise<void>>()

  constructor(ports: LoopsPorts) {
    const { node, pool, machine, measures, logs, mayAct, confirm, propose, answerTo } = ports
    this.#machine = machine
    this.#node = node
    this.#ports = {
      node,
      pool,
      measures,
      logs,
      mayAct,
      confirm,
      propose,
      calls: new Calls({ pool, propose, answerTo, now: Date.now }),
      residentOf: (agent) => machine.residents.get(agent),
      codeOf: (sha256) => machine.codes.get(sha256),
      now: Date.now,
    }
    this.#arrange()
  }

  hear(events: readonly AppliedEvent[]): void {
    for (const event of events) {
      if (event.kind === 'turn') this.#loops.get(event.turn.agent)?.applied(event.turn.message)
      else if (event.kind === 'mail') this.#deliver(event.message)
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

  #deliver({ receiver, message_id: id }: Message): void {
    const loop = this.#loops.get(receiver)
    if (loop === undefined) return
    this.#ports.measures.arrived(id)
    loop.wake()
  }

  /** A loop for each agent that is placed here, and for no other. */
  #arrange(): void {
    for (const { name, node } of this.#machine.agents()) {
      if (node === this.#node && !this.#loops.has(name)) {
        this.#loops.set(name, new AgentLoop(name, this.#ports))
      }
    }
    for (const [name, loop] of this.#loops) {
      if (this.#machine.residents.get(name)?.agent.node === this.#node) {
        loop.wake()
      } else {
        this.#loops.delete(name)
        const ended = loop.stop().finally(() => this.#ending.delete(name))
        this.#ending.set(name, ended)
      }
    }
  }
}
