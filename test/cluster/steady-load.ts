import { setTimeout as pause } from 'node:timers/promises'

import type { Client } from '../../src/client.js'

const writerCount = 4
/** Keeps a write under way at most moments, and leaves the processor to the nodes. */
const restMs = 20

/** Writers that each put one new row after the other, without repeating a failed put, until `end`. */
export class SteadyLoad {
  readonly acknowledged: string[] = []
  readonly errors: unknown[] = []
  readonly #store: ReturnType<Client['keyValue']>
  readonly #writers: Promise<void>[]
  #isEnding = false

  constructor(client: Client) {
    this.#store = client.keyValue('default')
    this.#writers = Array.from({ length: writerCount }, (_, at) => this.#write(`writer${at}`))
  }

  async end(): Promise<void> {
    this.#isEnding = true
    await Promise.all(this.#writers)
  }

  /** The acknowledged rows that the cluster lacks, or has with another value. */
  async missing(): Promise<string[]> {
    const found = new Map<string, string>()
    for await (const { key, value } of this.#store.scan()) {
      found.set(key, Buffer.from(value).toString())
    }
    return this.acknowledged.filter((key) => found.get(key) !== `value of ${key}`)
  }

  async #write(writer: string): Promise<void> {
    for (let count = 0; !this.#isEnding; count++) {
      const key = `${writer}/${count}`
      await this.#store.put(key, `value of ${key}`).then(
        () => this.acknowledged.push(key),
        (error: unknown) => this.errors.push(error),
      )
      await pause(restMs)
    }
  }
}
