/** What a replica knows besides its log and its state machine, and what only a replay from the first entry could restore: the first chunks
 *  of every snapshot. Little-endian:
 *
 *  version u8 = 1; 2 of a partition that was frozen once
 *  configuration: u32 bytes, then as in docs/reference/entry-format.md
 *  former replicas, skipped indexes: u32 count, then u64 each
 *  with version 2 the fence: epoch u64, u8 1 while it is frozen
 *  sessions: as in src/apply/session-codec.ts, to the end
 */
import { noFence } from '../../apply/fence.js'
import type { Fence } from '../../apply/fence.js'
import { decodeSessions, encodeSessions } from '../../apply/session-codec.js'
import type { SessionRecord } from '../../apply/sessions.js'
import { ClustorError } from '../../base/errors.js'
import type { LogIndex, ReplicaId } from '../../base/ids.js'
import { asIndex, asReplica } from '../../base/ids.js'
import { readUint64, writeUint64 } from '../../base/integers.js'
import { decodeConfiguration, encodeConfiguration } from '../../raft/membership-codec.js'
import type { MembershipConfiguration } from '../../raft/membership.js'

export interface ReplicaState {
  /** In force after the last entry that the snapshot covers. */
  readonly configuration: MembershipConfiguration
  /** Replicas that have left it, and not voted since. */
  readonly former: readonly ReplicaId[]
  /** Entries of the log that were not given to the state machine. */
  readonly skipped: readonly LogIndex[]
  /** Whether the partition was frozen at the snapshot's index, and its fence epoch. */
  readonly fence: Fence
  /** The open exactly-once sessions with their stored answers, ordered by id. */
  readonly sessions: readonly SessionRecord[]
}

const version = 1
const fenceVersion = 2
const fenceBytes = 9

export function encodeReplicaState(state: ReplicaState): readonly Uint8Array[] {
  const configuration = encodeConfiguration(state.configuration)
  const head = Buffer.alloc(5)
  const wasFrozen = state.fence.epoch > 0
  head.writeUInt8(wasFrozen ? fenceVersion : version, 0)
  head.writeUInt32LE(configuration.length, 1)
  const lists = [encodeNumbers(state.former), encodeNumbers(state.skipped)]
  const fence = wasFrozen ? [encodeFence(state.fence)] : []
  return [head, configuration, ...lists, ...fence, encodeSessions(state.sessions)]
}

/** @throws ERR_FORMAT_NEWER; ERR_PROTOCOL or ERR_SNAPSHOT_CORRUPT for what encodeReplicaState does not write. */
export function decodeReplicaState(bytes: Buffer): ReplicaState {
  if (bytes[0] !== version && bytes[0] !== fenceVersion) {
    const message = `the replica's part of the snapshot has version ${bytes[0] ?? 0}; update clustor`
    throw new ClustorError('ERR_FORMAT_NEWER', message)
  }
  try {
    const configurationEnd = 5 + bytes.readUInt32LE(1)
    const former = readNumbers(bytes, configurationEnd)
    const skipped = readNumbers(bytes, former.end)
    const hasFence = bytes[0] === fenceVersion
    return {
      configuration: decodeConfiguration(bytes.subarray(5, configurationEnd)),
      former: former.numbers.map(asReplica),
      skipped: skipped.numbers.map(asIndex),
      fence: hasFence ? readFence(bytes, skipped.end) : noFence,
      sessions: decodeSessions(bytes.subarray(skipped.end + (hasFence ? fenceBytes : 0))),
    }
  } catch (cause) {
    if (!(cause instanceof RangeError)) throw cause
    const message = "the replica's part of the snapshot ends early"
    throw new ClustorError('ERR_SNAPSHOT_CORRUPT', message, { cause })
  }
}

function encodeFence({ epoch, isFrozen }: Fence): Buffer {
  const bytes = Buffer.alloc(fenceBytes)
  writeUint64(bytes, 0, epoch)
  bytes[8] = isFrozen ? 1 : 0
  return bytes
}

const readFence = (bytes: Buffer, offset: number): Fence => ({
  epoch: readUint64(bytes, offset),
  isFrozen: bytes.readUInt8(offset + 8) === 1,
})

function encodeNumbers(numbers: readonly number[]): Buffer {
  const bytes = Buffer.alloc(4 + 8 * numbers.length)
  bytes.writeUInt32LE(numbers.length, 0)
  for (const [at, number] of numbers.entries()) writeUint64(bytes, 4 + 8 * at, number)
  return bytes
}

function readNumbers(bytes: Buffer, offset: number): { numbers: number[]; end: number } {
  const count = bytes.readUInt32LE(offset)
  const end = offset + 4 + 8 * count
  if (end > bytes.length) throw new RangeError('a list is longer than the bytes')
  const numbers = Array.from({ length: count }, (_, at) => readUint64(bytes, offset + 4 + 8 * at))
  return { numbers, end }
}
