import { constants } from 'node:os'

/** Whether a call of `node:fs` has failed for lack of space or quota. Node.js has no code for EDQUOT, and gives only its negated number. */
export function isNoSpaceError(error: unknown): boolean {
  const { code, errno } = Object(error) as NodeJS.ErrnoException
  return code === 'ENOSPC' || code === 'EDQUOT' || errno === -constants.errno.EDQUOT
}
