import { viewOf, wordsOf } from '../base/bytes.js'
import { asIndex } from '../base/ids.js'
import type { LogIndex, Term } from '../base/ids.js'
import type { EntryRange } from '../raft/entry-range.js'
import { framePrefixBytes, frameTrailerBytes } from '../wal/frames.js'
import { continuesProposal } from './command.js'
import type { PackedEntries } from './packed-batch.js'

/** Committed entries with consecutive indexes, as frames of the log. */
export interface EntryBatch {
  readonly range: EntryRange
  readonly bytes: Uint8Array
}

interface WalkedBatch {
  readonly range: { readonly firstIndex: LogIndex; readonly byteLengths: ArrayLike<number> }
  readonly bytes: Uint8Array
}

/** Walks through the entries of a batch, in place. */
export class EntryWalker {
  readonly #batch: WalkedBatch
  #position = 0
  #offset: number
  #words: DataView | null = null

  /** @param offset of the first entry in the bytes. */
  constructor(batch: WalkedBatch, offset = 0) {
    this.#batch = batch
    this.#offset = offset
  }

  get index(): LogIndex {
    return asIndex(this.#batch.range.firstIndex + this.#position)
  }

  /** A view of the current entry's payload. */
  payload(): Buffer {
    const end = this.#offset + this.#frameBytes(this.#position) - frameTrailerBytes
    return viewOf(this.#batch.bytes, this.#offset + framePrefixBytes, end)
  }

  next(): void {
    this.#offset += this.#frameBytes(this.#position++)
  }

  /** How many of the proposals after the current one continue it, up to `countMax`. */
  countFollowing(countMax: number): number {
    if (countMax === 0) return 0
    const words = (this.#words ??= wordsOf(this.#batch.bytes))
    const first = this.#offset + framePrefixBytes
    let offset = this.#offset + this.#frameBytes(this.#position)
    for (let count = 0; count < countMax; count++) {
      const start = offset + framePrefixBytes
      offset += this.#frameBytes(this.#position + count + 1)
      if (!continuesProposal(words, first, start, offset - frameTrailerBytes, count + 1)) {
        return count
      }
    }
    return countMax
  }

  /** Passes `count` proposals on without their envelopes, and moves past them. */
  take(count: number, envelopeBytes: number, term: Term, entries: PackedEntries): void {
    for (let left = count; left > 0; left--) {
      const { index } = this
      const start = this.#offset + framePrefixBytes + envelopeBytes
      this.next()
      entries.add(index, term, start, this.#offset - frameTrailerBytes)
    }
  }

  #frameBytes(position: number): number {
    return this.#batch.range.byteLengths[position] ?? 0
  }
}
