/** The name, the key and the errors of an interactive transaction, on either kind of log. */
import { ClustorError, messageOf } from '../../base/errors.js'
import { encodeFailure } from '../../machine/codec/replies.js'
import { digestOfCall } from '../../machine/metadata/idempotency-keys.js'
import { CallStopped, StorageFault } from '../../machine/storage/storage.js'
import { transactionIdleMs, transactionMsMax, transactionWaitMs } from './steps.js'
import type { StepList } from './steps.js'

/** The leader's side of a remote caller's transaction. Each method may be called again after a lost reply. */
export interface RemoteWriter {
  /** The reply to `begin`. */
  readonly begun: Promise<Uint8Array>
  /** Resolves when the transaction can be forgotten. */
  readonly ended: Promise<unknown>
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

export const transactionLost = (): ClustorError =>
  new ClustorError(
    'ERR_ABORTED',
    `the transaction was rolled back, because the leader changed, it was idle for ${transactionIdleMs / 1000} s, or it lasted ${transactionMsMax / 1000} s; nothing was changed, so run it again`,
  )

export const transactionLocked = (): ClustorError =>
  new ClustorError(
    'ERR_ABORTED',
    `the database is locked: other transactions have kept this one waiting for ${transactionWaitMs / 1000} s; make them shorter, or try again`,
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
  if (!mayBeForgotten) return encodeFailure('ERR_ABORTED', transactionLost().message)
  const message = 'the partition has forgotten the keys of that time; raise idempotencyKeysMax'
  return encodeFailure('ERR_RESULT_GONE', message)
}
