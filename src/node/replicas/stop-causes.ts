/** What a node does about a replica that has stopped or cannot be opened, as one table (docs/explanation/liveness.md). */
import type { ClustorError, ErrorCode } from '../../base/errors.js'

export type Recovery =
  /** Open it again with a growing delay, if its machine is `reopenable`. */
  | 'reopen'
  /** The same for any machine. A running replica stops for this only while its machine loads a copy. */
  | 'wait-for-space'
  /** `decide` says what becomes of its data. */
  | 'examine'
  /** Going on could lose data, or would fail again until somebody acts. */
  | 'stay'

/** A code that is not listed means `stay`. */
const recoveries: Readonly<Partial<Record<ErrorCode, Recovery | 'by-cause'>>> = {
  ERR_IO: 'reopen',
  ERR_LOG_POISONED: 'reopen',
  ERR_NOT_WRITABLE: 'reopen',
  ERR_TOO_MANY_FILES: 'reopen',
  ERR_OUT_OF_MEMORY: 'reopen',
  ERR_LOCKED: 'reopen',
  ERR_DISK_FULL: 'wait-for-space',
  ERR_DIRECTORY_LOST: 'examine',
  ERR_LOG_CORRUPT: 'examine',
  ERR_LOG_QUARANTINED: 'examine',
  ERR_LOG_ROLLED_BACK: 'examine',
  ERR_SNAPSHOT_CORRUPT: 'examine',
  ERR_INDEX_COMPACTED: 'examine',
  ERR_EPOCH_MISMATCH: 'examine',
  ERR_REPLICA_REPLACED: 'examine',
  // These wrap whatever was thrown: the program's own error, or that of a file.
  ERR_APPLY_FAULT: 'by-cause',
  ERR_INTERNAL: 'by-cause',
}

/** A chain of causes may be a cycle. */
const causesMax = 8

export function recoveryOf(error: ClustorError): Recovery {
  const recovery = recoveries[error.code] ?? 'stay'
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

const isTemporary = (recovery: unknown): boolean =>
  recovery === 'reopen' || recovery === 'wait-for-space'

/** SQLITE_NOMEM, SQLITE_IOERR, SQLITE_FULL and SQLITE_CANTOPEN, as the two drivers give them. */
const sqliteNumbers = [7, 10, 13, 14]
const sqliteNames = /^SQLITE_(NOMEM|IOERR|FULL|CANTOPEN)/
const systemCodes = ['EIO', 'ENOSPC', 'EDQUOT', 'EMFILE', 'ENFILE', 'ENOMEM', 'EROFS']

function isFileFailure(error: Error): boolean {
  const { code, errcode } = error as { code?: unknown; errcode?: unknown }
  // The addon's errors have these codes too, but are no ClustorErrors.
  if (isTemporary(recoveries[code as ErrorCode])) return true
  if (typeof errcode === 'number') return sqliteNumbers.includes(errcode & 0xff)
  return sqliteNames.test(String(code)) || systemCodes.includes(String(code))
}
