/** Makes the log entry of a turn from what its sandbox did. */
import { weightOf } from '../base/json.js'
import { defaultRetry } from '../invocations/retries.js'
import { addressOf } from '../state/address.js'
import { originOf } from '../state/call-answers.js'
import type { Origin } from '../state/call-answers.js'
import type { Format, Turn } from '../state/commands.js'
import { indexOf } from '../state/journal.js'
import type { Deployment, Message, RetryPolicy, Waiting } from '../state/types.js'
import type { Served } from './calls.js'
import { messagesOf } from './effects.js'

/** `at` is the start of the run, and `clock` the time from which the agent's delays count. */
export type Stamp = Origin & { readonly clock: number; readonly format: Format }

type Place = Pick<Turn, 'agent' | 'key' | 'epoch' | 'sequence' | 'run' | 'follows' | 'node'>

export function turnOf(place: Place, message: Message, ended: Served, stamp: Stamp): Turn {
  const { agent, key, epoch, sequence, run, follows, node } = place
  const { at, clock, seed, format } = stamp
  const isDone = ended.kind === 'done'
  const sending = {
    sender: addressOf(agent, key),
    turn: `${run}-${sequence}`,
    message,
    at: clock,
    format,
  }
  return {
    kind: 'turn',
    at,
    format,
    agent,
    key,
    epoch,
    sequence,
    run,
    follows,
    message: message.message_id,
    node,
    tookMs: ended.tookMs,
    state: isDone ? ended.state : [],
    sends: isDone ? messagesOf(ended.sends, sending) : [],
    error: isDone ? undefined : ended.error,
    seed,
    forget: ended.forget,
    isFinal: ended.isFinal,
    cancels: isDone ? ended.cancels : undefined,
  }
}

/** Undefined for a turn under the rules before format 3. A journal keeps the rules under which it was begun. */
export function policyOf(
  { retry }: Deployment,
  { answers, journal }: Waiting,
): RetryPolicy | undefined {
  if (answers !== undefined) return undefined
  return journal === undefined ? retry : (retry ?? defaultRetry)
}

/** The clock and the seed with which a turn must run again. */
export function recordedOriginOf({ answers, journal }: Waiting): Origin | undefined {
  if (journal === undefined) return originOf(answers)
  const { times, seed } = indexOf(journal)
  return { at: times.get(0) ?? 0, seed }
}

export const bytesOf = ({ state, sends }: Turn): number =>
  sends.reduce((sum, { content }) => sum + weightOf(content), weightOf(state))
