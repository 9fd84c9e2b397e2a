import type { ReplicaId } from '../../base/ids.js'

/** A follower that has not begun to pull within this is offered a snapshot again: it may have restarted, or the offer was lost. */
const unansweredMs = 2_000

interface Offer {
  sinceMs: number
  /** Pulls that are open. */
  pulls: number
}

/** The snapshots that a leader has offered. The core waits for an answer; here it is found that none will come. */
export class Offers {
  readonly #offers = new Map<ReplicaId, Offer>()
  readonly #stallMs: number

  /** @param stallMs how long an open pull may ask for nothing. */
  constructor(stallMs: number) {
    this.#stallMs = stallMs
  }

  offered(to: ReplicaId, nowMs: number): void {
    this.#offers.set(to, { sinceMs: nowMs, pulls: this.#offers.get(to)?.pulls ?? 0 })
  }

  /** A replica pulls, has got a piece, or has ended: `pulls` is how many more are open than before. */
  progressed(by: ReplicaId, nowMs: number, pulls = 0): void {
    const offer = this.#offers.get(by)
    if (offer === undefined) return
    offer.sinceMs = nowMs
    offer.pulls += pulls
  }

  /** Those who do not come for what they were offered; each is told once. */
  takeStalled(nowMs: number): readonly ReplicaId[] {
    const stalled = [...this.#offers].filter(
      ([, { sinceMs, pulls }]) => nowMs - sinceMs > (pulls > 0 ? this.#stallMs : unansweredMs),
    )
    for (const [replica] of stalled) this.#offers.delete(replica)
    return stalled.map(([replica]) => replica)
  }
}
