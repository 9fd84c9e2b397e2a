import { timeCall } from '../../apply/call-table.js'
import { ClustorError } from '../../base/errors.js'
import { encodeResult } from '../../machine/codec/replies.js'
import type { TransactionWish } from '../../machine/entries/sql-partition.js'
import type { MachineParts } from '../../machine/state/machine-parts.js'
import { StorageFault } from '../../machine/storage/storage.js'
import { lacksFiles } from '../../sqlite/driver/sql-errors.js'
import type { WriteCall } from '../../sqlite/page-log/page-writer.js'
import { sqliteStoreOf } from '../../sqlite/store.js'
import { markUsed, rememberKey } from '../page-log/engine-tables.js'
import { NoteTaker } from '../page-log/note.js'
import { runStatements, watchSize } from '../page-log/run-statements.js'
import { beyondSizeLimit } from '../statements/calls.js'
import {
  asEnding,
  keyOfTransaction,
  lossCauseOf,
  transactionLost,
  transactionName,
} from '../statements/transactions.js'
import { assertNoOrphans } from '../statements/orphans.js'
import { writerWatchOf } from '../statements/writer-watch.js'
import type { WatchedTransaction } from '../statements/writer-watch.js'
import { runSteps, stepErrorOf } from '../statements/run-steps.js'
import { TransactionClock } from '../statements/transaction-clock.js'
import type { ClockPorts } from '../statements/transaction-clock.js'
import type { LossCause } from '../statements/transactions.js'
import type { StepError, StepList, StepOutcomes } from '../statements/steps.js'

/** What a transaction needs from the holder of the write lock. */
export interface TransactionHost extends ClockPorts {
  readonly machine: MachineParts
  readonly bytesMax: number
  readonly noteBytesMax: number
  /** The key that the next commit must store, so that the outcome of its write batch can be found; null if an earlier one has. */
  readonly wantedKey: string | null
  /** Why the lock was lost, once it is. */
  readonly loss: LossCause
  /** See `admitWrite`. */
  admit(write: WriteCall): Promise<ClustorError | null> | null
  /** Joins the next write batch. @param entry null only to learn whether what it has read is committed.
   *  @throws (by rejection) a ClustorError, whose outcome may be unknown. */
  join(entry: Uint8Array | null): Promise<void>
  /** Called once, after `join` if that is called at all. */
  onEnd(): void
}

export interface TransactionSettings extends TransactionWish {
  readonly nowMs: number
  /** Whether its state is known to be committed and current. Otherwise only an entry that is written under the same grant can show that. */
  readonly isConfirmed: boolean
}

const committed = encodeResult(null)
/** Databases in which the last transaction found no room for a temporary file. */
const lackingFiles = new WeakSet<MachineParts>()

/** An interactive transaction on this replica's writer. Its steps either continue SQLite's transaction, or are a whole batch. */
export class PageTransaction {
  readonly clock: TransactionClock
  /** Why it was rolled back, if that was neither for its SQL nor by `rollback`. */
  loss: LossCause | null = null
  readonly #host: TransactionHost
  readonly #write: WriteCall
  readonly #settings: TransactionSettings
  readonly #note: NoteTaker
  readonly #watched: WatchedTransaction
  readonly #hasGrownTooLarge: () => boolean
  #isOpen = true
  #hasRead = false
  /** Whether its commit waits until the disks are known to have room. Only the loss of the lock can stop it then. */
  #isAdmitting = false
  /** What `rollback` waits for. */
  #confirmation: Promise<void> | null = null

  #onEnd: () => void = () => undefined

  /** @throws StorageFault */
  constructor(host: TransactionHost, write: WriteCall, settings: TransactionSettings) {
    this.clock = new TransactionClock(host)
    this.#host = host
    this.#write = write
    this.#settings = settings
    this.#note = new NoteTaker(host.noteBytesMax)
    this.#hasGrownTooLarge = watchSize(write.connection, host.machine.state.disk.bytesMax)
    if (lackingFiles.delete(host.machine)) write.connection.workInMemory()
    this.#watched = writerWatchOf(host.machine).begin(settings.client)
  }

  /** Sets the function that is called when the transaction has ended, and its outcome is known. */
  onEnd(listener: () => void): void {
    if (this.#isOpen) this.#onEnd = listener
    else listener()
  }

  /** @throws a ClustorError, after which it has ended. */
  run(list: StepList): StepOutcomes {
    this.#assertOpen()
    this.#hasRead = true
    const { machine } = this.#host
    let outcomes: StepOutcomes
    this.#watched.note(list)
    try {
      outcomes = this.clock.run(() =>
        timeCall(machine, 'command', transactionName, () => this.#run(list)),
      )
      if (this.#write.connection.hasWritten && this.#hasGrownTooLarge()) {
        const message = beyondSizeLimit('the transaction', machine.state.disk.bytesMax)
        throw new ClustorError('ERR_DISK_FULL', message)
      }
    } catch (thrown) {
      const error = this.#fail(thrown)
      if (error instanceof ClustorError) throw error
      throw new ClustorError('ERR_REJECTED', stepErrorOf(error).message, { cause: error })
    }
    const { hasWritten } = this.#write.connection
    if (outcomes.wasRolledBack) this.#undo()
    return hasWritten ? { ...outcomes, writes: true } : outcomes
  }

  /** @returns the violated constraint, if it was rolled back for one. @throws a ClustorError, whose outcome may be unknown. */
  async commit(): Promise<StepError | null> {
    this.#assertOpen()
    let entry: Uint8Array | null = null
    let violation: StepError | null = null
    let refusal: ClustorError | null = null
    try {
      if (this.#write.connection.hasWritten) {
        this.#checkForeignKeys()
        const key = this.#commitLocally()
        const admission = this.#host.admit(this.#write)
        if (admission !== null) refusal = await this.#awaitAdmission(admission, key)
        if (refusal === null) entry = this.#keep()
      }
    } catch (thrown) {
      const error = sqliteStoreOf(this.#host.machine.state).callerError(thrown)
      if (error instanceof StorageFault) throw this.#fail(error)
      violation = stepErrorOf(error)
    }
    this.#write.undo()
    if (refusal !== null) {
      this.loss = lossCauseOf(refusal)
      this.#end()
      throw refusal
    }
    const committing = this.#host.join(entry)
    this.#end(committing)
    try {
      await committing
    } catch (error) {
      writerWatchOf(this.#host.machine).countLoss(lossCauseOf(error))
      throw error
    }
    return violation
  }

  /** Resolves when all that it has read is known to be committed and current. @throws a ClustorError if it may not be. */
  async rollback(): Promise<void> {
    if (!this.#isAdmitting) this.#undo()
    await this.#confirmation
  }

  /** Rolls back at once. */
  abort(loss: LossCause = 'withdrawn'): void {
    if (!this.#isOpen || this.#isAdmitting) return
    this.loss = loss
    this.#undo()
  }

  /** The lock may have come from a deposed leader, or after writes that are never committed. */
  #undo(): void {
    this.#write.undo()
    if (this.#isOpen && this.#hasRead && !this.#settings.isConfirmed) {
      this.#confirmation = this.#host.join(null)
      this.#confirmation.catch(() => undefined)
    }
    this.#end()
  }

  #run(list: StepList): StepOutcomes {
    const { connection } = this.#write
    const timeoutMs = this.#host.limits.transactionMsMax
    const scope = { observer: this.#note, timeoutMs, ownsTransactions: true }
    if (list.mode === 'autocommit' && !connection.isInTransaction)
      return runStatements(connection, list, { ...scope, ownsTransactions: false })
    if (!connection.isInTransaction) connection.begin()
    return connection.call((database) => runSteps(database, list, 'sqlite', connection), scope)
  }

  /** Release 0.4.0 has promised this check for a transaction with foreign keys off. */
  #checkForeignKeys(): void {
    if (!this.#settings.areKeysOff || this.#host.machine.database?.isLegacy !== true) return
    this.#write.connection.call(assertNoOrphans, { timeoutMs: this.#host.limits.transactionMsMax })
  }

  /** @returns the key that it has stored. */
  #commitLocally(): string | null {
    const write = this.#write
    const { machine, wantedKey } = this.#host
    if (wantedKey !== null) {
      const { digest } = keyOfTransaction(wantedKey)
      rememberKey(write, wantedKey, { digest, reply: committed }, machine.activation.keysMax)
    }
    markUsed(write, machine.metadata)
    if (write.connection.isInTransaction) write.connection.commit()
    return wantedKey
  }

  /** @returns why it cannot be kept. @param key that it has stored. */
  async #awaitAdmission(
    admission: Promise<ClustorError | null>,
    key: string | null,
  ): Promise<ClustorError | null> {
    this.#isAdmitting = true
    const refusal = await admission.finally(() => (this.#isAdmitting = false))
    if (refusal !== null || !this.#write.isOpen) return refusal ?? transactionLost(this.#host.loss)
    // The transactions before it may have been submitted meanwhile, so that it is the first of another write batch.
    if (this.#host.wantedKey !== key) this.#commitLocally()
    return null
  }

  /** @returns the payload of its entry. */
  #keep(): Uint8Array {
    const { bytesMax } = this.#host
    const { nowMs, areKeysOff } = this.#settings
    this.#write.keep()
    return this.#note.entry({ name: transactionName, areKeysOff }, nowMs, committed, bytesMax)
  }

  #assertOpen(): void {
    if (this.#isAdmitting)
      throw new ClustorError('ERR_CLOSED', 'the transaction is being committed')
    if (this.#isOpen && this.#write.isOpen) return
    if (this.#isOpen) this.loss = this.#host.loss
    this.#end()
    throw transactionLost(this.loss ?? 'withdrawn')
  }

  /** @returns a ClustorError, or an error of the caller's SQL. */
  #fail(thrown: unknown): unknown {
    const { machine } = this.#host
    const store = sqliteStoreOf(machine.state)
    const error = store.callerError(thrown)
    this.#write.undo()
    this.#end()
    if (!(error instanceof StorageFault)) return error
    if (lacksFiles(error) && error.kind !== 'full') lackingFiles.add(machine)
    store.freeSpace()
    return asEnding(error)
  }

  /** @param outcome settles when the log has decided about it. */
  #end(outcome = this.#confirmation): void {
    if (!this.#isOpen) return
    this.#isOpen = false
    this.#watched.end(this.loss)
    this.#host.onEnd()
    if (outcome === null) this.#onEnd()
    else outcome.then(this.#onEnd, this.#onEnd)
  }
}
