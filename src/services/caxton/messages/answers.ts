import type { AppliedEvent } from '../state/events.js'
import type { Message } from '../state/types.js'

interface Waiter {
  readonly resolve: (answer: Message | null) => void
  /** Watched by one timer for all: a timer for each would cost more than a turn of a small agent. */
  readonly until: number
}

const sweepEveryMs = 100

/** Who waits on this node for the answer to a message. */
export class AnswerBoard {
  readonly #waiting = new Map<string, Waiter[]>()
  readonly #timer = setInterval(() => this.#sweep(performance.now()), sweepEveryMs).unref()

  /** @returns null when the time is up. */
  wait(message: string, timeoutMs: number): Promise<Message | null> {
    return new Promise((resolve) => {
      const waiter = { resolve, until: performance.now() + timeoutMs }
      const others = this.#waiting.get(message)
      if (others === undefined) this.#waiting.set(message, [waiter])
      else others.push(waiter)
    })
  }

  give(answer: Message): void {
    const question = answer.in_reply_to ?? ''
    for (const { resolve } of this.#waiting.get(question) ?? []) resolve(answer)
    this.#waiting.delete(question)
  }

  hear(events: readonly AppliedEvent[]): void {
    for (const event of events) if (event.kind === 'answered') this.give(event.message)
  }

  /** The state came from a snapshot, so no event tells of the answers in it. */
  recheck(answerTo: (message: string) => Message | undefined): void {
    for (const answer of [...this.#waiting.keys()].map(answerTo))
      if (answer !== undefined) this.give(answer)
  }

  close(): void {
    clearInterval(this.#timer)
    this.#sweep(Infinity)
  }

  #sweep(now: number): void {
    for (const [message, waiters] of this.#waiting) {
      for (const { until, resolve } of waiters) if (until <= now) resolve(null)
      if (waiters.every(({ until }) => until <= now)) this.#waiting.delete(message)
    }
  }
}
