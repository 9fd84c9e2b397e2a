/** Entries of a log as tests write them down. */
import { envelopeBytesOf, writeEnvelope } from '../../src/apply/command.js'
import type { SessionStamp } from '../../src/apply/command.js'
import type { EntryBatch } from '../../src/apply/entry-walker.js'
import { encodeRefusal } from '../../src/apply/refusal.js'
import type { Refusal } from '../../src/apply/refusal.js'
import { asIndex, asTerm } from '../../src/base/ids.js'
import type { EntryKind } from '../../src/raft/entry-range.js'
import { blankFrames, joinRuns } from '../../src/wal/frames.js'

export interface Entry {
  readonly kind: EntryKind
  readonly bytes: Uint8Array
}

export function encodeProposal(
  payload: Uint8Array,
  stamp: SessionStamp | null,
  isRefused = false,
): Uint8Array {
  const bytes = Buffer.concat([Buffer.alloc(envelopeBytesOf(stamp)), payload])
  writeEnvelope(bytes, 0, stamp, isRefused)
  return bytes
}

export const encodeRefused = (refusal: Refusal, stamp: SessionStamp): Uint8Array =>
  encodeProposal(encodeRefusal(refusal), stamp, true)

/** Entries of term 7 from an index on. */
export function batchOf(firstIndex: number, ...entries: readonly Entry[]): EntryBatch {
  const { bytes, byteLengths } = blankFrames(entries.map((entry) => entry.bytes))
  const lastIndex = asIndex(firstIndex + entries.length - 1)
  const runs = joinRuns(entries.map(({ kind }) => ({ term: asTerm(7), kind, count: 1 })))
  return { bytes, range: { firstIndex: asIndex(firstIndex), lastIndex, runs, byteLengths } }
}
