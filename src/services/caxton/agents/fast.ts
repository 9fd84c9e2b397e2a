import { randomUUID } from 'node:crypto'
import type { Measures } from '../observe/measures.js'
import type { WorkerPool } from '../sandbox/pool.js'
import type { Ended } from '../sandbox/protocol.js'
import type { Resident } from '../state/agents.js'
import type { Format } from '../state/commands.js'
import type { AgentMachine } from '../state/machine.js'
import { failureOf } from '../state/results.js'
import type { Message } from '../state/types.js'
import { isOver } from './calls.js'
import type { Calls } from './calls.js'
import { messagesOf, newSeeds, sandboxPlanOf } from './effects.js'
import type { OpenTurn } from './open-steps.js'
import { weightOf } from '../base/json.js'

export interface FastPorts {
  readonly pool: WorkerPool
  readonly machine: AgentMachine
  readonly measures: Measures
  readonly calls: Calls
  /** Whether agents may run here at all. It takes no lease, so fast agents go on in a minority. */
  readonly mayRun: () => boolean
  readonly format: () => Format
  readonly answer: (message: Message) => void
  readonly forward: (messages: readonly Message[]) => Promise<void>
  readonly log: (agent: string, text: string) => void
}

const batchMax = 64

/** Runs a fast agent on the node that got the message, without the log: in order, at most once, and with no second try. */
export class FastLane {
  readonly #resident: Resident
  /** Of the code in the sandbox. */
  #epoch = 0
  readonly #ports: FastPorts
  readonly #sandbox = randomUUID()
  readonly #waiting: Message[] = []
  readonly #forwarding: Promise<void>[] = []
  #waitingBytes = 0
  #turns = 0

  constructor(resident: Resident, ports: FastPorts) {
    this.#resident = resident
    this.#ports = ports
  }

  get isFull(): boolean {
    const { mailbox, mailboxBytes = Infinity } = this.#resident.agent.limits
    return this.#waiting.length >= mailbox || this.#waitingBytes >= mailboxBytes
  }

  add(message: Message): void {
    this.#waitingBytes += weightOf(message.content)
    if (this.#waiting.push(message) > 1) return
    setImmediate(() => {
      this.#work().catch((error: unknown) => {
        this.#waitingBytes = 0
        for (const dropped of this.#waiting.splice(0)) this.#fail(dropped, (error as Error).message)
      })
    })
  }

  async #work(): Promise<void> {
    const { pool, machine, calls, measures, mayRun } = this.#ports
    while (this.#waiting.length > 0) {
      if (!mayRun()) throw new Error('agents are stopped on this node')
      if (this.#epoch !== this.#resident.agent.epoch) pool.drop(this.#sandbox)
      this.#epoch = this.#resident.agent.epoch
      const plan = pool.has(this.#sandbox) ? null : sandboxPlanOf(machine, this.#resident)
      const messages = this.#waiting.slice(0, batchMax)
      const at = Date.now()
      const results = await pool.run(this.#sandbox, {
        messages,
        at,
        seeds: newSeeds(messages.length),
        plan,
      })
      for (const [position, ran] of results.entries()) {
        const message = messages[position] as Message
        // A turn that has reached out must not run again.
        const ended = isOver(ran) ? ran : ((await calls.serve(this.#open(message), ran)) ?? lost)
        measures.ended(
          this.#resident.agent.name,
          ended,
          position === 0 && plan !== null ? ran : undefined,
        )
        this.#finish(message, ended, at)
      }
      // An agent that keeps itself busy must not send faster than the log takes it.
      if (this.#forwarding.length > 0) await Promise.all(this.#forwarding.splice(0))
      for (const { content } of this.#waiting.splice(0, results.length))
        this.#waitingBytes -= weightOf(content)
    }
  }

  /** Its journal lasts for one run. A client that repeats a message causes the same keys. */
  #open(message: Message): OpenTurn {
    const answers: Record<string, string> = {}
    return {
      address: this.#resident.address,
      agent: this.#resident.agent,
      sandbox: this.#sandbox,
      message,
      scope: { message: message.message_id, seed: undefined },
      hasRealClock: this.#resident.agent.retry !== undefined,
      mayCall: () => Promise.resolve(this.#ports.mayRun()),
      read: () => answers,
      keep: (key, answer) => {
        answers[key] = answer
        return Promise.resolve()
      },
    }
  }

  #finish(message: Message, ended: Ended, at: number): void {
    if (ended.kind === 'failed') {
      this.#fail(message, ended.error, ended.trace)
      return
    }
    if (ended.cancels !== undefined) {
      this.#fail(message, 'a fast agent cannot cancel timers; deploy it without --fast')
      return
    }
    this.#turns += 1
    const origin = {
      sender: this.#resident.agent.name,
      turn: `${this.#sandbox}-${this.#turns}`,
      message,
      at,
      format: this.#ports.format(),
    }
    const others: Message[] = []
    for (const sent of messagesOf(ended.sends, origin)) {
      if (message.ask === true && sent.in_reply_to === message.message_id) this.#ports.answer(sent)
      else others.push(sent)
    }
    if (others.length > 0) this.#forwarding.push(this.#ports.forward(others))
  }

  #fail(message: Message, reason: string, trace = reason): void {
    this.#ports.log(this.#resident.agent.name, `message ${message.message_id} failed: ${trace}`)
    this.#ports.answer(failureOf(message, reason))
  }
}

const lost: Ended = {
  kind: 'failed',
  error: 'it was interrupted: its worker ended, or no majority answered',
  tookMs: 0,
}
