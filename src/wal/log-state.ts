import type { NativeMetadata, NativeRecovery } from '../native/addon.js'
import { toEntryRange } from './recovered.js'
import type { UnframedEntry } from './write-size.js'

/** What a replication node must remember besides its entries. All fields are 0 in a new log. */
export interface LogHardState {
  /** The newest term, or epoch, that the node has seen. It never decreases. */
  readonly term: number
  /** The numeric id of the node that got this node's vote in `term`; 0 for none. */
  readonly vote: number
  /** Entries up to this index cannot be replaced. It never decreases. */
  readonly commitIndex: number
}

/** Where a log begins exactly, and its values (docs/reference/wal-format.md, "Metadata"). */
export type LogMetadata = NativeMetadata

/** An atomic write of any of these parts, which take effect in this order. */
export interface WriteChange {
  readonly kind: 'write'
  readonly truncateFrom?: number | undefined
  readonly entries?: readonly UnframedEntry[] | undefined
  readonly hardState?: LogHardState | undefined
  readonly metadata?: LogMetadata | undefined
}

interface ResetChange {
  readonly kind: 'reset'
  readonly nextIndex: number
  readonly metadata: LogMetadata | undefined
}

/** A write that is not joined with others before it is submitted. */
export type LogChange = WriteChange | ResetChange

/** What a change does to the state: it needs no payloads, which are the caller's again. */
export type ChangeEffect =
  | ResetChange
  | (Omit<WriteChange, 'entries'> & {
      readonly runs: readonly { readonly term: number; readonly count: number }[]
    })

interface TermRun {
  readonly firstIndex: number
  readonly term: number
}

/** The term of all entries of a program that names none. */
const firstTerm = 1

/** The end, the terms, the hard state and the metadata of a log after a sequence of writes. */
export class LogState {
  #nextIndex: number
  #hardState: LogHardState
  #metadata: LogMetadata | null = null
  /** In ascending order. */
  #runs: TermRun[] = []

  constructor(nextIndex: number, hardState: LogHardState) {
    this.#nextIndex = nextIndex
    this.#hardState = hardState
  }

  static recovered({ entries, hardState, metadata }: NativeRecovery): LogState {
    const state = new LogState(entries.firstIndex, hardState)
    state.#metadata = metadata
    state.#restartAt(entries.firstIndex)
    for (const { count, term } of toEntryRange(entries).runs) state.append(count, term)
    return state
  }

  get nextIndex(): number {
    return this.#nextIndex
  }

  get hardState(): LogHardState {
    return this.#hardState
  }

  /** Null while the log has never stored any. */
  get metadata(): LogMetadata | null {
    return this.#metadata
  }

  /** The lowest term that the next entry may have. */
  get lastTerm(): number {
    return this.lowestTermAt(this.#nextIndex)
  }

  lowestTermAt(index: number): number {
    return Math.max(firstTerm, this.termAt(index - 1))
  }

  /** The metadata of this log if it begins at an index. */
  metadataFrom(firstIndex: number): LogMetadata {
    const values = this.#metadata?.values ?? new Uint8Array()
    return { firstIndex, previousTerm: this.termAt(firstIndex - 1), values }
  }

  /** The term of an entry below `nextIndex`; 0 if it is unknown. */
  termAt(index: number): number {
    return this.#runs.findLast(({ firstIndex }) => firstIndex <= index)?.term ?? 0
  }

  append(count: number, term: number): void {
    if (this.#runs.at(-1)?.term !== term) this.#runs.push({ firstIndex: this.#nextIndex, term })
    this.#nextIndex += count
  }

  apply(effect: ChangeEffect): void {
    this.#metadata = effect.metadata ?? this.#metadata
    if (effect.kind === 'reset') {
      this.#restartAt(effect.nextIndex)
      return
    }
    const { truncateFrom, runs, hardState = this.#hardState } = effect
    if (truncateFrom !== undefined) {
      this.#runs = this.#runs.filter(({ firstIndex }) => firstIndex < truncateFrom)
      this.#nextIndex = truncateFrom
    }
    for (const { count, term } of runs) this.append(count, term)
    this.#hardState = hardState
  }

  copy(): LogState {
    const copy = new LogState(this.#nextIndex, this.#hardState)
    copy.#metadata = this.#metadata
    copy.#runs = [...this.#runs]
    return copy
  }

  #restartAt(nextIndex: number): void {
    const term = this.#metadata?.firstIndex === nextIndex ? this.#metadata.previousTerm : 0
    this.#runs = term === 0 ? [] : [{ firstIndex: nextIndex - 1, term }]
    this.#nextIndex = nextIndex
  }
}
