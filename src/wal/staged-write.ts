import type { ClustorError } from '../base/errors.js'
import { closedError, type PendingWrite } from './log-driver.js'

/** Where an appended entry stands. */
export interface Appended {
  /** The position that the log assigned to the entry; pass it to `read` as `from`. */
  readonly index: number
}

/** Where the entries of a batch stand, both ends included. */
export interface AppendedRange {
  /** The index assigned to the first payload; the others follow without gaps. */
  readonly firstIndex: number
  /** The index assigned to the last payload. */
  readonly lastIndex: number
}

type Release = (write: StagedWrite, error: ClustorError | null) => void

/** The appends of one write, between their calls and its durability.
 *
 *  The promise of each append is derived from one promise of the write, which costs far less than a promise with its own resolving
 *  functions. Reactions run in the order in which they were added, so the appends resolve in order, and each takes the next index. */
export class StagedWrite implements PendingWrite {
  sequence = 0
  firstIndex = 0
  term = 0
  bytes = 0
  entries = 0
  /** Whether it ends with the entry of a caller who blocks. That entry has no reaction to take its index, so none may follow it. */
  isClosed = false
  /** Whether one of its appends named an index or a term, which holds only if all earlier writes succeed. */
  isConditional = false
  readonly #release: Release
  #durable: Promise<void> | null = null
  #resolve: (() => void) | null = null
  #reject: ((error: ClustorError) => void) | null = null
  #placedCount = 0
  /** Undefined until it is settled. */
  #error: ClustorError | null | undefined

  /** @param release is called when the write is settled. */
  constructor(release: Release) {
    this.#release = release
  }

  /** The promise of the next append, which has one entry. */
  promiseEntry(): Promise<Appended> {
    return this.#whenDurable().then(this.#placeEntry)
  }

  /** The promise of the next append, which has several. */
  promiseRange(entries: number): Promise<AppendedRange> {
    return this.#whenDurable().then(() => {
      const firstIndex = this.firstIndex + this.#placedCount
      this.#placedCount += entries
      return { firstIndex, lastIndex: firstIndex + entries - 1 }
    })
  }

  /** Where the last entry stands. @throws why it is not durable. */
  lastEntry(): Appended {
    if (this.#error !== null) throw this.#error ?? closedError()
    return { index: this.firstIndex + this.entries - 1 }
  }

  settle(error: ClustorError | null): void {
    this.#error = error
    this.#release(this, error)
    if (error === null) this.#resolve?.()
    else this.#reject?.(error)
  }

  /** Made on demand: a caller who blocks would leave its rejection unhandled. */
  #whenDurable(): Promise<void> {
    return (this.#durable ??= this.#newPromise())
  }

  #newPromise(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#resolve = resolve
      this.#reject = reject
    })
  }

  readonly #placeEntry = (): Appended => ({ index: this.firstIndex + this.#placedCount++ })
}
