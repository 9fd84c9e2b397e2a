/** The replies that the cluster makes for an invocation that has sent none. */
import { isRecord, isText } from '../base/json.js'
import type { Message } from './types.js'

export const cancelledReason = 'the invocation was cancelled'

/** The answer to a message that had no effect. */
export const failureOf = (message: Message, reason: string): Message => ({
  message_id: `${message.message_id}:failed`,
  performative: 'failure',
  sender: message.receiver,
  receiver: message.sender,
  content: { error: reason },
  conversation_id: message.conversation_id,
  in_reply_to: message.message_id,
})

/** What a handler returned for a sender that did not ask. */
export const resultOf = (message: Message, content: unknown = null): Message => ({
  message_id: `${message.message_id}:result`,
  performative: 'inform',
  sender: message.receiver,
  receiver: message.sender,
  content,
  conversation_id: message.conversation_id,
  in_reply_to: message.message_id,
})

export const errorOf = (reply: Message | undefined): string | undefined =>
  reply?.performative === 'failure' && isRecord(reply.content) && isText(reply.content.error)
    ? reply.content.error
    : undefined
