import type { PageLog } from '../../sqlite/page-log/page-log.js'
import type { ConnectionGuard, WriteCall } from '../../sqlite/page-log/page-writer.js'
import { SharedTransaction } from '../../sqlite/page-log/shared-transaction.js'
import type { ClustorError } from '../../base/errors.js'
import { admitWrite } from './admission.js'
import type { VoterSpace } from './admission.js'

/** A call that stays open until the disks are known to have room for it. */
export interface UnadmittedWrite {
  readonly write: WriteCall
  readonly refusal: Promise<ClustorError | null>
}

/** Begins and keeps the calls of one batch. Consecutive calls share a SQLite commit where they can.
 *  Its methods throw a StorageFault, or SharedCallsLost. */
export class BatchWriter {
  /** The end of the batch, if that has to wait for the disks. */
  unadmitted: UnadmittedWrite | null = null
  readonly #log: PageLog
  readonly #space: VoterSpace | null
  /** Null until the first call begins. A task that has run on a thread brings its call, whose connection guard must last. */
  #guard: ConnectionGuard | null = null
  #shared: SharedTransaction | null = null

  constructor(log: PageLog, space: VoterSpace | null) {
    this.#log = log
    this.#space = space
  }

  get isValid(): boolean {
    return this.#guard?.isValid === true
  }

  /** Whether kept calls are waiting for `commit`. */
  get isSharing(): boolean {
    return this.#shared !== null
  }

  /** Begins a call with transactions of its own. */
  beginAlone(nowMs: number): WriteCall {
    const shared = this.#shared
    this.commit()
    // A batch can wait for the disks only at its end.
    if (shared !== null && this.unadmitted !== null) throw shared.lose()
    this.#guard ??= this.#log.guardConnection()
    return this.#guard.begin({ nowMs })
  }

  /** Begins a call that shares its commit, unless the schema rules that out. */
  beginShared(nowMs: number): WriteCall {
    if (this.#shared?.takesCalls !== true) {
      const write = this.beginAlone(nowMs)
      if (!write.connection.mayShareCommit) return write
      this.#shared = new SharedTransaction(write)
    }
    return this.#shared.begin(nowMs)
  }

  /** Keeps a call, at once or as `unadmitted`. Shared calls are admitted together, by `commit`. */
  keep(write: WriteCall): void {
    const space = this.isSharing ? null : this.#space
    const refusal = space && admitWrite(write, this.#log, space)
    if (refusal === null) write.keep()
    else this.unadmitted = { write, refusal }
  }

  /** Commits the calls that share a transaction. */
  commit(): void {
    const write = this.#shared?.commit() ?? null
    this.#shared = null
    if (write !== null) this.keep(write)
  }
}
