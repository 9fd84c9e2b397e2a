/** The window does not shrink below this: so few proposals cost a leader little to refuse. */
const sizeMin = 8
/** With each answer, so by this share in a round trip: a halving is made up for in twelve of them. */
const growth = 1 / 16

/** How many proposals of a session may be in flight: a congestion window, as TCP has one.
 *
 *  When a leader refuses a proposal it must refuse all behind it, too. Sessions that sent all of them again each time would keep it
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
    this.#size = Math.min(this.#size, Math.max(sizeMin, inFlightCount / 2))
  }
}
