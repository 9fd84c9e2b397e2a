import { ClustorError } from '../../base/errors.js'

/** The error of an operation that was waiting when its node closed or halted. */
export function nodeClosed(): ClustorError {
  const message =
    'the node was closed or halted before the operation had finished; check its result on another node'
  return new ClustorError('ERR_CLOSED', message, { outcome: 'unknown' })
}
