/** With each answer, so by this share in a round trip: a halving is made up for in twelve of them. */
const growth = 1 / 16

/** How many requests may be in flight: a congestion window, as TCP has one.
 *
 *  Clients that sent everything again each time it was refused would keep an overloaded leader
 *  busy refusing, which lowers what it admits, until it applies next to nothing. */
export class SendWindow {
  readonly #sizeMax: number
  #size: number

  constructor(sizeMax: number) {
    this.#sizeMax = sizeMax
    this.#size = sizeMax
  }

  get size(): number {
    return Math.floor(this.#size)
  }

  answered(): void {
    this.#size = Math.min(this.#sizeMax, this.#size + growth)
  }

  /** The leader was overloaded while so many were in flight. */
  refused(inFlightCount: number): void {
    this.#size = Math.min(this.#size, Math.max(1, inFlightCount / 2))
  }
}
