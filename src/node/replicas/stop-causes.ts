/** What a node does about a replica that has stopped or cannot be opened, as one table (docs/explanation/liveness.md). */
import { ClustorError } from '../../base/errors.js'
import type { ErrorCode } from '../../base/errors.js'
import { InvariantError } from '../../base/invariant.js'
import { isNoSpaceError } from '../../os/no-space.js'
import { MissingLogError } from './findings.js'
import type { Finding } from './findings.js'

export type Recovery =
  /** Open it again with a growing delay, if its machine is `reopenable`. */
  | 'reopen'
  /** The same for any machine. A running replica stops for this only while its machine loads a copy. */
  | 'wait-for-space'
  /** `decide` says what becomes of its data. */
  | 'examine'
  /** Going on could lose data, or would fail again until somebody acts. */
  | 'stay'

/** A row of this kind means `examine`. It returns null where only a look at the files can tell what is wrong. */
type Examination = (error: ClustorError) => Finding | null

const corrupt: Examination = (error) => ({ log: 'corrupt', error })

const abandoned: Examination = (error) => ({
  log: 'abandoned',
  error,
  epochMin: Number(error.fields['epochNow'] ?? 0),
})

const replaced: Examination = (error) => {
  const known = Number(error.fields['known'])
  return Number(error.fields['incarnation']) > known
    ? { log: 'recreated', error }
    : { log: 'predated', error, incarnationMin: known + 1 }
}

const rolledBack: Examination = (error) => {
  const { cause } = error
  if (!(cause instanceof InvariantError)) return null
  if (cause.invariant === 'R5') return { log: 'rolled-back', error }
  return cause.invariant === 'R6' ? { log: 'contradicted', error } : null
}

const recoveries: Readonly<
  Record<ErrorCode, Exclude<Recovery, 'examine'> | Examination | 'by-cause'>
> = {
  ERR_IO: 'reopen',
  ERR_LOG_POISONED: 'reopen',
  ERR_NOT_WRITABLE: 'reopen',
  ERR_TOO_MANY_FILES: 'reopen',
  ERR_OUT_OF_MEMORY: 'reopen',
  ERR_LOCKED: 'reopen',
  ERR_READ_ONLY_FILESYSTEM: 'reopen',
  ERR_DISK_FULL: 'wait-for-space',
  ERR_QUOTA_EXCEEDED: 'wait-for-space',
  ERR_DIRECTORY_LOST: () => null,
  ERR_LOG_CORRUPT: corrupt,
  ERR_LOG_QUARANTINED: corrupt,
  ERR_LOG_ROLLED_BACK: rolledBack,
  ERR_SNAPSHOT_CORRUPT: corrupt,
  ERR_INDEX_COMPACTED: corrupt,
  ERR_EPOCH_MISMATCH: abandoned,
  ERR_REPLICA_REPLACED: replaced,
  // These wrap whatever was thrown: the program's own error, or that of a file.
  ERR_APPLY_FAULT: 'by-cause',
  ERR_INTERNAL: 'by-cause',
  // Somebody must change the program, its configuration, its keys or its files.
  ERR_INVALID_ARGUMENT: 'stay',
  ERR_INVARIANT: 'stay',
  ERR_CODEC_MISMATCH: 'stay',
  ERR_CRYPTO_UNAVAILABLE: 'stay',
  ERR_FORMAT_NEWER: 'stay',
  ERR_FRAME_CORRUPT: 'stay',
  ERR_IDENTITY_MISMATCH: 'stay',
  ERR_KEY_UNKNOWN_EPOCH: 'stay',
  ERR_KEY_WRONG: 'stay',
  ERR_LOG_UNPROTECTED: 'stay',
  ERR_NATIVE_UNAVAILABLE: 'stay',
  ERR_UNSAFE_FILE_SYSTEM: 'stay',
  ERR_KEY_FILE_EXPOSED: 'stay',
  ERR_KEY_FILE_INVALID: 'stay',
  ERR_KEY_PROVIDER_FAILED: 'stay',
  ERR_REPLICAS_DIFFER: 'stay',
  ERR_INVALID_RETURN_VALUE: 'stay',
  ERR_MACHINE_MISMATCH: 'stay',
  ERR_SNAPSHOT_REFUSED: 'stay',
  ERR_SNAPSHOT_UNSUPPORTED: 'stay',
  ERR_PACKAGE_MISSING: 'stay',
  // These end a call and not a replica. A machine's factory can still throw them.
  ERR_CLOSED: 'stay',
  ERR_ABORTED: 'stay',
  ERR_TIMEOUT: 'stay',
  ERR_MALFORMED_LINE: 'stay',
  ERR_NOT_CONFIRMED: 'stay',
  ERR_INDEX_MISMATCH: 'stay',
  ERR_INDEX_OUT_OF_RANGE: 'stay',
  ERR_LOG_TRUNCATED: 'stay',
  ERR_TOO_LARGE: 'stay',
  ERR_KEY_FILE_EXISTS: 'stay',
  ERR_BUSY: 'stay',
  ERR_CONTROL_UNAVAILABLE: 'stay',
  ERR_GATE_CLOSED: 'stay',
  ERR_IDEMPOTENCY_KEY_REUSED: 'stay',
  ERR_MEMBERSHIP_BUSY: 'stay',
  ERR_MEMBERSHIP_REFUSED: 'stay',
  ERR_NODE_UNKNOWN: 'stay',
  ERR_BARRIER: 'stay',
  ERR_FENCE_EPOCH: 'stay',
  ERR_FROZEN: 'stay',
  ERR_ROUTING_EPOCH: 'stay',
  ERR_PLACEMENT_REFUSED: 'stay',
  ERR_HISTORY_CHANGED: 'stay',
  ERR_NO_LEADER: 'stay',
  ERR_NOT_LEADER: 'stay',
  ERR_PROPOSAL_LOST: 'stay',
  ERR_RESULT_GONE: 'stay',
  ERR_COMMAND_INVALID: 'stay',
  ERR_STATE_FULL: 'stay',
  ERR_SESSION_EXPIRED: 'stay',
  ERR_SESSION_GAP: 'stay',
  ERR_TRANSFER_FAILED: 'stay',
  ERR_TRANSFER_REFUSED: 'stay',
  ERR_TRANSFER_TOO_SOON: 'stay',
  ERR_LEASE_EXPIRED: 'stay',
  ERR_LOCK_LOST: 'stay',
  ERR_SCAN_INTERRUPTED: 'stay',
  ERR_COMMAND_UNKNOWN: 'stay',
  ERR_FENCED: 'stay',
  ERR_JOB_FAILED: 'stay',
  ERR_MACHINE_CHECK: 'stay',
  ERR_MIGRATION_FAILED: 'stay',
  ERR_MOUNT_CALL_FAILED: 'stay',
  ERR_DEPOSED: 'stay',
  ERR_NOT_DEPLOYED: 'stay',
  ERR_REJECTED: 'stay',
  ERR_TIMER_FAILED: 'stay',
  ERR_BACKUP_FOREIGN: 'stay',
  ERR_BACKUP_UNAVAILABLE: 'stay',
  ERR_BACKUP_INCOMPLETE: 'stay',
  ERR_SNAPSHOT_UNAVAILABLE: 'stay',
  ERR_CERTIFICATE: 'stay',
  ERR_CERTIFICATE_FILES: 'stay',
  ERR_FILE_EXISTS: 'stay',
  ERR_TLS_REQUIRED: 'stay',
  ERR_CLUSTER_MISMATCH: 'stay',
  ERR_CONNECTION_LOST: 'stay',
  ERR_FRAME_TOO_LARGE: 'stay',
  ERR_PARTITION_UNKNOWN: 'stay',
  ERR_PROTOCOL: 'stay',
  ERR_REPLICA_MISMATCH: 'stay',
  ERR_UNAVAILABLE: 'stay',
  ERR_VERSION_MISMATCH: 'stay',
  ERR_FORBIDDEN: 'stay',
  ERR_NOT_FOUND: 'stay',
}

/** A chain of causes may be a cycle. */
const causesMax = 8

/** A product's errors have codes of their own. */
const rowOf = ({ code }: ClustorError): (typeof recoveries)[ErrorCode] =>
  Object.hasOwn(recoveries, code) ? recoveries[code] : 'stay'

/** @param error of opening a replica, of a replica that has stopped, or a peer's refusal of it.
 *  @returns null if it says nothing about the data, as a full disk does. */
export function findingOf(error: unknown): Finding | null {
  if (error instanceof MissingLogError) return { log: 'absent', error }
  if (!(error instanceof ClustorError)) return null
  const row = rowOf(error)
  return typeof row === 'function' ? row(error) : null
}

export function recoveryOf(error: ClustorError): Recovery {
  const recovery = rowOf(error)
  if (typeof recovery === 'function') return 'examine'
  if (recovery !== 'by-cause') return recovery
  let { cause } = error
  for (let depth = 0; depth < causesMax && cause instanceof Error; depth++) {
    if (isFileFailure(cause)) return 'reopen'
    cause = cause.cause
  }
  return 'stay'
}

/** Whether the cause may pass without anybody touching the replica. */
export const mayPass = (error: ClustorError): boolean => isTemporary(recoveryOf(error))

export const isTemporary = (recovery: unknown): boolean =>
  recovery === 'reopen' || recovery === 'wait-for-space'

/** SQLITE_NOMEM, SQLITE_IOERR, SQLITE_FULL and SQLITE_CANTOPEN, as the two drivers give them. */
const sqliteNumbers = [7, 10, 13, 14]
const sqliteNames = /^SQLITE_(NOMEM|IOERR|FULL|CANTOPEN)/
const systemCodes = ['EIO', 'EMFILE', 'ENFILE', 'ENOMEM', 'EROFS']

function isFileFailure(error: Error): boolean {
  const { code, errcode } = error as { code?: unknown; errcode?: unknown }
  // The addon's errors have these codes too, but are no ClustorErrors.
  if (isTemporary(recoveries[code as ErrorCode])) return true
  if (typeof errcode === 'number') return sqliteNumbers.includes(errcode & 0xff)
  return (
    isNoSpaceError(error) || sqliteNames.test(String(code)) || systemCodes.includes(String(code))
  )
}
