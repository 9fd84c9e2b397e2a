/** What the client and the test harness share: how a message is addressed, and how a reply is read. */
import { randomUUID } from 'node:crypto'
import { CaxtonError } from '../base/errors.js'
import { isRecord, isText } from '../base/json.js'
import { defaultConversation } from '../messages/conversations.js'
import type { Message } from './agent.js'

export interface SendOptions {
  /** Addresses the instance `agent/key`, which has its own state. */
  readonly key?: string
  /** A message takes effect once under its id, however often it is sent. Random by default. */
  readonly messageId?: string
  /** Messages of one conversation are handled in order. A new conversation by default. */
  readonly conversationId?: string
}

/** The ids under which a message was accepted. */
export interface Receipt {
  readonly message_id: string
  readonly conversation_id: string
  /** The node reaches no majority, and holds the message on its own disk until it does. */
  readonly queued?: true
}

export interface Envelope extends Receipt {
  readonly receiver: string
  readonly content: unknown
}

export function envelopeOf(agent: string, content: unknown, options: SendOptions): Envelope {
  const { key, messageId = randomUUID() } = options
  // Without this check, a missing customer id would address the instance that has no key.
  if (key === '') throw new CaxtonError('ERR_INVALID_MESSAGE', 400, `the key for ${agent} is empty`)
  const receiver = key === undefined ? agent : `${agent}/${key}`
  const { conversationId = defaultConversation(receiver, options.messageId) } = options
  return { receiver, content, message_id: messageId, conversation_id: conversationId }
}

/** @throws ERR_AGENT_FAILED for a reply that reports a failure; `details` is that reply. */
export function contentOfReply(reply: Message): unknown {
  const { performative, sender, content } = reply
  if (performative !== 'failure') return content
  const reason =
    isRecord(content) && isText(content.error) ? content.error : JSON.stringify(content)
  throw new CaxtonError('ERR_AGENT_FAILED', 502, `${sender} failed: ${reason}`, { details: reply })
}
