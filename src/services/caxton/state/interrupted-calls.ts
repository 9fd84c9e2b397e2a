/** What a cancellation has left undone. */
import { stoppedReason } from './invocations.js'
import { indexOf } from './journal.js'
import type { Journal, Step } from './journal.js'

/** The requests and questions into which the cancellation was thrown. */
export const interruptedCalls = (journal: Journal | undefined): Step[] =>
  indexOf(journal).steps.filter((step) => step.answer?.outcome === 'cancelled' && hasEffect(step))

/** A call of a cancelled turn that may be a compensation, that has not succeeded, and that no other call has followed. */
export function lostCompensation(journal: Journal | undefined): Step | undefined {
  const { steps } = indexOf(journal)
  const sent = steps.filter((step) => hasEffect(step) && step.answer?.outcome !== 'cancelled')
  const actedOn = sent.at(-1)?.call.after ?? -1
  const isUnhandled = ({ call, answer }: Step): boolean =>
    (answer?.position ?? call.after + 1) > actedOn
  const cancelledAt = steps.find(({ answer }) => answer?.outcome === 'cancelled')?.answer?.position
  const reactions = sent.filter(({ call }) => call.after >= (cancelledAt ?? Infinity))
  return (
    reactions.find((step) => isUnhandled(step) && hasFailed(step)) ??
    interruptedCalls(journal).find((step) => isUnhandled(step) && mayCompensate(step, steps))
  )
}

/** A journal does not show which call is a compensation. One from before the cancellation may be, if an effect preceded it, and it
 *  was being retried or followed a failure, an aborted request or a signal. */
function mayCompensate({ call, retry }: Step, steps: readonly Step[]): boolean {
  const seen = steps.filter((step) => (step.answer?.position ?? step.call.after + 1) <= call.after)
  const wasRetried = retry !== undefined && retry.reason !== stoppedReason
  return seen.some(hasEffect) && (wasRetried || seen.some(maySetBack))
}

/** Status 404 or 410 means that there was nothing to undo. */
const hasFailed = ({ answer }: Step): boolean =>
  answer === undefined ||
  (answer.outcome === 'failed' && !/^\{"value":\{"status":(404|410),/.test(answer.text))

const hasEffect = ({ call }: Step): boolean =>
  !/^(sleep$|sample$|elicit$|signal )/.test(call.target)

function maySetBack(step: Step): boolean {
  const { call, answer } = step
  if (answer === undefined) return hasEffect(step)
  return (
    answer.outcome === 'failed' || answer.outcome === 'limited' || call.target.startsWith('signal ')
  )
}
