import { CratonError } from '../../core/errors.js'

const clientsMax = 100_000

/** Lets each client make so many requests a second, and as many at once. */
export class RateLimit {
  readonly #perSecond: number
  readonly #onRefusal: () => void
  readonly #clients = new Map<string, { tokens: number; atMs: number }>()

  /** @param perSecond 0: any number. */
  constructor(perSecond: number, onRefusal: () => void) {
    this.#onRefusal = onRefusal
    this.#perSecond = perSecond
  }

  /** @throws rate_limited. */
  take(client: string, nowMs: number): void {
    if (this.#perSecond === 0) return
    const before = this.#clients.get(client) ?? { tokens: this.#perSecond, atMs: nowMs }
    const earned = ((nowMs - before.atMs) * this.#perSecond) / 1000
    const tokens = Math.min(this.#perSecond, before.tokens + earned)
    if (this.#clients.size > clientsMax) this.#clients.clear()
    this.#clients.set(client, { tokens: tokens < 1 ? tokens : tokens - 1, atMs: nowMs })
    if (tokens >= 1) return
    this.#onRefusal()
    const message = `more than server.rate_limit_rps = ${this.#perSecond} requests a second`
    throw new CratonError('rate_limited', message, {
      retry_after_ms: Math.ceil(1000 / this.#perSecond),
    })
  }
}
