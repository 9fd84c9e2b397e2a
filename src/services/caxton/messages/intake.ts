import { randomUUID } from 'node:crypto'
import { contentCharactersMax } from '../agents/effects.js'
import { CaxtonError } from '../base/errors.js'
import { performatives } from '../state/types.js'
import type { Message, Performative } from '../state/types.js'

/** A message as callers of the API write it. Only the receiver is needed. */
export type GivenMessage = Partial<Omit<Message, 'performative'>> & {
  readonly performative?: string
}

const idCharactersMax = 128

/** Checks a caller's message and fills in what is missing. @throws CaxtonError that names the field. */
export function readMessage(given: GivenMessage): Message {
  const { receiver, content = null, performative = 'request', sender = 'client' } = given
  if (typeof receiver !== 'string' || receiver === '') throw invalid('it needs a receiver')
  if (sender === receiver) throw invalid('sender and receiver are the same')
  if (!isPerformative(performative)) {
    throw invalid(`performative is ${performative}; it must be one of ${performatives.join(', ')}`)
  }
  const characters = JSON.stringify(content).length
  if (characters > contentCharactersMax) {
    throw invalid(`its content has ${characters} characters, more than ${contentCharactersMax}`)
  }
  return {
    message_id: readId('message_id', given.message_id),
    performative,
    sender,
    receiver,
    content,
    conversation_id: readId('conversation_id', given.conversation_id),
    ...(given.in_reply_to === undefined ? {} : { in_reply_to: given.in_reply_to }),
    ...(given.ask === true ? { ask: true } : {}),
  }
}

function readId(field: string, given: string | undefined): string {
  if (given === undefined) return randomUUID()
  if (typeof given === 'string' && given !== '' && given.length <= idCharactersMax) return given
  throw invalid(`${field} must be text of 1 to ${idCharactersMax} characters`)
}

const isPerformative = (text: string): text is Performative =>
  performatives.some((known) => known === text)

const invalid = (reason: string): CaxtonError =>
  new CaxtonError('ERR_INVALID_MESSAGE', 400, `the message is not valid: ${reason}`)
