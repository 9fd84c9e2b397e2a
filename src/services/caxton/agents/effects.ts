import { createHash } from 'node:crypto'
import type { Call, SandboxPlan, Sent } from '../sandbox/protocol.js'
import type { Resident } from '../state/agents.js'
import type { AgentMachine } from '../state/machine.js'
import type { Message } from '../state/types.js'
import { askPrefix } from '../state/call-answers.js'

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

/** Names the calls of a turn by what they ask and how often that was asked before. A turn that runs again finds its answers, in
 *  whatever order it makes its calls. */
export function callKeys(messageId: string): (call: Call) => string {
  const counts = new Map<string, number>()
  return (call) => {
    const request = JSON.stringify([messageId, { ...call, id: undefined }])
    const hash = createHash('sha256').update(request).digest('base64url').slice(0, 24)
    const count = (counts.get(hash) ?? 0) + 1
    counts.set(hash, count)
    return `${call.op === 'ask' ? askPrefix : 'call-'}${hash}-${count}`
  }
}
