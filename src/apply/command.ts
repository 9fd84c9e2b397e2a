/** The payload of the entries that clients cause, little-endian. docs/reference/entry-format.md.
 *
 *  Entry kind `normal`, a proposal:
 *    0  version u8 = 1
 *    1  flags u8         bit 0: a session follows; bit 1: the leader refused the proposal; bits 2 and 3: see groups.ts; other bits are 0
 *    2  session u64      \
 *    10 sequence u64      } only with bit 0
 *    18 acknowledged u64 /
 *    2 or 26  the user's payload, to the end; of a refused one why: JSON with code, message and fields
 *
 *  Entry kind `session`:
 *    0  version u8 = 1
 *    1  operation u8     1 open, 2 close, 3 freeze the partition, 4 thaw it, 5 open with an id
 *    open:   2 sessionsMax u32, 6 answersMax u32: the limits that the replicas apply;
 *            10 whom it belongs to, 16 bytes, or the end: nobody. Versions that know no owners ignore them
 *    open with an id: as open, with the session's id as u64 at 10 and the owner at 18
 *    close:  2 session u64
 *    a comparison mark closes session 0, which never exists, and has 16 random bytes at 10
 *    freeze, thaw: 2 fence epoch u64, see fence.ts
 */
import { viewOf } from '../base/bytes.js'
import { ClustorError } from '../base/errors.js'
import type { PartitionHistory } from '../base/history.js'
import type { LogIndex } from '../base/ids.js'
import { asIndex } from '../base/ids.js'
import { continuesStamp, readUint32, readUint64, writeUint64 } from '../base/integers.js'
import type { FenceChange } from './fence.js'
import { decodeRefusal } from './refusal.js'
import type { Refused } from './refusal.js'

/** Where a proposal stands in its session. */
export interface SessionStamp {
  /** The id of the session. */
  readonly session: LogIndex
  /** 1 for the session's first proposal, then one more each. */
  readonly sequence: number
  /** Every answer up to this sequence has reached the client and may be forgotten. */
  readonly acknowledgedSequence: number
  /** The history in which the session was opened. The replica checks it; it is not written to the log. */
  readonly history?: PartitionHistory
}

export interface Command {
  readonly stamp: SessionStamp | null
  /** Why the leader did not let it through: it takes its number in the session, and no machine sees it. */
  readonly refusal: Refused | null
  /** A view into the entry's bytes. */
  readonly payload: Uint8Array
}

/** Limits that travel in the entry, so that replicas with different configuration decide alike. */
export interface SessionLimits {
  /** Sessions of the partition; the least recently used one makes room. */
  readonly sessionsMax: number
  /** Answers kept for the session until its client acknowledges them. */
  readonly answersMax: number
}

/** Whom a session belongs to: the first 16 bytes of the SHA-256 of a name, in hex. Null: any caller that may propose may use it. */
export type SessionOwner = string | null

export type SessionCommand =
  | {
      readonly kind: 'open-session'
      readonly limits: SessionLimits
      readonly owner: SessionOwner
      /** Absent: the index of the entry. */
      readonly id?: LogIndex | undefined
    }
  | { readonly kind: 'close-session'; readonly session: LogIndex }
  | FenceChange

const version = 1
const sessionFlag = 1
const refusedFlag = 2
/** A later entry ends this one's group. */
export const continuedFlag = 4
/** It is a part of its group's changes, and no proposal of a caller. */
export const partFlag = 8
export const flagsOffset = 1
const plainHeaderBytes = 2
const sessionHeaderBytes = 26
const operations = { open: 1, close: 2, freeze: 3, thaw: 4, openWithId: 5 } as const

const sessionCommandBytes = 10
const sessionIdBytes = 8
/** Of a session's owner, here and in snapshots. */
export const ownerBytes = 16

/** Bytes that the envelope adds at most to a user's payload. */
export const envelopeBytesMax = sessionHeaderBytes

/** Bytes that the envelope adds to a user's payload. */
export const envelopeBytesOf = (stamp: SessionStamp | null): number =>
  stamp === null ? plainHeaderBytes : sessionHeaderBytes

/** Writes what precedes the payload of a proposal.
 *  @param isRefused the payload is the leader's refusal, in the place of the one that was sent: so its number is used up on every
 *  replica alike, and what follows it in the session goes on. */
export function writeEnvelope(
  bytes: Uint8Array,
  offset: number,
  stamp: SessionStamp | null,
  isRefused: boolean,
): void {
  bytes[offset] = version
  bytes[offset + 1] = (isRefused ? refusedFlag : 0) | (stamp === null ? 0 : sessionFlag)
  if (stamp === null) return
  writeUint64(bytes, offset + 2, stamp.session)
  writeUint64(bytes, offset + 10, stamp.sequence)
  writeUint64(bytes, offset + 18, stamp.acknowledgedSequence)
}

/** Whether the proposal at `words[start, end)` has the envelope of the one at `first`, but for a sequence number that is higher by
 *  `distance`. The one at `first` must be valid. */
export function continuesProposal(
  words: DataView,
  first: number,
  start: number,
  end: number,
  distance: number,
): boolean {
  if (end - start < plainHeaderBytes) return false
  if (words.getUint16(start) !== words.getUint16(first)) return false
  if ((words.getUint8(first + flagsOffset) & sessionFlag) === 0) return true
  return end - start >= sessionHeaderBytes && continuesStamp(words, first + 2, start + 2, distance)
}

/** @throws ERR_FORMAT_NEWER for another version or unknown flags; ERR_LOG_CORRUPT for bytes that end too early. */
export function decodeProposal(bytes: Uint8Array): Command {
  assertVersion(bytes)
  const flags = (bytes[flagsOffset] ?? 0) & ~(continuedFlag | partFlag)
  if (flags === 0)
    return { stamp: null, refusal: null, payload: viewOf(bytes, plainHeaderBytes, bytes.length) }
  if ((flags & ~refusedFlag) !== sessionFlag) throw newer('flags', flags)
  if (bytes.length < sessionHeaderBytes) throw tooShort(bytes.length)
  const stamp = {
    session: asIndex(readUint64(bytes, 2)),
    sequence: readUint64(bytes, 10),
    acknowledgedSequence: readUint64(bytes, 18),
  }
  const payload = viewOf(bytes, sessionHeaderBytes, bytes.length)
  return { stamp, refusal: flags === sessionFlag ? null : decodeRefusal(payload), payload }
}

/** Whether a proposal's entry is a part of a group, which no subscriber sees. */
export const isPart = (bytes: Uint8Array): boolean => ((bytes[flagsOffset] ?? 0) & partFlag) !== 0

export const isLastPart = (bytes: Uint8Array): boolean =>
  ((bytes[flagsOffset] ?? 0) & (partFlag | continuedFlag)) === partFlag

export function encodeSessionCommand(command: SessionCommand): Uint8Array {
  const owner = command.kind === 'open-session' ? (command.owner ?? '') : ''
  const id = command.kind === 'open-session' ? command.id : undefined
  const ownerOffset = sessionCommandBytes + (id === undefined ? 0 : sessionIdBytes)
  const bytes = Buffer.alloc(ownerOffset + owner.length / 2)
  bytes[0] = version
  if (command.kind === 'open-session') {
    bytes[1] = id === undefined ? operations.open : operations.openWithId
    if (id !== undefined) writeUint64(bytes, sessionCommandBytes, id)
    bytes.write(owner, ownerOffset, 'hex')
    bytes.writeUInt32LE(command.limits.sessionsMax, 2)
    bytes.writeUInt32LE(command.limits.answersMax, 6)
  } else if (command.kind === 'close-session') {
    bytes[1] = operations.close
    writeUint64(bytes, 2, command.session)
  } else {
    bytes[1] = operations[command.kind]
    writeUint64(bytes, 2, command.epoch)
  }
  return bytes
}

/** The entry after which replicas compare their state. It changes nothing, also in versions that do not know it. */
export const encodeComparisonMark = (id: Uint8Array): Uint8Array =>
  Buffer.concat([encodeSessionCommand({ kind: 'close-session', session: asIndex(0) }), id])

/** @throws ERR_FORMAT_NEWER for another version or operation; ERR_LOG_CORRUPT for bytes that end too early. */
export function decodeSessionCommand(bytes: Uint8Array): SessionCommand {
  assertVersion(bytes)
  const operation = bytes[1] ?? 0
  if (!Object.values<number>(operations).includes(operation)) throw newer('operation', operation)
  if (bytes.length < sessionCommandBytes) throw tooShort(bytes.length)
  if (operation === operations.close) {
    return { kind: 'close-session', session: asIndex(readUint64(bytes, 2)) }
  }
  if (operation === operations.freeze) return { kind: 'freeze', epoch: readUint64(bytes, 2) }
  if (operation === operations.thaw) return { kind: 'thaw', epoch: readUint64(bytes, 2) }
  const limits = { sessionsMax: readUint32(bytes, 2), answersMax: readUint32(bytes, 6) }
  if (operation === operations.open) {
    return { kind: 'open-session', limits, owner: readOwner(bytes, sessionCommandBytes) }
  }
  const ownerOffset = sessionCommandBytes + sessionIdBytes
  if (bytes.length < ownerOffset) throw tooShort(bytes.length)
  const id = asIndex(readUint64(bytes, sessionCommandBytes))
  return { kind: 'open-session', limits, owner: readOwner(bytes, ownerOffset), id }
}

function readOwner(bytes: Uint8Array, offset: number): SessionOwner {
  const owner = bytes.subarray(offset, offset + ownerBytes)
  return owner.length === ownerBytes ? Buffer.from(owner).toString('hex') : null
}

function assertVersion(bytes: Uint8Array): void {
  if (bytes.length < plainHeaderBytes) throw tooShort(bytes.length)
  if (bytes[0] !== version) throw newer('version', bytes[0] ?? 0)
}

// A new leader may run newer code: an entry that this code cannot read stops the replica, skipping it would diverge.
const newer = (what: string, value: number) =>
  new ClustorError('ERR_FORMAT_NEWER', `a committed command has ${what} ${value}, unknown here`)

const tooShort = (byteCount: number) =>
  new ClustorError('ERR_LOG_CORRUPT', `a committed command has only ${byteCount} bytes`)
