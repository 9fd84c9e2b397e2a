import type { AppliedEvent } from '../state/events.js'
import type { Question } from '../state/ledger.js'
import type { Message } from '../state/types.js'

interface Waiter {
  readonly question: Question
  readonly resolve: (answer: Message | null) => void
  /** Watched by one timer for all: a timer for each would cost more than a turn of a small agent. */
  readonly until: number
}

const sweepEveryMs = 100

/** Who waits on this node for the answer to a message. */
export class AnswerBoard {
  readonly #waiting = new Map<string, Waiter[]>()
  readonly #timer = setInterval(() => this.#sweep(performance.now()), sweepEveryMs).unref()

  #isClosed = false

  readonly #belongs: (question: Question, answer: Message) => boolean

  /** @param belongs tells apart the questions that have one id. */
  constructor(belongs: (question: Question, answer: Message) => boolean) {
    this.#belongs = belongs
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  /** @returns null when the time is up, or the board closes. */
  wait(question: Question, timeoutMs: number): Promise<Message | null> {
    return new Promise((resolve) => {
      const waiter = { question, resolve, until: performance.now() + timeoutMs }
      const others = this.#waiting.get(question.message_id)
      if (others === undefined) this.#waiting.set(question.message_id, [waiter])
      else others.push(waiter)
    })
  }

  give(answer: Message): void {
    const id = answer.in_reply_to ?? ''
    const others: Waiter[] = []
    for (const waiter of this.#waiting.get(id) ?? []) {
      if (this.#belongs(waiter.question, answer)) waiter.resolve(answer)
      else others.push(waiter)
    }
    if (others.length === 0) this.#waiting.delete(id)
    else this.#waiting.set(id, others)
  }

  hear(events: readonly AppliedEvent[]): void {
    for (const event of events)
      if (event.kind === 'answered' || event.kind === 'result') this.give(event.message)
  }

  /** The state came from a snapshot, so no event tells of the answers in it. */
  recheck(answerTo: (question: Question) => Message | undefined): void {
    for (const answer of [...this.#waiting.values()]
      .flat()
      .map(({ question }) => answerTo(question)))
      if (answer !== undefined) this.give(answer)
  }

  close(): void {
    this.#isClosed = true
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
