import { ClustorError, messageOf } from '../../base/errors.js'
import { encodeResult } from '../../machine/codec/replies.js'
import type { PageLog } from '../../sqlite/page-log/page-log.js'
import { changeFlags } from '../../sqlite/page-log/page-writer.js'
import type { ConnectionGuard, WriteCall } from '../../sqlite/page-log/page-writer.js'
import { admitWrite } from '../page-log/admission.js'
import { markUsed } from '../page-log/engine-tables.js'
import { unnotedEntry } from '../page-log/note.js'
import { watchSize } from '../page-log/run-statements.js'
import { beyondSizeLimit } from '../statements/calls.js'
import { transactionName } from '../statements/transactions.js'
import type { QueueHost, TransactionQueue } from '../write-lock/transaction-queue.js'
import type { Grant } from '../write-lock/grant.js'
import type { Deadline } from './deadline.js'
import { SubmittedWrite } from './submitted-write.js'

export type ReplicaWriter = QueueHost & { readonly queue: TransactionQueue }

/** A finished transaction of a mounted connection. */
export interface Draft {
  readonly changesSchema: boolean
  /** Makes it a commit of the call. @returns false unless it was written on the newest pages of that log. */
  adopt(log: PageLog, call: WriteCall): boolean
}

const committed = encodeResult(null)
const selectEngineSchema = `
  SELECT group_concat(sql) AS sql
  FROM (SELECT sql FROM sqlite_schema WHERE lower(tbl_name) GLOB '[_]clustor*' ORDER BY name)`

/** A grant under which this replica has applied every earlier write, so that a draft can be written on its committed pages. */
export class WriteLock {
  readonly writer: ReplicaWriter
  readonly log: PageLog
  readonly #grant: Grant
  readonly #guard: ConnectionGuard
  readonly #onEnd: () => void
  readonly #startMs = performance.now()
  #hasEnded = false

  /** @throws (by rejection) ERR_ABORTED if others hold it until the deadline; why the leader has refused it. */
  static async take(writer: ReplicaWriter, deadline: Deadline): Promise<WriteLock> {
    const taking = new Promise<WriteLock>((resolve, reject) => {
      const run = (grant: Grant, log: PageLog): Promise<void> =>
        new Promise((onEnd) => resolve(new WriteLock(writer, grant, log, onEnd)))
      writer.queue
        .useLock({ readsCommitted: true, isWanted: () => !deadline.hasPassed, run })
        .then((isUsed) => isUsed || reject(replicaBehind()), reject)
    })
    taking.catch((error: unknown) => writer.ports.stopIfInvariant(error))
    const lock = await deadline.race(taking)
    if (lock !== null) return lock
    taking.then(
      (late) => late.end(),
      () => undefined,
    )
    throw new ClustorError(
      'ERR_ABORTED',
      'the leader has not granted the write lock within timeoutMs (clustor why shows what is in the way)',
    )
  }

  private constructor(writer: ReplicaWriter, grant: Grant, log: PageLog, onEnd: () => void) {
    this.writer = writer
    this.log = log
    this.#grant = grant
    this.#guard = log.guardConnection()
    this.#onEnd = onEnd
  }

  get ageMs(): number {
    return performance.now() - this.#startMs
  }

  /** Whether a draft can be submitted now, as far as this node knows. */
  get isValid(): boolean {
    return !this.#hasEnded && this.#grant.isOpen && this.#guard.isValid && !this.log.isAhead
  }

  /** Hands a draft to the leader. @returns null if the lock or the time has ended before that.
   *  @throws ERR_ABORTED after a conflict; ERR_FORBIDDEN; ERR_DISK_FULL; StorageFault */
  async submit(
    draft: Draft,
    deadline: Deadline,
    { isLast }: { readonly isLast: boolean },
  ): Promise<SubmittedWrite | null> {
    if (!this.isValid) return null
    const { start } = this.#grant
    const nowMs = start.nowMs + Math.floor(this.ageMs)
    const call = this.#guard.begin({ nowMs })
    try {
      this.#adopt(draft, call)
      const refusal = await admitWrite(call, this.log, this.writer.ports.space)
      if (refusal !== null) throw refusal
      if (!call.isOpen || !this.#grant.isOpen || deadline.hasPassed) return null
      call.keep()
    } finally {
      call.undo()
    }
    const write = this.log.cut()
    const entries = [unnotedEntry({ name: transactionName }, nowMs, committed)]
    const reply = this.#grant.submit({ entries, write }, { isLast })
    if (isLast) this.#release()
    return new SubmittedWrite(this, { write, base: start.base, reply })
  }

  /** What has been submitted is still logged. It can be called again. */
  end(): void {
    if (this.#hasEnded) return
    this.#grant.end()
    this.#release()
  }

  #release(): void {
    this.#hasEnded = true
    if (this.#guard.isValid) this.log.report('lock-passed')
    this.#onEnd()
  }

  #adopt(draft: Draft, call: WriteCall): void {
    const { state, metadata } = this.writer.machine
    const { bytesMax } = state.disk
    const hasGrownTooLarge = watchSize(call.connection, bytesMax)
    const engineSchema = draft.changesSchema ? engineSchemaOf(call) : null
    if (!draft.adopt(this.log, call)) {
      const message =
        'the transaction has lost the write lock, after a change of leader or a long time, and another one has written'
      throw new ClustorError('ERR_ABORTED', message)
    }
    if (draft.changesSchema) {
      call.flags |= changeFlags.schema
      this.log.forgetSchema()
      assertEngineSchema(call, engineSchema)
    }
    if (hasGrownTooLarge())
      throw new ClustorError('ERR_DISK_FULL', beyondSizeLimit('the transaction', bytesMax))
    markUsed(call, metadata)
  }
}

export const replicaBehind = (): ClustorError =>
  new ClustorError('ERR_UNAVAILABLE', "this node's replica has not caught up with its leader")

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
