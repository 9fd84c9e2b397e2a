/** What a replica refuses or fails proposals with. */
import { ClustorError } from '../../base/errors.js'
import type { Outcome } from '../../base/errors.js'
import type { LogIndex, Term } from '../../base/ids.js'
import type { Backlog } from '../../flow/admission-control.js'

export const busy = ({ entries, bytes }: Backlog): ClustorError =>
  new ClustorError('ERR_BUSY', `${entries} proposals (${bytes} bytes) are already in flight`, {
    fields: { waitingEntries: entries, waitingBytes: bytes },
  })

export const timedOut = (outcome: Outcome): ClustorError =>
  new ClustorError('ERR_TIMEOUT', 'the proposal was not applied before its deadline', { outcome })

export const aborted = (outcome: Outcome, signal: AbortSignal): ClustorError =>
  new ClustorError('ERR_ABORTED', 'the caller aborted the proposal', {
    outcome,
    cause: signal.reason,
  })

export function lost(
  outcome: Outcome,
  { index, term }: { readonly index: LogIndex; readonly term: Term },
): ClustorError {
  const what =
    outcome === 'unknown' ? 'may still commit' : 'was replaced by another leader and never commits'
  return new ClustorError(
    'ERR_PROPOSAL_LOST',
    `leadership of term ${term} ended; the proposal at index ${index} ${what}`,
    { outcome, fields: { index, term } },
  )
}

/** What a proposal is refused with that does not fit into an entry. */
export function tooLarge(payloadBytes: number, limitBytes: number): ClustorError {
  return new ClustorError(
    'ERR_TOO_LARGE',
    `the proposal has ${payloadBytes} bytes, at most ${limitBytes} are allowed (options proposalBytesMax, payloadBytesMax, segmentBytes)`,
    { fields: { payloadBytes, limitBytes } },
  )
}
