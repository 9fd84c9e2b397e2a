import { createHash } from 'node:crypto'
import type { Call, SandboxPlan, Sent } from '../sandbox/protocol.js'
import type { Resident } from '../state/agents.js'
import type { AgentMachine } from '../state/machine.js'
import type { Message } from '../state/types.js'

interface Origin {
  readonly sender: string
  /** Unique among all turns; the ids of the messages begin with it. */
  readonly turn: string
  readonly message: Message
  readonly at: number
}

/** Makes messages of what an agent sent in a turn. */
export function messagesOf(
  sends: readonly Sent[],
  { sender, turn, message, at }: Origin,
): Message[] {
  return sends.map((sent, position) => ({
    message_id: `${turn}-${position}`,
    performative: sent.performative ?? 'inform',
    sender,
    receiver: sent.to,
    content: sent.content ?? null,
    conversation_id: sent.conversation ?? message.conversation_id,
    in_reply_to: sent.inReplyTo,
    due: sent.afterMs === undefined ? undefined : at + sent.afterMs,
  }))
}

export function sandboxPlanOf({ codes }: AgentMachine, { agent, state }: Resident): SandboxPlan {
  const { name, app, kind, limits, env } = agent
  const code = codes.get(agent.code)
  if (code === undefined) throw new Error(`the code of ${name} is not here`)
  return { name, app, kind, code, limits, env, state: [...state] }
}

/** Names a question to the world by what it asks, so that a turn that runs again finds the answer. */
export function keyOf(messageId: string, { id, ...request }: Call): string {
  return createHash('sha256')
    .update(JSON.stringify([messageId, id, request]))
    .digest('base64url')
    .slice(0, 24)
}
