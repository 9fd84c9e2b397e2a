/** A factory may return the same object each time, which would apply the log twice if its replica were reopened with it. */
import type { StateMachine } from '../../apply/state-machine.js'
import { ClustorError } from '../../base/errors.js'

const retired = new WeakSet<StateMachine>()

export function retire(machine: StateMachine): void {
  retired.add(machine)
}

/** @throws ERR_INVALID_ARGUMENT */
export function assertNotRetired(machine: StateMachine, partition: string): void {
  if (!retired.has(machine)) return
  const message = `partition ${partition} cannot be reopened after its disk error or its sleep, because its stateMachine function has returned the same machine again; let it create a new one, and restart the node`
  throw new ClustorError('ERR_INVALID_ARGUMENT', message, { fields: { partition } })
}
