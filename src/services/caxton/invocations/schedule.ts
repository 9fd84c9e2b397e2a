/** Decides what a turn does next while its agent waits. Pure. */
import type { Call } from '../sandbox/protocol.js'
import { indexOf } from '../state/journal.js'
import type { AnswerEntry, RetryEntry, Step } from '../state/journal.js'
import { cancelledReason } from '../state/post.js'
import type { Waiting } from '../state/types.js'

export interface Situation {
  readonly now: number
  readonly waiting: Waiting
  /** The calls that the agent waits for, by step. All are recorded, and none has an answer. */
  readonly open: ReadonlyMap<number, Call>
  /** See `Cursor.returnedAt`. */
  readonly returnedAt: number | undefined
  /** Steps with an attempt under way. */
  readonly running: ReadonlySet<number>
  /** Steps whose question has been delivered. */
  readonly asked: ReadonlySet<number>
  /** Steps that this run has recorded, and that no run has attempted. */
  readonly fresh: ReadonlySet<number>
  readonly runStartedAt: number
}

export type Action =
  | { readonly kind: 'attempt'; readonly steps: readonly number[] }
  | { readonly kind: 'record'; readonly answers: readonly AnswerEntry[] }
  /** A cancelled turn waits only for a timer, into which no error can be thrown. */
  | { readonly kind: 'end' }
  | { readonly kind: 'wait'; readonly until: number }

/** Something that becomes due: an answer that the node gives itself, or else an attempt. */
interface Due {
  readonly at: number
  readonly step: number
  readonly answer?: Pick<AnswerEntry, 'text' | 'outcome'>
}

/** A turn that has nothing to do for longer gives up its sandbox. */
export const shortWaitMsMax = 5_000
const runningMax = 16

const cancelled = {
  text: JSON.stringify({ error: cancelledReason, name: 'CancelledError' }),
  outcome: 'cancelled',
} as const

/** Things happen in the order in which they became due, so a timeout that passed while the node was down comes before a retry. */
export function nextAction(situation: Situation): Action {
  const { now, waiting, open, running } = situation
  const { steps, isCancelled } = indexOf(waiting.journal)
  if (waiting.cancelledAt !== undefined && !isCancelled) return cancellation(situation)
  const dues = [...open]
    .filter(([step]) => !running.has(step))
    .flatMap(([step, call]) => duesOf(call, steps[step] as Step, situation))
    .filter(({ answer }) => answer !== undefined || running.size < runningMax)
    .sort((left, right) => left.at - right.at)
  const [first] = dues
  if (first === undefined || first.at > now) return { kind: 'wait', until: first?.at ?? Infinity }
  if (first.answer !== undefined)
    return { kind: 'record', answers: [answerOf(first.step, first.answer, now)] }
  const end = dues.findIndex(({ at, answer }) => at > now || answer !== undefined)
  const due = dues.slice(0, end < 0 ? dues.length : end).slice(0, runningMax - running.size)
  return { kind: 'attempt', steps: due.map(({ step }) => step) }
}

function duesOf(call: Call, { call: entry, retry }: Step, situation: Situation): Due[] {
  const { step, due = Infinity } = entry
  const { waiting, asked, fresh, runStartedAt, returnedAt = 0 } = situation
  if (call.op === 'sleep') return [{ at: due, step, answer: { text: '{"value":null}' } }]
  if (call.op === 'signal') {
    const signal = waiting.signals?.find(({ name }) => name === call.name)
    // The node that took the signal may have a clock that is ahead.
    if (signal !== undefined && signal.at <= due)
      return [
        {
          at: Math.min(signal.at, situation.now),
          step,
          answer: { text: `{"value":${signal.text}}` },
        },
      ]
    return [{ at: due, step, answer: timeout(`the signal ${call.name} has not come`, call) }]
  }
  if (repeatsCancelledCall(entry, waiting)) return [{ at: 0, step, answer: cancelled }]
  // The handler has gone on without this call, as after a lost race, and may have compensated for it.
  if (retry !== undefined && !asked.has(step) && entry.after < returnedAt)
    return [{ at: 0, step, answer: lastFailureOf(retry) }]
  const attempt = { at: fresh.has(step) ? 0 : Math.max(retry?.due ?? 0, runStartedAt), step }
  if (call.op !== 'ask') return [attempt]
  const expiry = { at: due, step, answer: timeout(`${call.to} has not answered`, call) }
  return asked.has(step) ? [expiry] : [attempt, expiry]
}

/** Requests that are under way end first: a compensation must not overtake the effect that it undoes. */
function cancellation({ now, waiting, open, running }: Situation): Action {
  if (running.size > 0) return { kind: 'wait', until: Infinity }
  const rejectable = [...open].filter(([, call]) => call.op !== 'sleep' || call.isAwaited === true)
  if (rejectable.length > 0)
    return { kind: 'record', answers: rejectable.map(([step]) => answerOf(step, cancelled, now)) }
  const { steps } = indexOf(waiting.journal)
  const [first] = [...open.keys()]
    .map((step) => ({ step, at: steps[step]?.call.due ?? 0 }))
    .sort((left, right) => left.at - right.at)
  if (first === undefined || first.at > (waiting.cancelledAt ?? 0) + shortWaitMsMax)
    return { kind: 'end' }
  if (first.at > now) return { kind: 'wait', until: first.at }
  return { kind: 'record', answers: [answerOf(first.step, { text: '{"value":null}' }, now)] }
}

/** An SDK takes the cancellation for a broken connection, and sends the request again. */
function repeatsCancelledCall(made: Step['call'], { journal }: Waiting): boolean {
  const { steps, isCancelled } = indexOf(journal)
  return (
    isCancelled &&
    steps.some(
      ({ call, answer }) =>
        answer?.outcome === 'cancelled' &&
        call.target === made.target &&
        call.excerpt === made.excerpt &&
        call.contentDigest === made.contentDigest,
    )
  )
}

const lastFailureOf = ({ status, reason }: RetryEntry): NonNullable<Due['answer']> => ({
  text: JSON.stringify(
    status === undefined ? { error: reason } : { value: { status, headers: {}, body: '' } },
  ),
  outcome: 'failed',
})

const timeout = (
  what: string,
  { timeoutMs }: { readonly timeoutMs?: number | undefined },
): NonNullable<Due['answer']> => ({
  text: JSON.stringify({ error: `${what} within ${timeoutMs} ms`, name: 'TimeoutError' }),
  outcome: 'failed',
})

const answerOf = (step: number, answer: NonNullable<Due['answer']>, at: number): AnswerEntry => ({
  kind: 'answer',
  step,
  at,
  ...answer,
})
