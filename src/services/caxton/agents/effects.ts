import { randomBytes } from 'node:crypto'
import type { EffectNames } from '../invocations/seeds.js'
import type { Ended, SandboxPlan, Sent } from '../sandbox/protocol.js'
import { instancesGate } from '../state/commands.js'
import type { Format } from '../state/commands.js'
import { areTimersFull } from '../state/fill.js'
import type { Instance } from '../state/instances.js'
import type { AgentMachine } from '../state/machine.js'
import type { Deployment, Message } from '../state/types.js'

interface Sending {
  readonly sender: string
  /** Unique among all turns; the ids of the messages begin with it. */
  readonly turn: string
  readonly message: Message
  readonly at: number
  readonly format: Format
  /** Since format 4, it gives the ids of the messages that start invocations. */
  readonly names?: (() => EffectNames) | undefined
}

/** Makes messages of what an agent sent in a turn. */
export function messagesOf(
  sends: readonly Sent[],
  { sender, turn, message, at, format, names }: Sending,
): Message[] {
  // An agent knows itself as the receiver of its message, which may be a capability.
  const isOwnTimer = ({ to, afterMs, timer }: Sent): boolean =>
    format !== undefined && timer !== undefined && afterMs !== undefined && to === message.receiver
  const reply =
    message.ask === true ? sends.find((sent) => sent.inReplyTo === message.message_id) : undefined
  return sends.map((sent, position) => ({
    message_id:
      names === undefined || sent === reply
        ? `${turn}-${position}`
        : names().messageIdOf(sent.to, sent.content),
    performative: sent.performative ?? 'inform',
    sender,
    receiver: isOwnTimer(sent) ? sender : sent.to,
    content: sent.content ?? null,
    conversation_id: sent.conversation ?? message.conversation_id,
    in_reply_to: sent.inReplyTo,
    due: sent.afterMs === undefined ? undefined : at + sent.afterMs,
    timer: isOwnTimer(sent) ? sent.timer : undefined,
  }))
}

/** Why the timers of a turn cannot be set or cancelled, or null. */
export function timerProblem(
  instance: Instance,
  message: Message,
  { sends, cancels }: Extract<Ended, { kind: 'done' }>,
  format: Format,
): string | null {
  if (format === undefined) {
    const hasIds = sends.some(({ timer }) => timer?.startsWith(`${message.message_id}#`) === false)
    return hasIds || cancels !== undefined
      ? `timer ids need the feature gate ${instancesGate}: upgrade every node, then run \`caxton cluster upgrade finalize\``
      : null
  }
  const { timers, address } = instance
  const makesRoom = cancels?.some((id) => timers?.get(id) !== undefined) === true
  if (!areTimersFull(instance) || makesRoom) return null
  const adds = ({ to, afterMs, timer = '' }: Sent): boolean =>
    afterMs !== undefined &&
    (to === address || to === message.receiver) &&
    timers?.get(timer) === undefined
  return sends.some(adds)
    ? `it has ${timers?.size} timers with ${timers?.bytes} bytes and may set no more; cancel some, or spread them over keys`
    : null
}

export function sandboxPlanOf(
  { codes }: AgentMachine,
  { agent, key, state }: Instance,
  deployment: Deployment = agent,
): SandboxPlan {
  const { name, app } = agent
  const { kind, limits, env, loading } = deployment
  const code = codes.get(deployment.code)
  if (code === undefined) throw new Error(`the code of ${name} is not here`)
  return { name, key, app, kind, code, limits, env, loading, state: [...state] }
}

const seedDigits = 32

/** 128 random bits for each of so many turns. */
export function newSeeds(count: number): string[] {
  const digits = randomBytes((count * seedDigits) / 2).toString('hex')
  return Array.from({ length: count }, (_, position) =>
    digits.slice(position * seedDigits, (position + 1) * seedDigits),
  )
}
