/** Decides what a turn does next while its agent waits. Pure. */
import type { Call } from '../sandbox/protocol.js'
import { isCancelPending } from '../state/invocations.js'
import { indexOf } from '../state/journal.js'
import type { AnswerEntry, RetryEntry, Step } from '../state/journal.js'
import { cancelledReason } from '../state/results.js'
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
  /** Steps that this run has just recorded, and that no run has attempted. */
  readonly fresh: ReadonlySet<number>
  /** Steps whose asked agent has not ended. Those that may be cancelled are also `stoppable`. */
  readonly children: ReadonlySet<number>
  /** Steps whose work an interruption stops. It lets any other request end. */
  readonly stoppable: ReadonlySet<number>
  /** Steps whose work this run has stopped. */
  readonly stopped: ReadonlySet<number>
  /** Steps that get no attempt for now. */
  readonly held: ReadonlySet<number>
  /** The error for a limit that the turn has exceeded. */
  readonly limit: string | undefined
  readonly runStartedAt: number
}

export type Action =
  | { readonly kind: 'attempt'; readonly steps: readonly number[] }
  /** Aborts what is open below these steps. */
  | { readonly kind: 'stop'; readonly steps: readonly number[] }
  | { readonly kind: 'record'; readonly answers: readonly AnswerEntry[] }
  /** A cancelled turn waits only for a timer, into which no error can be thrown. */
  | { readonly kind: 'end' }
  /** A timer is due that may abort the request for which an interruption waits. See `StepRunner.finish`. */
  | { readonly kind: 'restart' }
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
/** After a deadline, an asked agent has so long to compensate before its asker goes on. */
const deadlineGraceMs = 5_000

const cancelled = {
  text: JSON.stringify({ error: cancelledReason, name: 'CancelledError' }),
  outcome: 'cancelled',
} as const

const abandoned = {
  text: JSON.stringify({ error: 'the handler has returned without waiting for this call' }),
  outcome: 'failed',
} as const

/** Things happen in the order in which they became due, so a timeout that passed while the node was down comes before a retry. */
export function nextAction(situation: Situation): Action {
  const { now, waiting, open, running } = situation
  const { steps } = indexOf(waiting.journal)
  const interruption = interruptionOf(situation)
  if (interruption !== undefined && [...open.values()].some(canThrow))
    return interrupt(situation, interruption)
  if (isCancelPending(waiting)) return awaitShortTimer(situation)
  const dues = [...open]
    .flatMap(([step, call]) => duesOf(call, steps[step] as Step, situation))
    .filter(({ answer }) => answer !== undefined || running.size < runningMax)
    .sort((left, right) => left.at - right.at)
  const [first] = dues
  if (first === undefined || first.at > now) return { kind: 'wait', until: first?.at ?? Infinity }
  const expired = dues.filter(
    ({ at, step, answer }) => at <= now && answer !== undefined && needsStop(step, situation),
  )
  if (first.answer !== undefined && expired.length > 0)
    return { kind: 'stop', steps: expired.map(({ step }) => step) }
  if (first.answer !== undefined)
    return { kind: 'record', answers: [answerOf(first.step, first.answer, now)] }
  const end = dues.findIndex(({ at, answer }) => at > now || answer !== undefined)
  const due = dues.slice(0, end < 0 ? dues.length : end).slice(0, runningMax - running.size)
  return { kind: 'attempt', steps: due.map(({ step }) => step) }
}

/** The error that has yet to be thrown into the agent, at every call that it waits for. */
export function interruptionOf({
  waiting,
  limit,
}: Pick<Situation, 'waiting' | 'limit'>): Due['answer'] {
  if (isCancelPending(waiting)) return cancelled
  if (limit === undefined || indexOf(waiting.journal).isLimited) return undefined
  return { text: JSON.stringify({ error: limit, name: 'LimitError' }), outcome: 'limited' }
}

function duesOf(call: Call, { call: entry, retry, abort }: Step, situation: Situation): Due[] {
  const { step, due = Infinity } = entry
  const {
    now,
    waiting,
    asked,
    running,
    stopped,
    held,
    fresh,
    runStartedAt,
    returnedAt = 0,
  } = situation
  if (call.op === 'sleep') return [{ at: due, step, answer: { text: '{"value":null}' } }]
  if (call.op === 'signal') {
    const signal = waiting.signals?.find(({ name }) => name === call.name)
    // The node that took the signal may have a clock that is ahead.
    if (signal !== undefined && signal.at <= due)
      return [
        {
          at: Math.min(signal.at, now),
          step,
          answer: { text: `{"value":${signal.text}}` },
        },
      ]
    return [{ at: due, step, answer: timeout(`the signal ${call.name} has not come`, call) }]
  }
  const silent = call.op === 'ask' ? call.to : entry.target
  const expiry =
    'timeoutMs' in call
      ? [
          {
            at: deadlineOf(step, situation),
            step,
            answer: timeout(`${silent} has not answered`, call),
          },
        ]
      : []
  if (running.has(step)) return expiry
  if (repeatsCancelledCall(entry, waiting)) return [{ at: 0, step, answer: cancelled }]
  // The handler has gone on without this call, as after a lost race, and may have compensated for it.
  if (retry !== undefined && !asked.has(step) && abort === undefined && entry.after < returnedAt)
    return [{ at: 0, step, answer: lastFailureOf(retry) }]
  if (held.has(step) && !asked.has(step) && entry.after < returnedAt)
    return [{ at: 0, step, answer: abandoned }]
  const attempt = { at: fresh.has(step) ? 0 : Math.max(retry?.due ?? 0, runStartedAt), step }
  // A call gets its first attempt even if recording it has used up its time, and no other after its deadline.
  const isOverdue = due <= now && !fresh.has(step)
  const isExpiring = expiry.length > 0 && (isOverdue || stopped.has(step) || abort !== undefined)
  return asked.has(step) || held.has(step) || isExpiring ? expiry : [attempt, ...expiry]
}

const canThrow = (call: Call): boolean => call.op !== 'sleep' || call.isAwaited === true

const cancelsChild = (step: number, { children, stoppable }: Situation): boolean =>
  children.has(step) && stoppable.has(step)

const needsStop = (step: number, situation: Situation): boolean =>
  (situation.running.has(step) || cancelsChild(step, situation)) && !situation.stopped.has(step)

function deadlineOf(step: number, situation: Situation): number {
  const { waiting, stopped } = situation
  const due = indexOf(waiting.journal).steps[step]?.call.due ?? Infinity
  return cancelsChild(step, situation) && stopped.has(step) ? due + deadlineGraceMs : due
}

/** Everything below the turn ends first: a compensation must not overtake the effect that it undoes. */
function interrupt(situation: Situation, error: NonNullable<Due['answer']>): Action {
  const { now, open, running, children, stoppable, stopped } = situation
  const overdue = [...running].filter(
    (step) => open.has(step) && deadlineOf(step, situation) <= now,
  )
  const steps = [...new Set([...stoppable, ...overdue])].filter((step) => !stopped.has(step))
  if (steps.length > 0) return { kind: 'stop', steps }
  const deadlines = [...running, ...children]
    .map((step) => deadlineOf(step, situation))
    .filter((at) => at > now)
  const timers = [...open]
    .filter(([, { op }]) => op === 'sleep' && running.size > 0)
    .map(([step]) => deadlineOf(step, situation))
  if (timers.some((at) => at <= now)) return { kind: 'restart' }
  if (deadlines.length > 0) return { kind: 'wait', until: Math.min(...deadlines, ...timers) }
  const rejected = [...open].filter(([, call]) => canThrow(call))
  return { kind: 'record', answers: rejected.map(([step]) => answerOf(step, error, now)) }
}

/** A timer cannot throw, but the call after a short one can. */
function awaitShortTimer({ now, waiting, open }: Situation): Action {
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
