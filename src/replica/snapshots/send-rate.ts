/** Holds back what would be sent faster than allowed. Time comes from the ticks of the replica. */
export class SendRate {
  #bytesPerSecond: number
  readonly #waiting: (() => void)[] = []
  /** What may still be sent now; below zero while a large piece is being paid off. */
  #allowance = 0
  #nowMs: number | null = null

  /** @param bytesPerSecond 0: no limit. */
  constructor(bytesPerSecond: number) {
    this.#bytesPerSecond = bytesPerSecond
  }

  /** @param bytesPerSecond 0: no limit. */
  change(bytesPerSecond: number): void {
    this.#bytesPerSecond = bytesPerSecond
    if (bytesPerSecond > 0) return
    for (const goOn of this.#waiting.splice(0)) goOn()
  }

  /** Adds the allowance for the elapsed time, and wakes waiting senders if it is positive. */
  tick(nowMs: number): void {
    const elapsedMs = nowMs - (this.#nowMs ?? nowMs)
    this.#nowMs = nowMs
    // What was not used for a tenth of a second is forfeited: a pause is no right to a burst.
    const most = this.#bytesPerSecond / 10
    this.#allowance = Math.min(most, this.#allowance + (elapsedMs * this.#bytesPerSecond) / 1_000)
    if (this.#allowance <= 0) return
    for (const goOn of this.#waiting.splice(0)) goOn()
  }

  /** Resolves when so many bytes may be sent. */
  async take(bytes: number): Promise<void> {
    while (this.#bytesPerSecond > 0 && this.#allowance <= 0) {
      await new Promise<void>((resolve) => this.#waiting.push(resolve))
    }
    if (this.#bytesPerSecond > 0) this.#allowance -= bytes
  }

  /** Ends the limit, and releases every waiting sender. */
  close(): void {
    this.#allowance = Infinity
    for (const goOn of this.#waiting.splice(0)) goOn()
  }
}
