import { ClustorError } from '../../base/errors.js'

/** What the attempts of one operator request have recorded in `_control`. A client repeats a request on another node when the
 *  first one stalls, and that node still runs its copy when it resumes. Notes last a day. */
export interface RequestNotes {
  /** Stores up to 255 characters of JSON under a name, unless an attempt has done so already. @returns the value that was stored first.
   *  @throws ERR_CONTROL_UNAVAILABLE; ERR_IDEMPOTENCY_KEY_REUSED if that attempt had other arguments. */
  keep<Value>(name: string, value: Value): Promise<Value>
  /** @returns undefined if this node knows no such note. */
  find(name: string): Promise<unknown>
}

/** For a note without which a request can go on: the operator must be able to act while `_control` has no majority. */
export function unlessControlUnavailable(error: unknown): undefined {
  if (error instanceof ClustorError && error.code === 'ERR_CONTROL_UNAVAILABLE') return
  throw error
}
