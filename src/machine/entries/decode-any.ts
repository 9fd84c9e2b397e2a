import { messageOf } from '../../base/errors.js'
import type { Activation } from '../metadata/machine-code.js'
import type { Entry } from './entries.js'

export interface InvalidEntry {
  readonly kind: 'invalid'
  readonly reason: string
}

/** An entry in the format of databases, whose other fields only its applier knows. A task has a transaction of its own. */
export type DatabaseEntry = { readonly kind: 'recorded' } | { readonly kind: 'task' }

export type AnyEntry<Own extends DatabaseEntry = DatabaseEntry> = Entry | Own | InvalidEntry

/** A payload that cannot be decoded is rejected, and does not stop the replica. */
export function decodeOrInvalid<Own extends DatabaseEntry>(
  payload: Uint8Array,
  active: Activation,
  decode: (payload: Uint8Array, active: Activation) => Entry | Own,
): AnyEntry<Own> {
  try {
    return decode(payload, active)
  } catch (error) {
    return { kind: 'invalid', reason: messageOf(error) }
  }
}
