/** What a node sends to the leader while it holds the write lock: docs/reference/client-protocol.md, "The write lock". */
import { invalidArgument, isBytes } from '../../base/values.js'
import { packTokens, unpackTokens } from '../../machine/codec/tokens.js'
import { callFormat } from '../../machine/entries/entries.js'
import type { Write } from '../../sqlite/page-log/page-log.js'
import { callHeadBytes, replyEndOf } from '../page-log/entries.js'

export interface SentChunk {
  /** Counts the chunks of a grant from 0. */
  readonly sequence: number
  readonly write: Write
  readonly isFirst: boolean
  readonly chunk: Uint8Array
  /** Those of the write's transactions come with its last chunk. */
  readonly entries: readonly Uint8Array[] | null
  readonly releasesLock: boolean
}

const marks = { hasPages: 1, first: 2, last: 4, releasesLock: 8 }

export function packChunk(sent: SentChunk): Uint8Array {
  const { sequence, write, chunk, entries } = sent
  const marked =
    (write.hasPages ? marks.hasPages : 0) |
    (sent.isFirst ? marks.first : 0) |
    (entries === null ? 0 : marks.last) |
    (sent.releasesLock ? marks.releasesLock : 0)
  return packTokens([sequence, write.id, write.flags, marked, chunk, ...(entries ?? [])])
}

/** @param bytesMax of an entry. @throws ERR_INVALID_ARGUMENT */
export function unpackChunk(data: unknown, bytesMax: number): SentChunk {
  const [sequence, id, flags, marked, chunk, ...entries] = isBytes(data) ? unpackTokens(data) : []
  const isEntry = (entry: unknown): entry is Uint8Array =>
    isBytes(entry) &&
    entry[0] === callFormat &&
    entry.length >= callHeadBytes &&
    entry.length <= bytesMax &&
    replyEndOf(entry, 0) <= entry.length
  const isValid = isBelow(sequence, 2 ** 32) && isBelow(id, 2 ** 48) && isBelow(flags, 2 ** 8)
  if (!isValid || !isBelow(marked, 2 ** 8) || !isBytes(chunk) || !entries.every(isEntry))
    throw invalidArgument(
      'data',
      data,
      'a well-formed chunk of page changes for the step send-pages',
    )
  const has = (mark: number): boolean => (marked & mark) !== 0
  return {
    sequence,
    write: { id, flags, hasPages: has(marks.hasPages) },
    isFirst: has(marks.first),
    chunk,
    // The request's memory may be used again before they are appended.
    entries: has(marks.last) ? entries.map((entry) => Buffer.from(entry)) : null,
    releasesLock: has(marks.releasesLock),
  }
}

const isBelow = (value: unknown, end: number): value is number =>
  Number.isInteger(value) && (value as number) >= 0 && (value as number) < end
