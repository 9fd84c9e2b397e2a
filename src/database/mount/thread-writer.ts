/** Holds the write lock for the connections of one thread, which has one request at a time.
 *
 *      idle --lock--> in-transaction --commit--> committed --lock--> in-transaction ...
 *
 *  A thread takes a kept lock without a request, so the state can still be `committed` when its next commit arrives.
 *  `release` leads to `idle` from every state. A request that is waiting has taken the state with it, so this object is `idle` meanwhile.
 *  Losing the lock fails no transaction by itself, because a commit acquires it again. */
import { invariant } from '../../base/invariant.js'
import type { OpenTransactions } from '../runtime/open-transactions.js'
import { writerWatchOf } from '../statements/writer-watch.js'
import type { HolderStatements, WatchedTransaction } from '../statements/writer-watch.js'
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
/** How often the lock that is kept for an active application looks for other writers. */
const lookMs = 10
/** How long a kept lock waits for this replica to apply its last write. */
const applyMs = 100

interface ThreadPorts {
  readonly database: MountedDatabase
  readonly transactions: OpenTransactions
  /** Names the mount for operators. */
  readonly client: string
  readonly statementsOf?: () => HolderStatements
  /** Whether the thread is in a write transaction. */
  isWriting(): boolean
  /** Keeps the thread from taking a kept lock without a request. @returns whether it is using that lock now. */
  recallLock(): boolean
  /** Called when this object has nothing left to remember. */
  onIdle(): void
}

interface InTransaction {
  readonly kind: 'in-transaction'
  readonly lock: WriteLock
  readonly watched: WatchedTransaction
  readonly startMs: number
}

/** A commit has just ended. The lock is kept only for a thread that is in a loop, or for an active application. */
interface Committed {
  readonly kind: 'committed'
  readonly lock: WriteLock | null
  readonly write: SubmittedWrite
}

type State = { readonly kind: 'idle'; readonly lock: null } | InTransaction | Committed

const idle: State = { kind: 'idle', lock: null }

export class ThreadWriter {
  readonly #ports: ThreadPorts
  #state = idle
  #isInLoop = false
  /** Set from the request for the lock until the outcome is known, while a draining node waits. */
  #endTransaction: (() => void) | null = null
  #timer: NodeJS.Timeout | undefined
  /** Unlike that one, it outlasts a state, which saves a timer for each commit. */
  #lookTimer: NodeJS.Timeout | null = null

  constructor(ports: ThreadPorts) {
    this.#ports = ports
  }

  get holdsLock(): boolean {
    return this.#state.lock?.isValid === true
  }

  get hasKeptLock(): boolean {
    return this.#state.kind === 'committed' && this.#state.lock?.readsCommitted === true
  }

  /** @returns the lock, and whether it was kept from the last commit. Such a lock comes without a linearizable read. */
  async lock(deadline: Deadline): Promise<{ readonly lock: WriteLock; readonly wasKept: boolean }> {
    this.#endTransaction ??= this.#ports.transactions.add()
    const earlier = this.#take()
    this.#isInLoop = earlier.kind === 'committed'
    if (earlier.kind === 'committed') {
      if (earlier.lock?.log.isAhead === true)
        await deadline.shortenedTo(applyMs).race(earlier.write.applied)
      earlier.write.forget()
    }
    const kept = earlier.kind === 'committed' && earlier.lock?.readsCommitted ? earlier.lock : null
    if (kept === null) earlier.lock?.release()
    const lock = kept ?? (await this.#ports.database.lock(deadline).catch(this.#fail))
    this.#drop()
    this.#beginTransaction(lock)
    return { lock, wasKept: kept !== null }
  }

  /** @throws as `MountedDatabase.commit`. */
  async commit(draft: Draft, deadline: Deadline): Promise<SubmittedWrite> {
    this.#endTransaction ??= this.#ports.transactions.add()
    const earlier = this.#take()
    if (earlier.kind === 'committed') this.#noteResumed(earlier)
    const { lock } = earlier
    const keepsLock = lock !== null && this.#mayKeep(lock)
    const write = await this.#ports.database
      .commit(draft, lock, deadline, { keepsLock })
      .catch(this.#fail)
    this.#noteEnd()
    this.#drop()
    this.#enter({ kind: 'committed', lock: keepsLock ? lock : null, write })
    return write
  }

  release(): void {
    this.#drop()
    this.#noteEnd()
    this.#ports.onIdle()
  }

  /** Another thread wants the lock that may be kept for this one. */
  yieldIdleLock(): void {
    const state = this.#state
    if (state.kind === 'committed' && this.#keepsIdle(state)) this.#recall(state)
  }

  /** Releases the lock, unless a request is using it. */
  abandon(): void {
    if (this.#state.kind !== 'idle') this.release()
  }

  #mayKeep(lock: WriteLock): boolean {
    return this.#ports.database.keepsIdleLock(lock) || (this.#isInLoop && lock.ageMs < lockShareMs)
  }

  #noteResumed({ write }: Committed): void {
    this.#isInLoop = true
    write.forget()
  }

  #beginTransaction(lock: WriteLock): void {
    const watched = writerWatchOf(lock.host.machine).begin(
      this.#ports.client,
      this.#ports.statementsOf,
    )
    this.#enter({ kind: 'in-transaction', lock, watched, startMs: performance.now() })
  }

  readonly #fail = (error: unknown): never => {
    this.#noteEnd()
    throw error
  }

  #noteEnd(): void {
    this.#endTransaction?.()
    this.#endTransaction = null
  }

  #enter(state: InTransaction | Committed): void {
    invariant(this.#state.kind === 'idle', 'P16', { from: this.#state.kind, to: state.kind })
    this.#state = state
    if (state.kind === 'in-transaction') this.#watchHolder(state)
    else this.#watchKept(state)
  }

  #watchKept(state: Committed): void {
    if (this.#keepsIdle(state)) this.#lookTimer ??= setTimeout(this.#look, lookMs).unref()
    else this.#timer = setTimeout(() => this.#recall(state), loopGapMs).unref()
  }

  readonly #look = (): void => {
    const state = this.#state
    this.#lookTimer = null
    if (state.kind !== 'committed') return
    if (this.#keepsIdle(state)) this.#watchKept(state)
    else this.#recall(state)
  }

  #keepsIdle({ lock }: Committed): boolean {
    return lock !== null && this.#ports.database.keepsIdleLock(lock)
  }

  #recall(state: Committed): void {
    const { lock } = state
    if (lock === null || !this.#ports.recallLock()) {
      this.release()
      return
    }
    this.#take()
    this.#noteResumed(state)
    this.#endTransaction ??= this.#ports.transactions.add()
    this.#beginTransaction(lock)
  }

  #watchHolder(state: InTransaction): void {
    const { lock, watched, startMs } = state
    this.#timer = setTimeout(() => {
      const hasExpired = performance.now() - startMs >= lock.host.ports.limits.transactionMsMax
      if (hasExpired) watched.end('too-long')
      if (hasExpired || !lock.readsCommitted || !this.#ports.isWriting()) this.release()
      else this.#watchHolder(state)
    }, readerHoldMs).unref()
  }

  /** Releases what the state holds. A request also calls it at its end, because it may have overlapped with one whose connection has
   *  stopped waiting. */
  #drop(): void {
    const state = this.#take()
    state.lock?.release()
    if (state.kind === 'committed') state.write.forget()
  }

  /** @returns the state, whose lock and write now belong to the caller. */
  #take(): State {
    const state = this.#state
    this.#state = idle
    clearTimeout(this.#timer)
    if (state.kind === 'in-transaction') state.watched.end()
    else if (state.lock !== null) this.#ports.recallLock()
    return state
  }
}
