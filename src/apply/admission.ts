import { ClustorError, messageOf } from '../base/errors.js'
import type { StateMachine, StateRoom } from './state-machine.js'

/** What a machine has against a proposal, or null. An error of another class counts as a command that it cannot read. */
export function admissionError(
  machine: StateMachine,
  payload: Uint8Array,
  room: StateRoom,
): ClustorError | null {
  if (machine.admit === undefined) return null
  try {
    machine.admit(payload, room)
    return null
  } catch (cause) {
    if (cause instanceof ClustorError) return cause
    const reason = messageOf(cause)
    return new ClustorError('ERR_COMMAND_INVALID', reason, { cause })
  }
}
