import { viewOf } from '../base/bytes.js'
import { readUint32, readUint64 } from '../base/integers.js'
import { invariant } from '../base/invariant.js'
import { asIndex, asTerm } from '../base/ids.js'
import type { LogIndex, Term } from '../base/ids.js'
import { isLent, lendJoined, partOf } from '../os/lent-bytes.js'
import type { EntryKind, EntryRange, EntryRun } from '../raft/entry-range.js'
import type { BlankFrames, FrameBatch } from './replica-log.js'

/** Frame header (12 bytes), then term u64, index u64, kind u8: what stands before a payload (docs/reference/wal-format.md). */
export const framePrefixBytes = 29
/** The CRC32C behind a payload. */
export const frameTrailerBytes = 4
/** What a frame adds to its payload. */
export const frameOverheadBytes = framePrefixBytes + frameTrailerBytes

/** Where the fields of a frame stand, and what a frame has besides its body. */
const fieldOffsets = { bodyBytes: 4, term: 12, index: 20, kind: 28 } as const
const aroundBodyBytes = 12 + frameTrailerBytes

/** Says what frames hold, from their headers. They must have been verified. */
export function rangeOfFrames(bytes: Uint8Array): EntryRange {
  const runs: { term: Term; kind: EntryKind; count: number }[] = []
  let count = 0
  for (let at = 0, run = runs[0]; at < bytes.length; at += frameBytesAt(bytes, at), count++) {
    const term = asTerm(readUint64(bytes, at + fieldOffsets.term))
    const kind = bytes[at + fieldOffsets.kind] as EntryKind
    if (run?.term === term && run.kind === kind) run.count += 1
    else runs.push((run = { term, kind, count: 1 }))
  }
  const byteLengths = new Uint32Array(count)
  for (let position = 0, at = 0; position < count; position++) {
    at += byteLengths[position] = frameBytesAt(bytes, at)
  }
  const firstIndex = asIndex(readUint64(bytes, fieldOffsets.index))
  return { firstIndex, lastIndex: asIndex(firstIndex + count - 1), runs, byteLengths }
}

const frameBytesAt = (bytes: Uint8Array, start: number): number =>
  readUint32(bytes, start + fieldOffsets.bodyBytes) + aroundBodyBytes

/** Copies payloads to where they stand in their frames. */
export function blankFrames(payloads: readonly Uint8Array[]): BlankFrames {
  const byteLengths = Uint32Array.from(payloads, ({ length }) => length + frameOverheadBytes)
  // Not from Node's shared pool: the bytes live on in the cache and would hold foreign ones.
  const bytes = Buffer.allocUnsafeSlow(sum(byteLengths))
  let offset = framePrefixBytes
  for (const payload of payloads) {
    bytes.set(payload, offset)
    offset += payload.length + frameOverheadBytes
  }
  return { bytes, byteLengths }
}

/** How many entries a range holds. */
export const entryCount = (range: EntryRange): number => range.byteLengths.length

/** Finds payloads in batches; remembers where it stopped, so that walking forwards is O(1) per entry. */
export class PayloadCursor {
  #batch: FrameBatch | null = null
  #position = 0
  #offset = 0

  /** A view of the payload of the position-th entry of a batch. */
  payload(batch: FrameBatch, position: number): Uint8Array {
    const { byteLengths } = batch.range
    invariant(position >= 0 && position < byteLengths.length, 'W1', { position })
    if (batch !== this.#batch || position < this.#position) {
      this.#batch = batch
      this.#position = 0
      this.#offset = 0
    }
    while (this.#position < position) this.#offset += byteLengths[this.#position++] ?? 0
    const end = this.#offset + (byteLengths[position] ?? 0) - frameTrailerBytes
    return viewOf(batch.bytes, this.#offset + framePrefixBytes, end)
  }
}

/** How many entries from `position` on fit into `bytesMax`, at most `countMax`, at least one. */
export function countWithin(
  byteLengths: Uint32Array,
  position: number,
  countMax: number,
  bytesMax: number,
): { readonly count: number; readonly bytes: number } {
  let count = 0
  let bytes = 0
  while (count < countMax) {
    const next = byteLengths[position + count]
    if (next === undefined || (count > 0 && bytes + next > bytesMax)) break
    bytes += next
    count += 1
  }
  return { count, bytes }
}

/** The part of a batch that starts at an index: `count` entries as views over the same bytes. */
export function sliceBatch(batch: FrameBatch, firstIndex: LogIndex, count: number): FrameBatch {
  const { range } = batch
  const position = firstIndex - range.firstIndex
  if (position === 0 && count === range.byteLengths.length) return batch
  invariant(position >= 0 && position + count <= range.byteLengths.length, 'W1', {
    firstIndex,
    count,
  })
  const byteLengths = range.byteLengths.subarray(position, position + count)
  const start = sum(range.byteLengths.subarray(0, position))
  const lastIndex = (firstIndex + count - 1) as LogIndex
  return {
    range: { firstIndex, lastIndex, runs: sliceRuns(range.runs, position, count), byteLengths },
    bytes: partOf(batch.bytes, start, start + sum(byteLengths)),
  }
}

/** Neighbouring batches as one; copies unless there is only one. The copy is lent if one of them is. */
export function joinBatches(batches: readonly FrameBatch[]): FrameBatch {
  const first = batches[0]
  const last = batches.at(-1)
  invariant(first !== undefined && last !== undefined, 'W1', { batches: batches.length })
  if (first === last) return first
  const byteLengths = new Uint32Array(last.range.lastIndex - first.range.firstIndex + 1)
  for (const { range } of batches) {
    byteLengths.set(range.byteLengths, range.firstIndex - first.range.firstIndex)
  }
  const parts = batches.map((batch) => batch.bytes)
  return {
    range: {
      firstIndex: first.range.firstIndex,
      lastIndex: last.range.lastIndex,
      runs: joinRuns(batches.flatMap((batch) => batch.range.runs)),
      byteLengths,
    },
    bytes: parts.some(isLent) ? lendJoined(parts) : Buffer.concat(parts),
  }
}

/** `count` entries of runs from a position on. */
export function sliceRuns(
  runs: readonly EntryRun[],
  position: number,
  count: number,
): readonly EntryRun[] {
  const sliced: EntryRun[] = []
  let start = 0
  for (const run of runs) {
    const from = Math.max(start, position)
    const to = Math.min(start + run.count, position + count)
    if (to > from) sliced.push({ term: run.term, kind: run.kind, count: to - from })
    start += run.count
  }
  return sliced
}

/** Runs one after the other, equal neighbours merged. */
export function joinRuns(runs: readonly EntryRun[]): readonly EntryRun[] {
  const joined: EntryRun[] = []
  for (const run of runs) {
    const last = joined.at(-1)
    if (last?.term === run.term && last.kind === run.kind) {
      joined[joined.length - 1] = { term: run.term, kind: run.kind, count: last.count + run.count }
    } else {
      joined.push(run)
    }
  }
  return joined
}

function sum(values: Uint32Array): number {
  let total = 0
  for (const value of values) total += value
  return total
}
