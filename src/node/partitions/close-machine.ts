import { setTimeout as pause } from 'node:timers/promises'

import type { StateMachine } from '../../apply/state-machine.js'
import { ClustorError, messageOf } from '../../base/errors.js'
import type { PartitionHostPorts } from './host-ports.js'

const closed = new WeakSet<StateMachine>()

/** Calls a machine's `close` once, and reports its failure instead of throwing it.
 *  @param idle resolves when no `apply` or `restore` is running; it is awaited for at most shutdownTimeoutMs. */
export async function closeMachine(
  partition: string,
  machine: StateMachine,
  { config, onProblem }: Pick<PartitionHostPorts, 'config' | 'onProblem'>,
  idle?: Promise<void>,
): Promise<void> {
  // A method with parameters has another meaning, such as closing an account.
  if (typeof machine.close !== 'function' || machine.close.length > 0 || closed.has(machine)) return
  closed.add(machine)
  try {
    await Promise.race([idle, pause(config.options.shutdownTimeoutMs, undefined, { ref: false })])
    const closing = machine.close()
    // Programs written for releases that did not call `close` call it themselves after the node has closed.
    Reflect.defineProperty(machine, 'close', {
      value: () => closing,
      configurable: true,
      writable: true,
    })
    await closing
  } catch (cause) {
    const message = `the state machine of partition ${partition} failed to close: ${messageOf(cause)}`
    onProblem(new ClustorError('ERR_APPLY_FAULT', message, { cause, fields: { partition } }))
  }
}
