import type { CallOptions } from '../transport/wire/call-options.js'
import { hasCode } from './calls.js'
import type { PartitionCalls } from './calls.js'
import { acquire, queuePrefix } from './lock.js'
import type { Lock, LockOptions } from './lock.js'
import { list } from './scan.js'
import { Watch } from './watch.js'
import type { WatchOptions } from './watch.js'

/** The candidate that leads an election. */
export interface Leader {
  /** The value that the candidate published with `campaign`, such as its address. */
  readonly value: Uint8Array
  /** The fencing token of its leadership. */
  readonly token: number
}

/** A lock whose holder others can look up and follow. */
export class Election {
  readonly #calls: PartitionCalls
  readonly #prefix: string

  /** Programs get one from `KeyValueClient.election`. */
  constructor(calls: PartitionCalls, name: string) {
    this.#calls = calls
    this.#prefix = queuePrefix('_elections', name)
  }

  /** Resolves when this candidate leads. Release the result to resign.
   *  @param value what the others see, such as this process's address. @throws (by rejection) as `KeyValueClient.lock`. */
  campaign(value: Uint8Array | string, options: Omit<LockOptions, 'value'> = {}): Promise<Lock> {
    return acquire(this.#calls, this.#prefix, { ...options, value })
  }

  /** The current leader, or null. */
  async leader(options: CallOptions = {}): Promise<Leader | null> {
    const { rows } = await list(this.#calls, { prefix: this.#prefix }, { ...options, limit: 1 })
    const [first] = rows
    return first === undefined ? null : this.#leaderOf(first.key, first.value)
  }

  /** The current leader, then each new leader or value; null while there is no leader. A consumer that falls far behind skips to the present.
   *  @throws (by rejection) as a watch, except ERR_INDEX_COMPACTED. */
  async *observe(options: Omit<WatchOptions, 'after'> = {}): AsyncGenerator<Leader | null, void> {
    let shown: Leader | null | undefined
    for await (const candidates of this.#candidates(options)) {
      const [first] = candidates
      const leader = first === undefined ? null : this.#leaderOf(...first)
      if (shown === undefined || !areSame(shown, leader)) yield (shown = leader)
    }
  }

  /** The queue after each of its changes. New keys sort last, so the map stays in order. */
  async *#candidates(options: WatchOptions): AsyncGenerator<ReadonlyMap<string, Uint8Array>, void> {
    const range = { prefix: this.#prefix }
    for (let history; ;) {
      const listing = await list(this.#calls, range, { signal: options.signal, history })
      const candidates = new Map(listing.rows.map(({ key, value }) => [key, value]))
      history = listing.history
      yield candidates
      try {
        for await (const change of new Watch(this.#calls, range, { ...options, after: listing })) {
          if (change.type === 'put') candidates.set(change.key, change.value)
          else candidates.delete(change.key)
          if (change.isLast) yield candidates
        }
      } catch (error) {
        if (!hasCode(error, 'ERR_INDEX_COMPACTED')) throw error
      }
    }
  }

  #leaderOf(key: string, value: Uint8Array): Leader {
    return { value, token: Number(key.slice(this.#prefix.length)) }
  }
}

const areSame = (a: Leader | null, b: Leader | null): boolean =>
  a === null || b === null ? a === b : a.token === b.token && Buffer.compare(a.value, b.value) === 0
