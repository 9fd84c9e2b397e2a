import type { WireEntry } from '../engine/entries.js'
import type { Version } from '../engine/installed.js'
import type { Omitted } from '../engine/rereading.js'
import type { CeptraErrorCode } from '../errors.js'
import type { ComparisonResult } from '../explain/comparison.js'
import type { Explanation, Question } from '../explain/evidence.js'
import type { Queries } from './queries.js'

/** What the engine's thread is asked. */
export interface Calls {
  /** Applies committed entries; one answer for each. */
  apply(entries: readonly WireEntry[]): unknown[]
  /** Lets a staged bundle read entries that were applied before, if `from` is where it stands: it may have been defined
   *  again meanwhile. @returns whether it needs those that follow. */
  replay(argument: {
    readonly bundle: string
    readonly from: number
    readonly entries: readonly WireEntry[]
  }): boolean
  query(argument: { readonly what: keyof Queries; readonly argument: unknown }): unknown
  save(argument: null): Uint8Array<ArrayBuffer>[]
  /** A snapshot comes chunk by chunk, so that the sender's thread never copies much at a time. */
  beginRestore(argument: null): null
  restore(chunk: Uint8Array): null
  endRestore(argument: null): null
  /** Begins to explain; `explain` reads on until it is done. */
  ask(question: Question): null
  /** Begins to compare two versions; `compareWith` reads on, `comparison` says what came out. */
  compare(versions: {
    readonly partition: string
    readonly before: Version | null
    readonly limitBytes: number
    readonly after: string
    readonly omitted: Omitted
  }): null
  compareWith(entries: readonly WireEntry[]): null
  comparison(argument: null): ComparisonResult | null
  explain(entries: readonly WireEntry[]): Explanation | null
}

/** An entry that the state refused: the answer of whoever proposed it. */
export interface Refused {
  readonly refused: CeptraErrorCode
  readonly message: string
}

export interface Request {
  readonly id: number
  readonly call: keyof Calls
  readonly argument: unknown
}

export interface Reply {
  readonly id: number
  readonly result?: unknown
  /** The engine's state is unknown from here on. */
  readonly fault?: string
}
