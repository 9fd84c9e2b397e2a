/** Maps the request of an MCP or A2A client to an invocation. It then takes the same way as one of the HTTP API. */
import { hash, randomUUID } from 'node:crypto'
import { CaxtonError } from '../base/errors.js'
import { idCharactersMax } from '../base/json.js'
import type { Host } from '../host/host.js'
import { addressOf } from '../state/address.js'
import { isAtLeast } from '../state/commands.js'
import type { InvocationRef } from '../state/invocations.js'
import type { Agent, Message } from '../state/types.js'
import { conversationOf, lookUp } from './report.js'

const isUuid = (id: string): boolean => /^[\da-f]{8}(-?[\da-f]{4}){3}-?[\da-f]{12}$/i.test(id)

/** With `sessionKeys`, a request without a session is a session of its own: it must not see the state of another client. */
export function receiverFor(
  { name, sessionKeys }: Pick<Agent, 'name' | 'sessionKeys'>,
  session: string = randomUUID(),
): string {
  if (sessionKeys !== true) return name
  const fits = addressOf(name, session).length <= idCharactersMax
  return addressOf(name, fits ? session : hash('sha256', session))
}

/** The conversation of a message that names none. A repeated message gets the same one, and so has its effect once. */
export async function conversationFor(
  host: Host,
  agent: Agent,
  id: string,
  content: unknown,
): Promise<string> {
  const derive = (secret: string): string =>
    hash('sha256', secret + JSON.stringify([agent.id, id, content])).slice(0, 32)
  if (agent.fast === true) return derive('')
  return readCommitted(host, (machine) => {
    const { records } = machine.post
    // A conversation with state of its own must be unguessable, and never shared by two clients that both begin with "1".
    if (agent.sessionKeys === true)
      return records !== undefined && isUuid(id) ? derive(records.secret) : randomUUID()
    // Before the records, such a message got a random UUID as its conversation.
    const ref = { address: agent.name, message: id }
    const isEarlier = records === undefined || records.find(ref)?.generation === -1
    const found = isEarlier ? lookUp(machine, ref) : undefined
    const earlier = found === undefined ? '' : conversationOf(found)
    return isUuid(earlier) && earlier.includes('-') ? earlier : derive('')
  })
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
  // Once the record has expired, only its alias tells a repetition from the same id in another conversation.
  const hasAlias = isAtLeast(host.format, 4) && !isUuid(message.message_id)
  await router.submit(hasAlias ? { ...message, alias: scoped.message_id } : message)
  const isTaken = await readCommitted(host, (machine) => {
    const found = lookUp(machine, refOfRequest(message))
    if (found !== undefined) return conversationOf(found) !== message.conversation_id
    const { post } = machine
    return (
      (hasAlias && post.hasExpired(message)) || post.known.has(scoped.message_id, scoped.receiver)
    )
  })
  if (!isTaken) return message
  await router.submit(scoped)
  return scoped
}

/** @throws ERR_NO_LEADER */
async function readCommitted<Value>(
  host: Host,
  look: (machine: Host['machine']) => Value,
): Promise<Value> {
  await host.partition
    .read(() => 0, { anywhere: true })
    .catch((error: unknown) => {
      throw new CaxtonError('ERR_NO_LEADER', 503, (error as Error).message)
    })
  return look(host.machine)
}
