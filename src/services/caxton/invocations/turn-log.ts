import type { Answer, Command } from '../state/commands.js'
import { results } from '../state/invocation-commands.js'
import { findInvocation, revisionOf } from '../state/invocations.js'
import type { InvocationRef } from '../state/invocations.js'
import { indexOf } from '../state/journal.js'
import type { Journal, StartEntry } from '../state/journal.js'
import type { AgentMachine } from '../state/machine.js'
import type { Parked, Waiting } from '../state/types.js'

interface TurnLogPorts {
  readonly node: string
  readonly machine: AgentMachine
  readonly propose: (command: Command) => Promise<Answer>
  /** Resolves when this node has applied all that is committed. */
  readonly catchUp: () => Promise<unknown>
}

interface TurnPlace extends InvocationRef {
  readonly sequence: number
  readonly epoch: number
  readonly start: StartEntry
}

/** Reads and writes the replicated part of one turn. A write resolves when `read` shows it; it is false if it was refused. */
export class TurnLog {
  readonly #place: TurnPlace
  readonly #ports: TurnLogPorts

  constructor(place: TurnPlace, ports: TurnLogPorts) {
    this.#place = place
    this.#ports = ports
  }

  get start(): TurnPlace['start'] {
    return this.#place.start
  }

  /** Undefined once the message has left its mailbox. */
  read(): Waiting | undefined {
    return findInvocation(this.#ports.machine.residents, this.#place)?.waiting
  }

  /** Undefined also if the journal is that of another run, which began with another seed or clock. */
  journal(): Journal | undefined {
    const journal = this.read()?.journal
    return indexOf(journal).isOfRun(this.start.seed, this.start.at) ? journal : undefined
  }

  async record(given: Journal): Promise<boolean> {
    const { address, message, sequence, epoch, start } = this.#place
    const entries = this.journal() === undefined ? [start, ...given] : given
    const command = { kind: 'record', format: 3, address, message, sequence, epoch } as const
    if (!(await this.#commit({ ...command, node: this.#ports.node, entries }))) return false
    const index = indexOf(this.journal())
    if (given.some((entry) => index.check(entry) !== 'known')) await this.#ports.catchUp()
    return this.journal() !== undefined
  }

  async park(waiting: Waiting, wait: Omit<Parked, 'revision'>): Promise<boolean> {
    const { address, message, sequence } = this.#place
    const revision = revisionOf(waiting)
    const command = { kind: 'park', format: 3, address, message, sequence, revision } as const
    const isParked = await this.#commit({ ...command, ...wait })
    if (this.read() === waiting) await this.#ports.catchUp()
    return isParked
  }

  catchUp(): Promise<unknown> {
    return this.#ports.catchUp()
  }

  async #commit(command: Command): Promise<boolean> {
    const answer = await this.#ports.propose(command)
    return answer.kind === 'done' && answer.count === results.applied
  }
}
