/** Entries that take effect together, or not at all.
 *
 *  A group is some proposals, followed by one or more parts with what they have changed. All but its last entry have `continuedFlag`.
 *  A leader appends nothing in between, except that the core may end a joint configuration. Raft may still commit only a prefix, which
 *  an entry of a later term then follows.
 *
 *  So the proposals are held back until the last part, and are refused if it never comes: until then no session has seen them. The
 *  parts may be larger than memory, so the machine gets each at once, and must keep it from having any effect. */
import { asIndex } from '../base/ids.js'
import type { LogIndex, Term } from '../base/ids.js'
import { drop, hold, lendJoined } from '../os/lent-bytes.js'
import { entryKinds } from '../raft/entry-range.js'
import type { EntryKind } from '../raft/entry-range.js'
import { framePrefixBytes } from '../wal/frames.js'
import { continuedFlag, flagsOffset, partFlag } from './command.js'
import type { EntryBatch } from './entry-walker.js'

/** An entry whose frame is `bytes[offset, offset + frameBytes)`. */
export interface PlacedEntry {
  readonly index: LogIndex
  readonly term: Term
  readonly kind: EntryKind
  readonly offset: number
  readonly frameBytes: number
  /** Set for a proposal whose group was never completed. */
  readonly isAbandoned?: true
}

/** Entries in the order in which they are applied. */
export interface ArrangedBatch {
  readonly bytes: Uint8Array
  readonly entries: readonly PlacedEntry[]
}

const nothingHeld: ArrangedBatch = { bytes: new Uint8Array(0), entries: [] }

export class GroupBuffer {
  #open: { readonly firstIndex: LogIndex; readonly term: Term } | null = null
  #held = nothingHeld

  /** The first entry of the group whose end has not been seen; null without one. */
  get openIndex(): LogIndex | null {
    return this.#open?.firstIndex ?? null
  }

  clear(): void {
    this.#open = null
    this.#keep(nothingHeld)
  }

  /** @returns null if the batch can be applied as it is. */
  arrange(batch: EntryBatch): ArrangedBatch | null {
    if (this.#open === null && hasWholeGroups(batch)) return null
    const start = this.#held.bytes.length
    const bytes = start === 0 ? batch.bytes : lendJoined([this.#held.bytes, batch.bytes])
    const entries: PlacedEntry[] = []
    const waiting = [...this.#held.entries]
    for (const entry of placedEntries(batch, start)) {
      const flags = entry.kind === entryKinds.normal ? flagsAt(bytes, entry.offset) : 0
      const isSameTerm = entry.term === this.#open?.term
      if (isSameTerm && entry.kind === entryKinds.membership) {
        entries.push(entry)
        continue
      }
      if (!isSameTerm || (flags & (continuedFlag | partFlag)) === 0) {
        for (const each of waiting.splice(0)) entries.push({ ...each, isAbandoned: true })
        this.#open = null
      }
      if ((flags & continuedFlag) === 0) {
        for (const each of waiting.splice(0)) entries.push(each)
        entries.push(entry)
        this.#open = null
      } else {
        this.#open ??= { firstIndex: entry.index, term: entry.term }
        const list = (flags & partFlag) === 0 ? waiting : entries
        list.push(entry)
      }
    }
    this.#keep(waiting.length === 0 ? nothingHeld : copyOf(bytes, waiting))
    return { bytes, entries }
  }

  #keep(held: ArrangedBatch): void {
    hold(held.bytes)
    drop(this.#held.bytes)
    this.#held = held
  }
}

/** The place of an entry in a group. `other` is any entry that stands by itself. */
export interface GroupEntry {
  readonly index: number
  readonly term: Term
  readonly role: 'call' | 'part' | 'last-part' | 'membership' | 'other'
}

export function groupEntriesOf(batch: EntryBatch): GroupEntry[] {
  return Array.from(placedEntries(batch, 0), ({ index, term, kind, offset }): GroupEntry => {
    if (kind === entryKinds.membership) return { index, term, role: 'membership' }
    const flags = kind === entryKinds.normal ? flagsAt(batch.bytes, offset) : 0
    const isContinued = (flags & continuedFlag) !== 0
    if ((flags & partFlag) !== 0) return { index, term, role: isContinued ? 'part' : 'last-part' }
    return { index, term, role: isContinued ? 'call' : 'other' }
  })
}

const flagsAt = (bytes: Uint8Array, offset: number): number =>
  bytes[offset + framePrefixBytes + flagsOffset] ?? 0

/** A group that is cut off ends a run of proposals. */
function hasWholeGroups({ range, bytes }: EntryBatch): boolean {
  let [position, offset] = [0, 0]
  for (const { kind, count } of range.runs) {
    for (const last = position + count - 1; position < last;)
      offset += range.byteLengths[position++] ?? 0
    if (kind === entryKinds.normal && (flagsAt(bytes, offset) & continuedFlag) !== 0) return false
    offset += range.byteLengths[position++] ?? 0
  }
  return true
}

function* placedEntries({ range }: EntryBatch, start: number): Generator<PlacedEntry, void> {
  let [position, offset] = [0, start]
  for (const { term, kind, count } of range.runs) {
    for (const end = position + count; position < end; position++) {
      const frameBytes = range.byteLengths[position] ?? 0
      yield { index: asIndex(range.firstIndex + position), term, kind, offset, frameBytes }
      offset += frameBytes
    }
  }
}

function copyOf(bytes: Uint8Array, entries: readonly PlacedEntry[]): ArrangedBatch {
  const frames = entries.map(({ offset, frameBytes }) =>
    bytes.subarray(offset, offset + frameBytes),
  )
  let end = 0
  return {
    bytes: lendJoined(frames),
    entries: entries.map((entry) => ({
      ...entry,
      offset: (end += entry.frameBytes) - entry.frameBytes,
    })),
  }
}
