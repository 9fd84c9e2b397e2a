/** A follower that cannot store or apply entries would keep a linearizable read waiting, although its leader could serve it.
 *  It gives this error to the reads whose callers can ask the leader instead. */
import { ClustorError } from '../../base/errors.js'

export function stalledRead(cause: ClustorError): ClustorError {
  const message = `this replica cannot catch up with its leader: ${cause.message}`
  return new ClustorError('ERR_UNAVAILABLE', message, { cause, fields: { isStalled: true } })
}

export const isStalledRead = (error: unknown): boolean =>
  error instanceof ClustorError && error.fields['isStalled'] === true
