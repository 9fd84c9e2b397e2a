import { weightOf } from '../base/json.js'
import type { Message } from './types.js'

export const timersMax = 100_000

/** The delayed messages of one instance, by their timer ids. They enter its mailbox when they are due. */
export class Timers {
  readonly #messages = new Map<string, Message>()
  #bytes = 0
  /** Null when it has to be looked for. */
  #earliest: number | null = Infinity

  constructor(saved: readonly Message[] = []) {
    for (const message of saved) this.set(message)
  }

  get size(): number {
    return this.#messages.size
  }

  /** The weight of the contents. */
  get bytes(): number {
    return this.#bytes
  }

  get earliest(): number {
    this.#earliest ??= this.all().reduce((least, each) => Math.min(least, dueOf(each)), Infinity)
    return this.#earliest
  }

  /** Replaces a timer of the same id. */
  set(message: Message): void {
    this.delete(timerIdOf(message))
    this.#messages.set(timerIdOf(message), message)
    this.#bytes += weightOf(message.content)
    if (this.#earliest !== null) this.#earliest = Math.min(this.#earliest, dueOf(message))
  }

  get(id: string): Message | undefined {
    return this.#messages.get(id)
  }

  delete(id: string): void {
    const message = this.#messages.get(id)
    if (message === undefined) return
    this.#messages.delete(id)
    this.#bytes -= weightOf(message.content)
    if (dueOf(message) === this.#earliest) this.#earliest = null
  }

  /** Removes the first timers that are due, the earliest first. */
  takeDue(now: number, countMax: number): Message[] {
    const due = this.all()
      .filter((message) => dueOf(message) <= now)
      .sort((left, right) => dueOf(left) - dueOf(right))
      .slice(0, countMax)
    for (const message of due) this.delete(timerIdOf(message))
    return due
  }

  /** In the order in which they were set. */
  all(): Message[] {
    return [...this.#messages.values()]
  }
}

export const timerIdOf = ({ timer, message_id: id }: Message): string => timer ?? id

const dueOf = ({ due = 0 }: Message): number => due
