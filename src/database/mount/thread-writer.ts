import type { OpenTransactions } from '../runtime/open-transactions.js'
import { writerWatchOf } from '../statements/writer-watch.js'
import type { WatchedTransaction } from '../statements/writer-watch.js'
import { lockShareMs } from '../write-lock/write-lock.js'
import type { WriteLock } from '../write-lock/write-lock.js'
import type { Deadline } from './deadline.js'
import type { Draft } from './draft.js'
import type { MountedDatabase } from './mounted-database.js'
import type { SubmittedWrite } from './submitted-write.js'

/** A transaction that has only read for this long gives up the lock. */
const readerHoldMs = 1_000
/** A thread that writes again within this time is taken to be in a loop. Its lock is kept for as long after a commit. */
const loopGapMs = 2
/** How long a kept lock waits for this replica to apply its last write. */
const applyMs = 100

interface ThreadPorts {
  readonly database: MountedDatabase
  readonly transactions: OpenTransactions
  /** Names the mount for operators. */
  readonly client: string
  /** Whether the thread is in a write transaction. */
  isWriting(): boolean
  /** Called when this object has nothing left to remember. */
  onIdle(): void
}

/** Holds the write lock for the connections of one thread, which has one request at a time. Losing the lock fails no transaction by
 *  itself, because a commit takes it again. */
export class ThreadWriter {
  readonly #ports: ThreadPorts
  #lock: WriteLock | null = null
  #watched: WatchedTransaction | null = null
  /** The commit that has just ended. */
  #lastWrite: SubmittedWrite | null = null
  #isInLoop = false
  /** Set from the request for the lock until the outcome is known, while a draining node waits. */
  #endTransaction: (() => void) | null = null
  #timer: NodeJS.Timeout | undefined

  constructor(ports: ThreadPorts) {
    this.#ports = ports
  }

  /** @returns the lock, and whether it was kept from the last commit. Such a lock comes without a linearizable read. */
  async lock(deadline: Deadline): Promise<{ readonly lock: WriteLock; readonly wasKept: boolean }> {
    this.#endTransaction ??= this.#ports.transactions.add()
    const { lock: earlier, lastWrite } = this.#take()
    this.#isInLoop = lastWrite !== null
    if (earlier?.log.isAhead === true && lastWrite !== null)
      await deadline.shortenedTo(applyMs).race(lastWrite.applied)
    lastWrite?.forget()
    const wasKept = lastWrite !== null && earlier?.readsCommitted === true
    if (!wasKept) earlier?.release()
    const lock = wasKept ? earlier : await this.#ports.database.lock(deadline).catch(this.#fail)
    this.#store(lock, () => this.#checkHolder(), readerHoldMs)
    this.#watched = writerWatchOf(lock.host.machine).begin(this.#ports.client)
    return { lock, wasKept }
  }

  /** @throws as `MountedDatabase.commit`. */
  async commit(draft: Draft, deadline: Deadline): Promise<SubmittedWrite> {
    this.#endTransaction ??= this.#ports.transactions.add()
    const { lock } = this.#take()
    const keepsLock = this.#isInLoop && lock !== null && lock.ageMs < lockShareMs
    const write = await this.#ports.database
      .commit(draft, lock, deadline, { keepsLock })
      .catch(this.#fail)
    this.#noteEnd()
    this.#store(keepsLock ? lock : null, () => this.release(), loopGapMs)
    this.#lastWrite = write
    return write
  }

  release(): void {
    this.#drop()
    this.#noteEnd()
    this.#ports.onIdle()
  }

  readonly #fail = (error: unknown): never => {
    this.#noteEnd()
    throw error
  }

  #noteEnd(): void {
    this.#endTransaction?.()
    this.#endTransaction = null
  }

  #checkHolder(): void {
    const lock = this.#lock
    const hasExpired = lock !== null && lock.ageMs >= lock.host.ports.limits.transactionMsMax
    if (hasExpired) this.#watched?.end('too-long')
    if (hasExpired || this.#lock?.readsCommitted !== true || !this.#ports.isWriting())
      this.release()
    else this.#timer = setTimeout(() => this.#checkHolder(), readerHoldMs).unref()
  }

  #store(lock: WriteLock | null, onTimeout: () => void, delayMs: number): void {
    // A request whose connection has stopped waiting may have overlapped with this one.
    this.#drop()
    this.#lock = lock
    this.#timer = setTimeout(onTimeout, delayMs).unref()
  }

  #drop(): void {
    const { lock, lastWrite } = this.#take()
    lock?.release()
    lastWrite?.forget()
  }

  #take(): { readonly lock: WriteLock | null; readonly lastWrite: SubmittedWrite | null } {
    const taken = { lock: this.#lock, lastWrite: this.#lastWrite }
    clearTimeout(this.#timer)
    this.#watched?.end()
    this.#lock = this.#watched = this.#lastWrite = null
    return taken
  }
}
