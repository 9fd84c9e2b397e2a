import { createHash } from 'node:crypto'
import type { Agent, Message } from '../state/types.js'
import type { Call, Sent } from '../sandbox/protocol.js'

/** The largest content of a message, as JSON text. */
export const contentCharactersMax = 1024 * 1024

interface Origin {
  readonly agent: Agent
  readonly message: Message
  readonly at: number
  readonly sequence: number
}

/** Makes messages of what an agent sent in a turn. Their ids say who sent them in which turn, so they are unique without chance. */
export function messagesOf(sends: readonly Sent[], origin: Origin): Message[] {
  const { agent, message, at, sequence } = origin
  return sends.map((sent, position) => ({
    message_id: `${agent.id.slice(0, 8)}-${sequence}-${position}`,
    performative: sent.performative ?? 'inform',
    sender: agent.name,
    receiver: sent.to,
    content: sent.content,
    conversation_id: sent.conversation ?? message.conversation_id,
    ...(sent.inReplyTo === undefined ? {} : { in_reply_to: sent.inReplyTo }),
    ...(sent.afterMs === undefined ? {} : { due: at + sent.afterMs }),
  }))
}

/** The same for each try of a message. */
export function seedOf(messageId: string): number {
  return createHash('sha256').update(messageId).digest().readInt32LE(0)
}

/** Names a question to the world by what it asks, so that a turn that runs again finds the answer. */
export function keyOf(messageId: string, { id, ...request }: Call): string {
  return createHash('sha256')
    .update(JSON.stringify([messageId, id, request]))
    .digest('base64url')
    .slice(0, 24)
}
