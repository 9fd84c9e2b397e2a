import { createHash } from 'node:crypto'

/** These sizes decide which bytes a statement gets, so they are part of the format. */
const firstBlockBytes = 32
const blockBytesMax = 16 * 1024

/** The random bytes of one statement. They come from SHAKE256, because applications use `randomblob` for secrets. Blocks double in
 *  size, so that both one value and a scan are cheap. */
export class RandomStream {
  readonly #seed: string
  #blockCount = 0
  #integers = new BigInt64Array(0)
  #position = 0

  constructor(seed: string) {
    this.#seed = seed
  }

  integer(): bigint {
    if (this.#position === this.#integers.length) this.#refill(0)
    return this.#integers[this.#position++] ?? 0n
  }

  bytes(count: number): Buffer {
    const wordCount = Math.ceil(count / 8)
    if (this.#position + wordCount > this.#integers.length) this.#refill(8 * wordCount)
    const bytes = Buffer.from(this.#integers.buffer, 8 * this.#position, count)
    this.#position += wordCount
    return bytes
  }

  #refill(bytesMin: number): void {
    const blockBytes = Math.min(blockBytesMax, firstBlockBytes * 2 ** this.#blockCount)
    const block = createHash('shake256', { outputLength: Math.max(bytesMin, blockBytes) })
      .update(`${this.#seed} ${this.#blockCount++}`)
      .digest()
    this.#integers = new BigInt64Array(new Uint8Array(block).buffer)
    this.#position = 0
  }
}
