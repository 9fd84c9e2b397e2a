import { randomUUID } from 'node:crypto'
import { CaxtonError } from '../base/errors.js'
import { depthMax, idCharactersMax, isId, isRecord, isTooDeep, weightOf } from '../base/json.js'
import { contentBytesMax, isPerformative, performatives } from '../state/types.js'
import type { Message } from '../state/types.js'
import { defaultConversation } from './conversations.js'

const batchMax = 10_000

/** Checks a caller's messages and fills in what is missing; only the receiver is needed. @throws CaxtonError that names the field. */
export function readMessages(given: unknown): Message[] {
  if (!Array.isArray(given)) throw invalid('messages must be a list')
  if (given.length > batchMax)
    throw invalid(`the batch has ${given.length} messages; send at most ${batchMax} at a time`)
  const messages = given.map((one: unknown) =>
    readMessage(one, isRecord(one) && one.ask === true ? true : undefined),
  )
  if (messages.length > 1) assertFits('the batch', messages)
  return messages
}

/** The same for one message whose sender waits for the answer. */
export const readQuestion = (given: unknown): Message => readMessage(given, true)

function readMessage(given: unknown, ask: Message['ask']): Message {
  if (!isRecord(given) || given.receiver === undefined) throw invalid('it needs a receiver')
  const { receiver, content = null, performative = 'request', sender = 'client' } = given
  if (sender === receiver) throw invalid('sender and receiver are the same')
  if (!isPerformative(performative))
    throw invalid(`performative must be one of ${performatives.join(', ')}`)
  if (isTooDeep(content)) throw invalid(`its content is nested more than ${depthMax} deep`)
  assertFits('its content', content)
  return {
    message_id: readId('message_id', given.message_id ?? randomUUID()),
    performative,
    sender: readId('sender', sender),
    receiver: readId('receiver', receiver),
    content,
    conversation_id: readId(
      'conversation_id',
      given.conversation_id ?? defaultConversation(receiver, given.message_id),
    ),
    in_reply_to:
      given.in_reply_to === undefined ? undefined : readId('in_reply_to', given.in_reply_to),
    ask,
  }
}

function assertFits(what: string, value: unknown): void {
  const bytes = Math.max(weightOf(value), Buffer.byteLength(JSON.stringify(value)))
  if (bytes > contentBytesMax)
    throw invalid(`${what} takes ${bytes} bytes; send at most ${contentBytesMax} at a time`)
}

export function readId(field: string, given: unknown): string {
  if (isId(given)) return given
  throw invalid(`${field} must be text of 1 to ${idCharactersMax} characters`)
}

const invalid = (reason: string): CaxtonError =>
  new CaxtonError('ERR_INVALID_MESSAGE', 400, `the message is not valid: ${reason}`)
