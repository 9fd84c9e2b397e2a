/** Finds the key that answers for a message between agents. Every replica applies these rules, so a change needs a feature gate. */
import type { InvocationRecords } from './invocation-records.js'
import type { Instance, Resident } from './instances.js'
import type { Cause, Message } from './types.js'

/** A turn that sends or asks. */
export interface Origin {
  readonly sender: Instance
  readonly handled: Message
}

/** Where a message goes. The instance of a key may not exist yet. */
export interface Target {
  readonly resident: Resident
  readonly key: string | undefined
}

/** A key causes what it sends, and an instance without a key passes on the cause of the message that it handles.
 *  @returns undefined if the receiver answers for the message itself. */
export function causeOf(
  { sender, handled }: Origin,
  target: Target | undefined,
  records: InvocationRecords | undefined,
): Cause | undefined {
  const { agent, key, address } = sender
  if (target?.key !== undefined) {
    const isNeighbour = key !== undefined && target.resident.agent.app === agent.app
    return isNeighbour && key !== target.key ? { app: agent.app, key } : undefined
  }
  if (key !== undefined) return { app: agent.app, key }
  // A timer that renews itself serves all keys, whichever has started it.
  const isRenewed = target?.resident === sender && handled.sender === address
  return isRenewed ? undefined : records?.get(handled)?.cause
}
