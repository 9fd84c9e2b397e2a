import { messageOf } from '../../base/errors.js'
import { isDatabase } from '../metadata/machine-code.js'
import type { Activation } from '../metadata/machine-code.js'
import { databaseFormat, decodeEntry } from './entries.js'
import type { Entry } from './entries.js'
import { decodeDatabaseEntry } from '../../database/statement-log/recorded-entry.js'
import type { RecordedCall, TaskEntry } from '../../database/statement-log/recorded-entry.js'

export interface InvalidEntry {
  readonly kind: 'invalid'
  readonly reason: string
}

export type AnyEntry = Entry | RecordedCall | TaskEntry | InvalidEntry

/** What a payload means under an activation. */
export function decodeAny(payload: Uint8Array, active: Activation): AnyEntry {
  try {
    const isRecorded = payload[0] === databaseFormat && isDatabase(active)
    return isRecorded ? decodeDatabaseEntry(payload) : decodeEntry(payload, active)
  } catch (error) {
    return { kind: 'invalid', reason: messageOf(error) }
  }
}
