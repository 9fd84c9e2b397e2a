/** The one owner of the write lock on a node. Local transactions, those that the leader serves, and mounts all hold the lock through it.
 *
 *                        begin
 *      (grant) --> held -------> writing
 *                   |   <-------    |
 *                   |   keep, undo  |
 *                   |               |
 *                   | release, or   | release
 *                   | last submit   |
 *                   v               |
 *                released <---------+
 *
 *  It joins the two things that a writer needs: the leader's `Grant`, and the guard of this replica's writing connection. Either can
 *  end at any time, as after an election. The lock is then no longer valid, but keeps its state until its holder releases it. */
import { invariant } from '../../base/invariant.js'
import type { MachineParts } from '../../machine/state/machine-parts.js'
import type { PageLog, Write } from '../../sqlite/page-log/page-log.js'
import type { CallSettings, ConnectionGuard, WriteCall } from '../../sqlite/page-log/page-writer.js'
import type { StartingPoint } from '../page-log/execution.js'
import type { LossCause } from '../statements/transactions.js'
import type { BatchOutcome, Grant, LockPorts } from './grant.js'
import type { LockGranter } from './granter.js'

/** A holder begins no further transaction after this long, so that other nodes, commands and timers get their share. */
export const lockShareMs = 20

/** The replica on which a lock is held. */
export interface LockHost {
  readonly machine: MachineParts
  readonly ports: LockPorts
  readonly granter: LockGranter
  readonly takesNotes: boolean
}

/** A write batch on its way to the log. */
export interface Submission {
  readonly write: Write
  /** The leader's answer. */
  readonly outcome: Promise<BatchOutcome>
}

type State = 'held' | 'writing' | 'released'
type Operation = 'begin' | 'submit' | 'submit-last'

/** `release` is allowed in every state. */
const allowedStates: Readonly<Record<Operation, readonly State[]>> = {
  begin: ['held'],
  // Finished transactions do not wait for a slow one that is still open.
  submit: ['held', 'writing'],
  'submit-last': ['held'],
}

export class WriteLock {
  readonly host: LockHost
  readonly log: PageLog
  /** Resolves when the holder has released it. */
  readonly released: Promise<void>
  /** Whether another writer of this node waits for it. */
  readonly isAwaitedHere: () => boolean
  readonly #grant: Grant
  readonly #guard: ConnectionGuard
  readonly #startMs = performance.now()
  #onRelease: () => void = () => undefined
  #call: WriteCall | null = null
  #isReleased = false

  /** @param log must have the pages of the grant's starting point. */
  constructor(host: LockHost, grant: Grant, log: PageLog, isAwaitedHere = (): boolean => false) {
    const { base, checksum } = grant.start
    invariant(log.newestChecksum === checksum, 'P11', { base })
    this.host = host
    this.log = log
    this.isAwaitedHere = isAwaitedHere
    this.#grant = grant
    this.#guard = log.guardConnection()
    this.released = new Promise((resolve) => (this.#onRelease = resolve))
  }

  get state(): State {
    if (this.#isReleased) return 'released'
    return this.#call?.isOpen === true ? 'writing' : 'held'
  }

  /** Whether a write can be submitted, as far as this node knows. */
  get isValid(): boolean {
    return !this.#isReleased && this.#grant.isOpen && this.#guard.isValid
  }

  /** Whether it is valid, and a call would read nothing uncommitted. */
  get readsCommitted(): boolean {
    return this.isValid && !this.log.isAhead
  }

  get start(): StartingPoint {
    return this.#grant.start
  }

  get ageMs(): number {
    return performance.now() - this.#startMs
  }

  /** The database's time, which continues from that of the leader. */
  get nowMs(): number {
    return this.start.nowMs + Math.floor(this.ageMs)
  }

  /** Whether another writer waits at the leader. */
  get isAwaited(): boolean {
    return this.#grant.isAwaited
  }

  /** Why it is no longer valid, if the leader is still the same. */
  get loss(): LossCause {
    return this.#grant.loss
  }

  /** Begins a call on the writing connection. The lock must be valid. @throws StorageFault */
  begin(settings: CallSettings): WriteCall {
    this.#assertAllowed('begin')
    this.#call = this.#guard.begin(settings)
    return this.#call
  }

  /** Has the leader log the calls that were kept since the last submission. The lock must be valid.
   *  @param entries one for each of those calls. @param isLast whether this releases the lock, which saves a request. */
  submit(entries: readonly Uint8Array[], { isLast }: { readonly isLast: boolean }): Submission {
    this.#assertAllowed(isLast ? 'submit-last' : 'submit')
    const write = this.log.cut()
    const outcome = this.#grant.submit({ entries, write }, { isLast })
    if (isLast) this.#markReleased()
    return { write, outcome }
  }

  /** Undoes an open call. What has been submitted is still logged. It can be called again. */
  release(): void {
    if (this.#isReleased) return
    this.#grant.end()
    this.#markReleased()
  }

  #markReleased(): void {
    this.#isReleased = true
    if (this.#guard.isValid) this.log.report('lock-passed')
    invariant(!this.#grant.isOpen, 'P15', { base: this.start.base })
    invariant(!this.#guard.isValid, 'P15', { base: this.start.base })
    this.#onRelease()
  }

  #assertAllowed(operation: Operation): void {
    const { state, isValid } = this
    invariant(isValid && allowedStates[operation].includes(state), 'P15', {
      operation,
      state,
      isValid,
    })
  }
}
