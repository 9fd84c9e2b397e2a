import { weightOf } from '../base/json.js'
import type { CallAnswers, Message, Waiting } from './types.js'

/** What the calls of one turn may be answered in all. */
export const answerBytesMax = 16 * 1024 * 1024

/** The keys of questions to other agents begin with it. */
export const askPrefix = 'ask-'

/** Before its first call a turn commits its time under these keys, since a request may contain it. The second outlasts a failure. */
export const clockKeys = ['clock', `${askPrefix}clock`] as const

/** The time that a turn sees. */
export const clockOf = (answers: CallAnswers | undefined, now: number): number =>
  Number(answers?.[clockKeys[0]] ?? answers?.[clockKeys[1]] ?? now)

/** Keeps an answer with the message whose turn asked. The first one counts. */
export function keepAnswer(
  mailbox: Waiting[],
  { message, key, value }: { message: string; key: string; value: string },
): boolean {
  const position = mailbox.findIndex((each) => each.message.message_id === message)
  const waiting = mailbox[position]
  if (waiting === undefined) return false
  const { answers = {} } = waiting
  if (key in answers) return answers[key] === value
  if (weightOf(answers) > 2 * answerBytesMax) return false
  mailbox[position] = { ...waiting, answers: { ...answers, [key]: value } }
  return true
}

/** What outlasts a failed turn. Another agent has acted on its question and must not be asked again, whereas a host that
 *  answered 503 has to be. */
export function lastingAnswers({ answers }: Waiting): CallAnswers | undefined {
  if (answers === undefined) return undefined
  return Object.fromEntries(
    Object.entries(answers).filter(
      ([key, value]) => key.startsWith(askPrefix) && !value.startsWith('{"error"'),
    ),
  )
}

/** The reply of an agent as the turn that asked gets it. */
export const replyText = ({ performative, sender, content }: Message): string =>
  JSON.stringify(
    performative === 'failure'
      ? { error: `${sender} failed: ${JSON.stringify(content)}` }
      : { value: content },
  )
