/** A baton names a stream between two requests. It also says what state the stream has, because clients keep their baton for good:
 *  with that, a stream goes on after its server has forgotten it, or has restarted. */
import { randomUUID } from 'node:crypto'

import { switchNames } from '../statements/pragmas.js'
import type { SessionState } from '../statements/session-state.js'

export interface StreamState {
  readonly session: SessionState
  readonly hasTransaction: boolean
}

/** Its flags; a digit or a dash for each switch; the two counters; and a unique name. */
const batonPattern = /^(t?k?)\.([01-]*)\.(-?\d{1,19})\.(\d{1,15})\.[\da-f-]{36}$/

export function newBaton({ session, hasTransaction }: StreamState): string {
  const { areKeysOff, switches, counters } = session
  const flags = `${hasTransaction ? 't' : ''}${areKeysOff ? 'k' : ''}`
  const digits =
    switches && switchNames.map((name) => (name in switches ? Number(switches[name]) : '-'))
  return [flags, digits?.join(''), ...counters, randomUUID()].join('.')
}

/** Null for text that `newBaton` has not made. */
export function stateOfBaton(baton: string): StreamState | null {
  const [, flags, digits = '', lastRowId = '', changes] = batonPattern.exec(baton) ?? []
  if (flags === undefined) return null
  const set = switchNames.flatMap((name, at) =>
    /\d/.test(digits.charAt(at)) ? [[name, digits[at] === '1'] as const] : [],
  )
  const session: SessionState = {
    areKeysOff: flags.includes('k'),
    switches: set.length === 0 ? undefined : Object.fromEntries(set),
    counters: [BigInt.asIntN(64, BigInt(lastRowId)), Number(changes)],
  }
  return { session, hasTransaction: flags.includes('t') }
}
