import { park } from '../../apply/parked-polls.js'
import { encodeResult } from '../codec/replies.js'
import type { EngineQuery } from '../entries/entries.js'
import { ChangeWaiters } from './change-waiters.js'
import { LiveQueries } from './live-queries.js'

/** The readers of events and live queries that wait on one replica. */
export class Readers {
  readonly #events = new ChangeWaiters()
  /** Clients of 0.2.0 wait here, and then send an ordinary query. */
  readonly #state = new ChangeWaiters()
  readonly #live: LiveQueries
  #hasChanged = false

  constructor(runQuery: (request: Uint8Array) => Uint8Array) {
    this.#live = new LiveQueries(runQuery)
  }

  get count(): number {
    return this.#events.count + this.#state.count + this.#live.readerCount
  }

  /** @throws ERR_BUSY */
  wait({ of, seen, live }: EngineQuery & { kind: 'wait' }): Uint8Array | Promise<Uint8Array> {
    if (live?.request instanceof Uint8Array) return this.#live.poll(live)
    return park((of === 'events' ? this.#events : this.#state).next(seen).then(encodeResult))
  }

  /** A command has run, or the state or its code was replaced. Other entries wake nobody. */
  noteChange(): void {
    this.#hasChanged = true
  }

  /** A batch has been applied. */
  announce(index: number, lastEventIndex: number): void {
    this.#events.set(lastEventIndex)
    if (!this.#hasChanged) return
    this.#hasChanged = false
    this.#state.set(index)
    this.#live.changed()
  }

  close(): void {
    this.#events.releaseAll()
    this.#state.releaseAll()
    this.#live.close()
  }
}
