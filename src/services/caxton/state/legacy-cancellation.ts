/** Which cancelled turns format 4 kept as dead letters. Its log entries must replay to the same state, so nothing here may change. */
import { effectsOf, hasEffect, hasFailed, interruptedCalls } from './interrupted-calls.js'
import { stoppedReason } from './invocations.js'
import { indexOf } from './journal.js'
import type { Journal, Step } from './journal.js'

export function legacyUnfinishedReason(journal: Journal | undefined): string | undefined {
  const { steps } = indexOf(journal)
  const { reactions, isUnhandled } = effectsOf(journal)
  const lost =
    reactions.find((step) => isUnhandled(step) && hasFailed(step)) ??
    interruptedCalls(journal).find((step) => isUnhandled(step) && mayCompensate(step, steps))
  return (
    lost &&
    `it was cancelled before ${lost.call.target} succeeded; if that is a compensation, send it with \`caxton queue replay --id\``
  )
}

/** A journal does not show which call is a compensation. One from before the cancellation may be, if an effect preceded it, and it
 *  was being retried or followed a failure, an aborted request or a signal. */
function mayCompensate({ call, retry }: Step, steps: readonly Step[]): boolean {
  const seen = steps.filter((step) => (step.answer?.position ?? step.call.after + 1) <= call.after)
  const wasRetried = retry !== undefined && retry.reason !== stoppedReason
  return seen.some(hasEffect) && (wasRetried || seen.some(maySetBack))
}

function maySetBack(step: Step): boolean {
  const { call, answer } = step
  if (answer === undefined) return hasEffect(step)
  return (
    answer.outcome === 'failed' || answer.outcome === 'limited' || call.target.startsWith('signal ')
  )
}
