/** One round of applying should block the event loop for about this long. */
const roundMs = 20
const firstBytes = 256 * 1024
/** Smaller rounds would mostly end within a write batch, and gain nothing. */
const bytesMin = 16 * 1024

/** Sizes a database's rounds of applying by how long the last ones took. A few bytes of its log may stand for many pages, each of
 *  which may have to come from the disk. */
export class ApplyPace {
  readonly #bytesMax: number
  #bytes = firstBytes

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  /** How many bytes of entries the next round may apply. */
  get roundBytes(): number {
    return Math.min(this.#bytes, this.#bytesMax)
  }

  noteBatch(byteCount: number, durationMs: number): void {
    const fittingBytes = Math.floor((byteCount * roundMs) / durationMs)
    // A quick batch is evidence only for rounds of about its own size.
    this.#bytes =
      durationMs > roundMs
        ? Math.max(bytesMin, Math.min(this.#bytes, fittingBytes))
        : Math.max(this.#bytes, Math.min(2 * byteCount, fittingBytes))
  }
}
