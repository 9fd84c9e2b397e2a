/** What a cancellation has left undone. */
import { indexOf } from './journal.js'
import type { Journal, Step } from './journal.js'

/** The requests and questions into which the cancellation was thrown. */
export const interruptedCalls = (journal: Journal | undefined): Step[] =>
  indexOf(journal).steps.filter((step) => step.answer?.outcome === 'cancelled' && hasEffect(step))

/** A cancelled turn that had an effect is a dead letter, unless it made calls after the cancellation and the last ones succeeded.
 *  @returns the reason of that dead letter. */
export function unfinishedReason(journal: Journal | undefined): string | undefined {
  const { sent, reactions, isUnhandled } = effectsOf(journal)
  const last = sent.at(-1)
  const failed = reactions.find((step) => isUnhandled(step) && hasFailed(step))
  const stopped = interruptedCalls(journal).find(isUnhandled)
  if (last === undefined || (reactions.length > 0 && failed === undefined)) return undefined
  const open = failed ?? stopped
  const when = open ? `before ${open.call.target} succeeded` : `after ${last.call.target}`
  return `it was cancelled ${when}, and its effects may remain; continue it with \`caxton queue replay --id\`, or give it up with \`caxton queue discard --id\``
}

interface Effects {
  /** The requests and questions that the cancellation did not stop. */
  readonly sent: readonly Step[]
  /** The sent calls that followed the cancellation. */
  readonly reactions: readonly Step[]
  /** Whether the turn sent nothing after the answer of a step. */
  readonly isUnhandled: (step: Step) => boolean
}

export function effectsOf(journal: Journal | undefined): Effects {
  const { steps } = indexOf(journal)
  const sent = steps.filter((step) => hasEffect(step) && step.answer?.outcome !== 'cancelled')
  const actedOn = sent.at(-1)?.call.after ?? -1
  const cancelledAt = steps.find(({ answer }) => answer?.outcome === 'cancelled')?.answer?.position
  return {
    sent,
    reactions: sent.filter(({ call }) => call.after >= (cancelledAt ?? Infinity)),
    isUnhandled: ({ call, answer }) => (answer?.position ?? call.after + 1) > actedOn,
  }
}

/** Status 404 or 410 means that there was nothing to undo. */
export const hasFailed = ({ answer }: Step): boolean =>
  answer === undefined ||
  (answer.outcome === 'failed' && !/^\{"value":\{"status":(404|410),/.test(answer.text))

export const hasEffect = ({ call }: Step): boolean =>
  !/^(sleep$|sample$|elicit$|signal )/.test(call.target)
