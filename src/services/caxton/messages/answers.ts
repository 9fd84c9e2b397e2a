import type { AppliedEvent } from '../state/events.js'
import type { Message } from '../state/types.js'

/** Who waits on this node for the answer to a message. */
export class AnswerBoard {
  readonly #waiting = new Map<string, Set<(answer: Message | null) => void>>()

  /** @returns null when the time is up. */
  wait(message: string, timeoutMs: number): Promise<Message | null> {
    return new Promise((resolve) => {
      const waiting = this.#waiting.get(message) ?? new Set()
      this.#waiting.set(message, waiting)
      const end = (answer: Message | null): void => {
        clearTimeout(timer)
        waiting.delete(end)
        if (waiting.size === 0) this.#waiting.delete(message)
        resolve(answer)
      }
      const timer = setTimeout(end, timeoutMs, null)
      waiting.add(end)
    })
  }

  hear(events: readonly AppliedEvent[]): void {
    for (const event of events) {
      if (event.kind !== 'answered') continue
      const waiting = this.#waiting.get(event.message.in_reply_to ?? '') ?? []
      for (const end of [...waiting]) end(event.message)
    }
  }
}
