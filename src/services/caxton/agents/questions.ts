import type { Call } from '../sandbox/protocol.js'
import type { Message } from '../state/types.js'

interface Asking {
  /** Of the instance that asks. */
  readonly address: string
  /** The message that it handles. */
  readonly message: Message
  readonly key: string
}

/** The message for `ctx.ask`. The key of the step is its id, so that it is delivered once however often the turn runs. */
export const questionOf = (
  { to, content }: Extract<Call, { op: 'ask' }>,
  { address, message, key }: Asking,
): Message => ({
  message_id: key,
  performative: 'request',
  sender: address,
  receiver: to,
  content,
  conversation_id: message.conversation_id,
  ask: true,
  waiting: [...(message.waiting ?? []), address],
  during: message.message_id,
})

export const cycleError = ({ sender, receiver }: Message): string =>
  `${receiver} waits for the answer of ${sender}: they would wait for ever`
