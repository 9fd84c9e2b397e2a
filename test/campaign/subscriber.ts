import { setTimeout as sleep } from 'node:timers/promises'

import type { Client } from '../../src/client.js'
import { decodeCommand } from '../../src/key-value/codec.js'
import { codeOf, describeError } from './violation.js'
import type { WriteLedger } from './write-ledger.js'

const resubscribeMs = 300

/** Follows a partition from its first entry, or from a recent one if that is compacted, and starts again after every error. */
export class Subscriber {
  readonly #ledger: WriteLedger
  /** Index to key, for the current subscription. */
  #delivered = new Map<number, string>()
  #problem: string | null = null

  constructor(ledger: WriteLedger) {
    this.#ledger = ledger
  }

  /** The first gap or repetition that came without an error; null if there was none. */
  get problem(): string | null {
    return (this.#problem ??= this.#ledger.checkDelivery(this.#delivered))
  }

  hasReceived(key: string): boolean {
    return [...this.#delivered.values()].includes(key)
  }

  async run(
    client: Client,
    partition: string,
    { signal, note }: { signal: AbortSignal; note: (text: string) => void },
  ): Promise<void> {
    let from = 1
    while (!signal.aborted) {
      try {
        await this.#follow(client.subscribe(partition, { from, signal }))
      } catch (error) {
        from = codeOf(error) === 'ERR_INDEX_COMPACTED' ? this.#ledger.lastVersion || 1 : 1
        if (this.#delivered.size > 0) note(`subscription ended: ${describeError(error)}`)
      }
      this.#problem = this.problem
      this.#delivered = new Map()
      await sleep(resubscribeMs)
    }
  }

  async #follow(entries: ReturnType<Client['subscribe']>): Promise<void> {
    let previous = 0
    for await (const { index, payload } of entries) {
      if (index <= previous) this.#problem ??= `a subscriber got entry ${index} after ${previous}`
      previous = index
      this.#delivered.set(index, decodeCommand(payload)?.key ?? '')
    }
    this.#problem ??= 'a subscription ended without an error'
  }
}
