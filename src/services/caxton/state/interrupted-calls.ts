/** What a cancellation has left undone. */
import { stoppedReason } from './invocations.js'
import { indexOf } from './journal.js'
import type { Journal, Step } from './journal.js'

/** The requests and questions into which the cancellation was thrown. */
export const interruptedCalls = (journal: Journal | undefined): Step[] =>
  indexOf(journal).steps.filter((step) => step.answer?.outcome === 'cancelled' && hasEffect(step))

/** A journal does not show which call is a compensation. One may be if an effect preceded it, the agent did nothing about losing
 *  it, and it was being retried or followed a failure or a signal. */
export function lostCompensation(journal: Journal | undefined): Step | undefined {
  const { steps } = indexOf(journal)
  const sent = steps.filter((step) => hasEffect(step) && step.answer?.outcome !== 'cancelled')
  return interruptedCalls(journal).find(({ call, retry, answer }) => {
    const seen = steps.filter((step) => (step.answer?.position ?? Infinity) <= call.after)
    const isHandled = sent.some((step) => step.call.after >= (answer?.position ?? 0))
    const wasRetried = retry !== undefined && retry.reason !== stoppedReason
    return !isHandled && seen.some(hasEffect) && (wasRetried || seen.some(maySetBack))
  })
}

const hasEffect = ({ call }: Step): boolean =>
  !/^(sleep$|sample$|elicit$|signal )/.test(call.target)

const maySetBack = ({ call, answer }: Step): boolean =>
  answer?.outcome === 'failed' || answer?.outcome === 'limited' || call.target.startsWith('signal ')
