import type { LogIndex } from '../base/ids.js'
import type { CommittedEntry } from './state-machine.js'

/** The entries that a machine gets, as an array that knows at which one its reader is. When `apply` throws, that is the entry which it
 *  could not apply, and nobody has to guess among the others of the batch. */
export class TrackedBatch extends Array<CommittedEntry> {
  #reached: LogIndex | null = null

  /** Null before the first entry is read, and when all were. */
  get reached(): LogIndex | null {
    return this.#reached
  }

  override *[Symbol.iterator](): Generator<CommittedEntry, undefined> {
    for (let at = 0; at < this.length; at++) {
      const entry = this[at] as CommittedEntry
      this.#reached = entry.index
      yield entry
    }
    this.#reached = null
  }

  override map<Result>(
    visit: (entry: CommittedEntry, at: number, batch: CommittedEntry[]) => Result,
    thisArgument?: unknown,
  ): Result[] {
    const results: Result[] = []
    for (let at = 0; at < this.length; at++) {
      const entry = this[at] as CommittedEntry
      this.#reached = entry.index
      results.push(visit.call(thisArgument, entry, at, this))
    }
    this.#reached = null
    return results
  }

  override forEach(
    visit: (entry: CommittedEntry, at: number, batch: CommittedEntry[]) => void,
    thisArgument?: unknown,
  ): void {
    this.map(visit, thisArgument)
  }
}
