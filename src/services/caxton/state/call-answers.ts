import { weightOf } from '../base/json.js'
import { answerBytesMax } from './journal.js'
import type { CallAnswers, Message, Waiting } from './types.js'

/** The keys of questions to other agents begin with it. */
export const askPrefix = 'ask-'

/** What makes every run of a turn alike. Recordings of earlier releases have no seed. */
export interface Origin {
  readonly at: number
  readonly seed: string | undefined
  /** Since format 7. Without it, each run has the time zone of its node. */
  readonly timeZone?: string | undefined
}

/** Before its first call a turn commits its origin, since a request may contain the time and random numbers. */
const originKey = 'origin'
/** The same without a seed. Before format 2, only the second outlasts a failure. */
const clockKeys = ['clock', `${askPrefix}clock`]

export const isStep = (key: string): boolean => key !== originKey && !clockKeys.includes(key)

/** The first one that was committed counts. */
export function originOf(answers: CallAnswers | undefined): Origin | undefined {
  for (const key in answers) {
    if (isStep(key)) continue
    const [at, seed, timeZone] = (answers[key] ?? '').split(' ')
    return { at: Number(at), seed, timeZone }
  }
  return undefined
}

export function originEntries({ at, seed, timeZone }: Origin): [key: string, value: string][] {
  return seed === undefined
    ? clockKeys.map((key) => [key, String(at)])
    : [[originKey, timeZone === undefined ? `${at} ${seed}` : `${at} ${seed} ${timeZone}`]]
}

/** Keeps an answer with the message whose turn asked. The first one counts. */
export function keepAnswer(
  mailbox: Waiting[],
  { message, key, value }: { message: string; key: string; value: string },
): boolean {
  const position = mailbox.findIndex((each) => each.message.message_id === message)
  const waiting = mailbox[position]
  if (waiting === undefined || waiting.journal !== undefined) return false
  const { answers = {} } = waiting
  if (key in answers) return answers[key] === value
  if (weightOf(answers) > 2 * answerBytesMax) return false
  mailbox[position] = { ...waiting, answers: { ...answers, [key]: value } }
  return true
}

export const answersWithout = (
  { answers }: Waiting,
  forget: readonly string[] = [],
): CallAnswers | undefined =>
  answers && Object.fromEntries(Object.entries(answers).filter(([key]) => !forget.includes(key)))

/** What outlasts a failed turn before format 2. Another agent has acted on its question and must not be asked again, whereas a host that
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
