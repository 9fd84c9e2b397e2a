/** The entries of a log that carries pages: docs/reference/machine-format.md, "Pages". Numbers are little-endian.
 *
 *  A call:  0 format u8 | 1 time u48 | 7 byte count of the reply u32 | 11 the reply, and then the note (note.ts)
 *  A part:  0 format u8 | 1 time u48 | 7 id u48 | 13 base u48 | 19 call count u32 | 23 kind u8 | 24 `changeFlags` u8 |
 *           25 log2 of the page size u8 | 26 a piece of the changes (native/pages/page_log.h) */
import { readUint32, writeUint32 } from '../../base/integers.js'
import { packTokens } from '../../machine/codec/tokens.js'
import type { Token } from '../../machine/codec/tokens.js'
import { callFormat, partFormat } from '../../machine/entries/entries.js'
import type { Write } from '../../sqlite/page-log/page-log.js'

export const callHeadBytes = 11
export const partHeadBytes = 26

/** What every part of a group says about it. */
export interface GroupHead extends Write {
  readonly nowMs: number
  /** The index of the last entry that had taken effect when its calls ran. */
  readonly base: number
  readonly callCount: number
  /** Set if the log carries another kind of entries after it. A switch to pages holds the whole database. */
  readonly switchesTo?: 'pages' | 'statements' | undefined
  /** Only for a switch to pages. */
  readonly pageBytes?: number | undefined
}

export interface Part extends GroupHead {
  readonly isFirst: boolean
  readonly isLast: boolean
  readonly piece: Uint8Array
}

const kinds = { first: 1, last: 2, hasPages: 4, toPages: 8, toStatements: 16 }

export function encodeCall(nowMs: number, reply: Uint8Array, note: readonly Token[]): Buffer {
  const payload = packTokens(note, callHeadBytes + reply.length)
  payload[0] = callFormat
  payload.writeUIntLE(nowMs, 1, 6)
  writeUint32(payload, 7, reply.length)
  payload.set(reply, callHeadBytes)
  return payload
}

/** @returns where the reply of the call at `start` ends, and its note begins. */
export const replyEndOf = (bytes: Uint8Array, start: number): number =>
  start + callHeadBytes + readUint32(bytes, start + 7)

/** Writes the first `partHeadBytes` of a payload. */
export function writePartHead(
  payload: Buffer,
  part: GroupHead,
  { isFirst, isLast }: Pick<Part, 'isFirst' | 'isLast'>,
): void {
  payload[0] = partFormat
  payload.writeUIntLE(part.nowMs, 1, 6)
  payload.writeUIntLE(part.id, 7, 6)
  payload.writeUIntLE(part.base, 13, 6)
  writeUint32(payload, 19, part.callCount)
  payload[23] =
    (isFirst ? kinds.first : 0) |
    (isLast ? kinds.last : 0) |
    (part.hasPages ? kinds.hasPages : 0) |
    (part.switchesTo === 'pages' ? kinds.toPages : 0) |
    (part.switchesTo === 'statements' ? kinds.toStatements : 0)
  payload[24] = part.flags
  payload[25] = Math.log2(part.pageBytes ?? 1)
}

/** Null for any other payload. */
export function decodePart(bytes: Uint8Array): Part | null {
  if (bytes[0] !== partFormat || bytes.length < partHeadBytes) return null
  const payload = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  const has = (kind: number): boolean => (payload.readUInt8(23) & kind) !== 0
  return {
    nowMs: payload.readUIntLE(1, 6),
    id: payload.readUIntLE(7, 6),
    base: payload.readUIntLE(13, 6),
    callCount: readUint32(payload, 19),
    isFirst: has(kinds.first),
    isLast: has(kinds.last),
    hasPages: has(kinds.hasPages),
    switchesTo: has(kinds.toPages) ? 'pages' : has(kinds.toStatements) ? 'statements' : undefined,
    flags: payload.readUInt8(24),
    pageBytes: 2 ** payload.readUInt8(25),
    piece: payload.subarray(partHeadBytes),
  }
}
