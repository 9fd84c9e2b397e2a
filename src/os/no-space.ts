import { constants } from 'node:os'

import { isNoSpaceCode } from '../base/errors.js'
import type { ClustorError } from '../base/errors.js'

/** Whether a call of `node:fs` has failed for lack of space or quota. Node.js has no code for EDQUOT, and gives only its negated number. */
export function isNoSpaceError(error: unknown): boolean {
  const { code, errno } = Object(error) as NodeJS.ErrnoException
  return code === 'ENOSPC' || code === 'EDQUOT' || errno === -constants.errno.EDQUOT
}

/** Whether an error is due to a lack of space or quota, also if it has a more general code. */
export const isDueToNoSpace = (error: ClustorError): boolean =>
  isNoSpaceCode(error.code) || isNoSpaceError(error.cause)
