import type { Host } from '../host/host.js'

const everyMs = 500

/** Sees when this node loses the majority and finds it again, and replays then what it queued. */
export class Healing {
  readonly #host: Host
  readonly #timer: NodeJS.Timeout
  #isMinority = false

  constructor(host: Host) {
    this.#host = host
    this.#timer = setInterval(() => {
      this.#look()
    }, everyMs)
  }

  close(): void {
    clearInterval(this.#timer)
  }

  #look(): void {
    const { events, delivery, outbox, machine } = this.#host
    const isMinority = !delivery.hasMajority
    if (isMinority && !this.#isMinority)
      events.tell('warning', 'Network partition: no majority answers this node')
    if (!isMinority && this.#isMinority) events.tell('info', 'Partition healed, merging state')
    this.#isMinority = isMinority
    if (isMinority || outbox.waiting === 0 || machine.settings.has('manual-healing')) return
    outbox.replay().catch((error: unknown) => {
      events.tell('warning', `Replay stopped: ${(error as Error).message}`)
    })
  }
}
