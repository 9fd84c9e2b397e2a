/** Lets consecutive calls share one SQLite transaction, with a savepoint each. To the page writer they are one call.
 *
 *  A savepoint cannot isolate every call. An interrupt or `OR ROLLBACK` ends the whole transaction, the locks of one call may block
 *  the next, and a commit may fail because of any of its calls. All of them are then undone, and must run again separately.
 *  That is safe, because none has been logged or answered. */
import { invariant } from '../../base/invariant.js'
import type { WriteCall } from './page-writer.js'
import type { WritingConnection } from './writing-connection.js'

/** The calls of a shared transaction have been undone. Its `cause` is the error of the last one, if that has failed. */
export class SharedCallsLost extends Error {}

export class SharedTransaction {
  /** Whether calls that had succeeded have been undone. */
  isLost = false
  readonly #write: WriteCall
  #hasKeptCalls = false

  /** @param write must not have run any SQL. */
  constructor(write: WriteCall) {
    this.#write = write
  }

  /** False once a call has left something on the connection that the next one must not see. */
  get takesCalls(): boolean {
    return this.#write.isOpen && this.#write.connection.mayShareCommit
  }

  /** The result's `keep` throws SharedCallsLost too. @throws SharedCallsLost */
  begin(nowMs: number): WriteCall {
    const { connection } = this.#write
    try {
      connection.beginSavepoint(nowMs)
    } catch {
      throw this.lose()
    }
    return new SavepointCall(connection, this)
  }

  /** @returns all its calls as one, which must be kept or undone; null if none is left. @throws SharedCallsLost */
  commit(): WriteCall | null {
    if (this.isLost) throw new SharedCallsLost()
    if (!this.#write.isOpen) return null
    try {
      this.#write.connection.commitShared()
    } catch {
      // The separate calls meet the fault again, and report it.
      throw this.lose()
    }
    return this.#write
  }

  /** Undoes all calls. @returns the error to throw. */
  lose(): SharedCallsLost {
    this.isLost = true
    this.#write.undo()
    return new SharedCallsLost()
  }

  /** @param flags of the call. @throws SharedCallsLost */
  keepCall(flags: number): void {
    if (this.#write.connection.wasBlocked) throw this.lose()
    try {
      this.#write.connection.releaseSavepoint()
    } catch {
      throw this.lose()
    }
    this.#write.flags |= flags
    this.#hasKeptCalls = true
  }

  undoCall(): void {
    if (this.#write.connection.wasBlocked) this.lose()
    else if (!this.#hasKeptCalls) this.#write.undo()
    else if (!this.takesCalls || !this.#tryRollback()) this.lose()
  }

  #tryRollback(): boolean {
    try {
      this.#write.connection.rollbackToSavepoint()
      this.#write.connection.releaseSavepoint()
      return true
    } catch {
      return false
    }
  }
}

class SavepointCall implements WriteCall {
  readonly connection: WritingConnection
  readonly #transaction: SharedTransaction
  isOpen = true
  flags = 0

  constructor(connection: WritingConnection, transaction: SharedTransaction) {
    this.connection = connection
    this.#transaction = transaction
  }

  get hasUndoneOthers(): boolean {
    return this.#transaction.isLost
  }

  keep(): void {
    invariant(this.isOpen, 'P8')
    this.isOpen = false
    this.#transaction.keepCall(this.flags)
  }

  undo(): void {
    if (!this.isOpen) return
    this.isOpen = false
    this.#transaction.undoCall()
  }
}
