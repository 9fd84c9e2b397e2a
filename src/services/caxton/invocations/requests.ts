/** Maps the request of an MCP or A2A client to an invocation. It then takes the same way as one of the HTTP API. */
import { hash, randomUUID } from 'node:crypto'
import { idCharactersMax } from '../base/json.js'
import type { Host } from '../host/host.js'
import { addressOf } from '../state/address.js'
import type { InvocationRef } from '../state/invocations.js'
import type { Agent, Message } from '../state/types.js'
import { conversationOf, lookUp } from './report.js'

/** With `sessionKeys`, a request without a session is a session of its own: it must not see the state of another client. */
export function receiverFor(
  { name, sessionKeys }: Pick<Agent, 'name' | 'sessionKeys'>,
  session: string = randomUUID(),
): string {
  if (sessionKeys !== true) return name
  const fits = addressOf(name, session).length <= idCharactersMax
  return addressOf(name, fits ? session : hash('sha256', session))
}

export const refOfRequest = ({ receiver, message_id: id }: Message): InvocationRef => ({
  address: receiver,
  message: id,
})

/** The same message under an id that no other conversation has. */
export const scopedToConversation = (message: Message): Message => ({
  ...message,
  message_id: hash('sha256', JSON.stringify([message.conversation_id, message.message_id])),
})

/** Submits a message whose id is unique only within its conversation. It keeps that id unless another conversation had it first.
 *  @returns the message as it was accepted, now or earlier. */
export async function submitInConversation(host: Host, message: Message): Promise<Message> {
  const { router } = host.delivery
  const scoped = scopedToConversation(message)
  await router.submit(message)
  const isTaken = await host.partition.read(
    (machine) => {
      const found = lookUp(machine, refOfRequest(message))
      return found === undefined
        ? machine.post.known.has(scoped.message_id, scoped.receiver)
        : conversationOf(found) !== message.conversation_id
    },
    { anywhere: true },
  )
  if (!isTaken) return message
  await router.submit(scoped)
  return scoped
}
