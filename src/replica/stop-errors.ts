import { ClustorError, isError, messageOf } from '../base/errors.js'
import { InvariantError } from '../base/invariant.js'

/** The same failure for another waiter, with the outcome that it has for that one. */
export function copyWith(error: ClustorError, outcome: 'not-applied' | 'unknown'): ClustorError {
  return new ClustorError(error.code, error.message, {
    outcome,
    cause: error,
    fields: error.fields,
  })
}

/** Whatever was thrown, as an error with a code: ERR_INVARIANT for a broken rule, ERR_INTERNAL for what nobody foresaw. */
export function asClustorError(error: unknown): ClustorError {
  if (error instanceof ClustorError) return error
  const loss = error instanceof InvariantError ? describeLoss(error) : null
  if (error instanceof InvariantError && loss !== null) {
    const details = { cause: error, fields: error.values, outcome: 'unknown' } as const
    return new ClustorError('ERR_LOG_ROLLED_BACK', loss, details)
  }
  const code = error instanceof InvariantError ? 'ERR_INVARIANT' : 'ERR_INTERNAL'
  const message = messageOf(error)
  return new ClustorError(code, message, { cause: error, outcome: 'unknown' })
}

/** The same for what stops a running replica, where a failed system call is ERR_IO. That includes a full disk, because
 *  ERR_DISK_FULL would reopen a machine that is not `reopenable`. A missing file does not pass by itself. */
export function asStopError(error: unknown): ClustorError {
  if (!isError(error) || !('syscall' in error)) return asClustorError(error)
  const { code: errno, syscall, path, message } = error as NodeJS.ErrnoException
  if (errno === 'ENOENT') return asClustorError(error)
  const fields = { errno, syscall, path }
  return new ClustorError('ERR_IO', message, { cause: error, fields, outcome: 'unknown' })
}

/** Two of Raft's invariants also fail without a bug, when a replica's files are replaced with older ones. */
function describeLoss({ invariant, values }: InvariantError): string | null {
  const { index, lastIndex, conflictIndex } = values
  // A leader reports as committed only what the follower has acknowledged.
  if (invariant === 'R5') {
    return `the leader knows that this replica held entry ${String(index)}, and its log ends with ${String(lastIndex)}: the data directory was restored from an older copy`
  }
  if (invariant !== 'R6') return null
  return `a replica has committed entry ${String(conflictIndex)}, which its leader lacks: a replica was restored from an older copy, and has elected that leader`
}

/** Whatever a machine threw at a reader, as an error. */
export const asError = (error: unknown): Error =>
  error instanceof Error ? error : new Error(String(error))
