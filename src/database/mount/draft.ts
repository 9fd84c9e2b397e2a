import { ClustorError, messageOf } from '../../base/errors.js'
import { encodeResult } from '../../machine/codec/replies.js'
import type { PageLog } from '../../sqlite/page-log/page-log.js'
import { changeFlags } from '../../sqlite/page-log/page-writer.js'
import type { WriteCall } from '../../sqlite/page-log/page-writer.js'
import { admitWrite } from '../page-log/admission.js'
import { markUsed } from '../page-log/engine-tables.js'
import { unnotedEntry } from '../page-log/note.js'
import { watchSize } from '../page-log/run-statements.js'
import { beyondSizeLimit } from '../statements/calls.js'
import { transactionName } from '../statements/transactions.js'
import type { WriteLock } from '../write-lock/write-lock.js'
import type { Deadline } from './deadline.js'
import { SubmittedWrite } from './submitted-write.js'

/** A finished transaction of a mounted connection. */
export interface Draft {
  readonly changesSchema: boolean
  /** Set for a write of the engine, which neither marks the database as used nor counts against its size limit. */
  readonly isInternal?: true
  /** Makes it a commit of the call. @returns false unless it was written on the newest pages of that log. */
  adopt(log: PageLog, call: WriteCall): boolean
  /** Adds a write of the engine, once the draft has passed its checks. */
  readonly finish?: (call: WriteCall) => void
}

const committed = encodeResult(null)
const selectEngineSchema = `
  SELECT group_concat(sql) AS sql
  FROM (SELECT sql FROM sqlite_schema WHERE lower(tbl_name) GLOB '[_]clustor*' ORDER BY name)`

/** Hands a draft to the leader. It was written on committed pages, so the lock's replica must have applied every earlier write.
 *  @returns null if the lock or the time has ended before that.
 *  @throws ERR_ABORTED after a conflict; ERR_FORBIDDEN; ERR_DISK_FULL; StorageFault */
export async function submitDraft(
  draft: Draft,
  lock: WriteLock,
  deadline: Deadline,
  options: { readonly isLast: boolean },
): Promise<SubmittedWrite | null> {
  if (!lock.readsCommitted) return null
  const { nowMs } = lock
  const call = lock.begin({ nowMs })
  try {
    adopt(draft, lock, call)
    const refusal = await admitWrite(call, lock.log, lock.host.ports.space)
    if (refusal !== null) throw refusal
    if (!call.isOpen || !lock.isValid || deadline.hasPassed) return null
    call.keep()
  } finally {
    call.undo()
  }
  const entries = [unnotedEntry({ name: transactionName }, nowMs, committed)]
  return new SubmittedWrite(lock, lock.submit(entries, options))
}

function adopt(draft: Draft, { host, log }: WriteLock, call: WriteCall): void {
  const { state, metadata } = host.machine
  const { bytesMax } = state.disk
  const hasGrownTooLarge = watchSize(call.connection, bytesMax)
  const engineSchema = draft.changesSchema ? engineSchemaOf(call) : null
  if (!draft.adopt(log, call)) {
    const message =
      'the transaction lost the write lock before its commit, and the database has changed since'
    throw new ClustorError('ERR_ABORTED', message)
  }
  if (draft.isInternal) return
  if (draft.changesSchema) {
    call.flags |= changeFlags.schema
    log.forgetSchema()
    assertEngineSchema(call, engineSchema)
  }
  if (hasGrownTooLarge())
    throw new ClustorError('ERR_DISK_FULL', beyondSizeLimit('the transaction', bytesMax))
  markUsed(call, metadata)
  draft.finish?.(call)
}

const engineSchemaOf = ({ connection }: WriteCall): unknown =>
  connection.get(selectEngineSchema)?.['sql']

/** Every replica must still be able to open the database. @throws ERR_FORBIDDEN */
function assertEngineSchema(call: WriteCall, expected: unknown): void {
  try {
    // This parses the schema again, even if its cookie has not changed.
    call.connection.exec('PRAGMA writable_schema = RESET')
    if (engineSchemaOf(call) === expected) return
  } catch (cause) {
    const message = `the node's SQLite cannot read the new schema (${messageOf(cause)})`
    throw new ClustorError('ERR_FORBIDDEN', message, { cause })
  }
  throw new ClustorError(
    'ERR_FORBIDDEN',
    'tables whose names begin with _clustor belong to the engine',
  )
}
