/** The name, the key and the errors of an interactive transaction, on either kind of log. */
import { ClustorError, messageOf } from '../../base/errors.js'
import { encodeFailure } from '../../machine/codec/replies.js'
import type { ReplyPage } from '../../machine/entries/sql-partition.js'
import { digestOfCall } from '../../machine/metadata/idempotency-keys.js'
import { CallStopped, StorageFault } from '../../machine/storage/storage.js'
import type { StepList } from './steps.js'

/** The leader's side of a remote caller's transaction. Each method may be called again after a lost reply. */
export interface RemoteWriter {
  /** The reply to `begin`. */
  readonly begun: Promise<Uint8Array>
  /** Resolves when the transaction can be forgotten. */
  readonly ended: Promise<unknown>
  /** Why it was rolled back against its caller's will; null if it was not. */
  readonly loss: ClustorError | null
  /** Runs the steps that came with `begin`, once. @returns their reply; null if they have not run. */
  runFirst?(list: StepList | null): Required<Pick<ReplyPage, 'bytes' | 'begun'>> | null
  run(sequence: number, list: StepList): Uint8Array
  /** @returns null if only the log knows the outcome. */
  commit(sequence: number): Promise<Uint8Array | null>
  rollback(): void
}

export const transactionName = 'SQL transaction'

export const keyOfTransaction = (
  id: string,
): { readonly key: string; readonly digest: Uint8Array } => ({
  key: id,
  digest: digestOfCall(Buffer.from(transactionName)),
})

/** Why a transaction can be rolled back although its SQL is right. The keys are labels of a metric. */
const lossCauses = {
  'leader-changed': 'the leader changed',
  idle: 'it was idle for longer than transactionIdleMs while another writer waited',
  'too-long': 'it lasted longer than transactionMsMax',
  'contact-lost': 'its node lost contact with the leader',
  'replica-stopped': 'its replica was stopped',
  'storage-fault': 'its node could not read the pages that it had written',
  'log-switched': "the database's log switched between statements and pages",
  'writes-discarded': 'the leader had to discard its uncommitted writes',
  'state-changed': "the leader's database changed while it was open",
  'replay-differed': 'its statements gave other results when the leader repeated them',
  'request-lost': 'one of its requests did not reach the leader',
  withdrawn: 'its caller gave it up',
} as const

export type LossCause = keyof typeof lossCauses

export const transactionLost = (reason: LossCause): ClustorError =>
  new ClustorError(
    'ERR_ABORTED',
    `the transaction was rolled back, because ${lossCauses[reason]}; nothing was changed, so run it again`,
    { fields: { reason } },
  )

/** Null unless the error is from `transactionLost`. */
export function lossCauseOf(error: unknown): LossCause | null {
  const reason = error instanceof ClustorError ? error.fields['reason'] : null
  return typeof reason === 'string' && reason in lossCauses ? (reason as LossCause) : null
}

export const transactionLocked = (transactionWaitMs: number): ClustorError =>
  new ClustorError(
    'ERR_ABORTED',
    `the database is locked: other transactions have kept this one waiting for ${transactionWaitMs / 1000} s; make them shorter, raise transactionWaitMs, or try again`,
  )

export const failureReply = ({ code, message }: ClustorError): Uint8Array =>
  encodeFailure(code, message)

export function asEnding(cause: unknown): ClustorError {
  if (cause instanceof ClustorError) return cause
  if (cause instanceof CallStopped && cause.code !== 'ERR_TIMEOUT')
    return new ClustorError(cause.code, cause.sentenceFor('the transaction'))
  const code =
    cause instanceof StorageFault && cause.kind === 'full' ? 'ERR_DISK_FULL' : 'ERR_ABORTED'
  const message = `the leader has rolled the transaction back, because ${messageOf(cause)}; run clustor why if that happens again`
  return new ClustorError(code, message, { cause })
}

/** The reply to `find-outcome` for a transaction whose key is unknown. */
export function missingOutcome({
  mayBeForgotten,
}: {
  readonly mayBeForgotten: boolean
}): Uint8Array {
  if (!mayBeForgotten) return failureReply(transactionLost('leader-changed'))
  const message = 'the partition has forgotten the keys of that time; raise idempotencyKeysMax'
  return encodeFailure('ERR_RESULT_GONE', message)
}

/** Whether a reply says that a transaction is not in the log. The log does not know why, but the node that ran it may. */
export const isMissingOutcome = (reply: Uint8Array): boolean =>
  Buffer.compare(reply, missingOutcome({ mayBeForgotten: false })) === 0
