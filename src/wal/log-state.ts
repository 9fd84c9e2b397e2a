import { assertNever } from '../base/invariant.js'
import type { NativeRecovery } from '../native/addon.js'
import { toEntryRange } from './recovered.js'

/** What a replication node must remember besides its entries. All fields are 0 in a new log. */
export interface LogHardState {
  /** The newest term, or epoch, that the node has seen. It never decreases. */
  readonly term: number
  /** The numeric id of the node that got this node's vote in `term`; 0 for none. */
  readonly vote: number
  /** Entries up to this index cannot be replaced. It never decreases. */
  readonly commitIndex: number
}

/** A write without entries. */
export type LogChange =
  | { readonly kind: 'hard-state'; readonly hardState: LogHardState }
  | { readonly kind: 'truncate-suffix'; readonly nextIndex: number }
  | { readonly kind: 'reset'; readonly nextIndex: number }

interface TermRun {
  readonly firstIndex: number
  readonly term: number
}

/** The term of all entries of a program that names none. */
const firstTerm = 1

/** The end, the terms and the hard state of a log after a sequence of writes. */
export class LogState {
  #nextIndex: number
  #hardState: LogHardState
  /** In ascending order. */
  #runs: TermRun[] = []

  constructor(nextIndex: number, hardState: LogHardState) {
    this.#nextIndex = nextIndex
    this.#hardState = hardState
  }

  static recovered({ entries, hardState }: NativeRecovery): LogState {
    const state = new LogState(entries.firstIndex, hardState)
    for (const { count, term } of toEntryRange(entries).runs) state.append(count, term)
    return state
  }

  get nextIndex(): number {
    return this.#nextIndex
  }

  get hardState(): LogHardState {
    return this.#hardState
  }

  /** The lowest term that the next entry may have. */
  get lastTerm(): number {
    return Math.max(firstTerm, this.termAt(this.#nextIndex - 1))
  }

  /** The term of an entry below `nextIndex`; 0 if it is unknown. */
  termAt(index: number): number {
    return this.#runs.findLast(({ firstIndex }) => firstIndex <= index)?.term ?? 0
  }

  append(count: number, term: number): void {
    if (this.#runs.at(-1)?.term !== term) this.#runs.push({ firstIndex: this.#nextIndex, term })
    this.#nextIndex += count
  }

  apply(change: LogChange): void {
    switch (change.kind) {
      case 'hard-state':
        this.#hardState = change.hardState
        return
      case 'truncate-suffix':
        this.#runs = this.#runs.filter(({ firstIndex }) => firstIndex < change.nextIndex)
        this.#nextIndex = change.nextIndex
        return
      case 'reset':
        this.#runs = []
        this.#nextIndex = change.nextIndex
        return
      default:
        assertNever(change)
    }
  }

  copy(): LogState {
    const copy = new LogState(this.#nextIndex, this.#hardState)
    copy.#runs = [...this.#runs]
    return copy
  }
}
