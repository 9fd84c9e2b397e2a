/** A baton names a stream between two requests. It also says what state the stream has, because clients keep their baton for good:
 *  with that, a stream goes on after its server has forgotten it, or has restarted. */
import { randomUUID } from 'node:crypto'

import type { ConnectionState } from '../sessions/connection.js'

export const newBaton = ({ hasTransaction, areKeysOff }: ConnectionState): string =>
  `${hasTransaction ? 't' : ''}${areKeysOff ? 'k' : ''}.${randomUUID()}`

/** Null for text that `newBaton` has not made. */
export function stateOfBaton(baton: string): ConnectionState | null {
  const [, flags] = /^(t?k?)\.[\da-f-]{36}$/.exec(baton) ?? []
  if (flags === undefined) return null
  return { hasTransaction: flags.includes('t'), areKeysOff: flags.includes('k') }
}
