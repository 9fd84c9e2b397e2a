import { ClustorError, messageOf } from '../../base/errors.js'
import { invariant } from '../../base/invariant.js'
import type { MachineParts } from '../../machine/state/machine-parts.js'
import type { PageLog } from '../../sqlite/page-log/page-log.js'
import type { Database } from '../runtime/database.js'
import type { Claim } from '../standby/claim.js'
import type { BatchOutcome } from '../write-lock/grant.js'
import type { WriteLock } from '../write-lock/write-lock.js'
import { acquireLock, replicaBehind } from './acquire-lock.js'
import type { ReplicaWriter } from './acquire-lock.js'
import type { Deadline } from './deadline.js'
import { submitDraft } from './draft.js'
import type { Draft } from './draft.js'
import type { SubmittedWrite } from './submitted-write.js'

/** This node's replica of a database, which may come and go. */
export interface ReplicaPorts {
  /** @throws ERR_UNAVAILABLE while it is not running. */
  database(): Database
  /** False if it has stopped, and is not expected back before the deadline. */
  isExpected(deadline: Deadline): boolean
  /** A linearizable read on the replica. */
  read<Value>(serve: () => Value, timeoutMs: number): Promise<Value>
}

/** An active application takes the write lock anew after this long, so that no waiter is overlooked for longer. */
const idleLockMs = 1_000

/** The reads and commits of a mount, through elections and repairs (docs/explanation/mounts.md). */
export class MountedDatabase {
  readonly #ports: ReplicaPorts
  /** Writes that may yet commit, each with whether its connection has stopped waiting. */
  readonly #undecided = new Map<SubmittedWrite, () => boolean>()

  #claim: Claim | null = null
  #checkLock: ((machine: MachineParts) => void) | null = null

  constructor(ports: ReplicaPorts) {
    this.#ports = ports
  }

  /** Whether this is the mount of an active application. */
  get isClaimed(): boolean {
    return this.#claim !== null
  }

  /** From now on, reads and commits succeed only while the database holds the fence of that claim. */
  restrictTo(claim: Claim): void {
    this.#claim = claim
  }

  /** From now on, `lock` fails or waits while `check` throws. It sees the newest state. */
  checkEachLock(check: (machine: MachineParts) => void): void {
    this.#checkLock = check
  }

  /** Whether an active application may keep the lock although it is not writing. */
  keepsIdleLock(lock: WriteLock): boolean {
    if (this.#claim?.isHeld !== true || lock.ageMs >= idleLockMs || !lock.isValid) return false
    const { ports } = lock.host
    const isWanted = lock.isAwaited || lock.isAwaitedHere() || ports.isTransferring()
    return ports.leadingTerm() !== 0 && !isWanted
  }

  /** Waits until the replica has every acknowledged write. A write with an unknown outcome is then there, or never commits.
   *  @throws (by rejection) also as `Claim.assertMayRead`. */
  read(deadline: Deadline): Promise<PageLog> {
    return this.query(deadline, (machine, log) => {
      this.#claim?.assertMayRead(machine)
      return log
    })
  }

  /** As `read`, whatever the claim. */
  async query<Value>(
    deadline: Deadline,
    serve: (machine: MachineParts, log: PageLog) => Value,
  ): Promise<Value> {
    for (const [write, isAbandoned] of this.#undecided) {
      if (!isAbandoned()) continue
      // The fence would wait for a stopped replica, even one that is not expected back.
      await this.#retry(deadline, () => Promise.resolve(this.#ports.database()))
      await write.fence(deadline)
      this.#undecided.delete(write)
    }
    const onReplica = (): Value => {
      const { writer, log } = this.#replica()
      return serve(writer.machine, log)
    }
    return this.#retry(deadline, () => this.#ports.read(onReplica, deadline.leftMs))
  }

  /** The state of the replica, which may be behind. @throws why connections cannot use it now. */
  get machine(): MachineParts {
    return this.#replica().writer.machine
  }

  /** As `read`, and takes the write lock. A deposed leader may grant that, so it does not replace the read. */
  lock(deadline: Deadline): Promise<WriteLock> {
    return this.#retry(deadline, async () => {
      this.#claim?.assertMayLock()
      // A fence would wait behind the lock.
      if (this.#undecided.size > 0) await this.read(deadline)
      const { writer } = this.#replica()
      const [taken, read] = await Promise.allSettled([
        acquireLock(writer, deadline),
        this.read(deadline),
      ])
      if (taken.status === 'fulfilled') {
        if (read.status === 'fulfilled' && taken.value.readsCommitted)
          return this.#checked(taken.value)
        taken.value.release()
      }
      if (read.status === 'rejected') throw read.reason
      throw taken.status === 'rejected' ? taken.reason : replicaBehind()
    })
  }

  /** Resolves when Raft has committed a draft. It takes another lock if it must, which works unless somebody else has written.
   *  @param held is released, unless `keepsLock` is set and the first attempt succeeds.
   *  @returns the write, which the caller must `forget`.
   *  @throws ERR_PROPOSAL_LOST if the outcome is unknown. After any other error nothing is stored. */
  async commit(
    draft: Draft,
    held: WriteLock | null,
    deadline: Deadline,
    { keepsLock } = { keepsLock: false },
  ): Promise<SubmittedWrite> {
    let write = held && (await this.#attempt(draft, held, deadline, { isLast: !keepsLock }))
    while (write === null) {
      if (deadline.hasPassed)
        throw new ClustorError(
          'ERR_TIMEOUT',
          'no leader has accepted the transaction within timeoutMs',
        )
      const lock = await this.lock(deadline).catch(asNotApplied)
      write = await this.#attempt(draft, lock, deadline, { isLast: true })
    }
    return write
  }

  #checked(lock: WriteLock): WriteLock {
    try {
      this.#checkLock?.(lock.host.machine)
      return lock
    } catch (error) {
      lock.release()
      throw error
    }
  }

  /** @returns null if it has certainly not committed. */
  async #attempt(
    draft: Draft,
    lock: WriteLock,
    deadline: Deadline,
    options: { readonly isLast: boolean },
  ): Promise<SubmittedWrite | null> {
    let write: SubmittedWrite | null
    try {
      // The draft is adopted only on this state, so no successor's fence can come in between.
      if (lock.readsCommitted) this.#claim?.assertMayCommit(lock.host.machine)
      write = await submitDraft(draft, lock, deadline, options)
    } catch (error) {
      lock.release()
      lock.host.ports.stopIfInvariant(error)
      throw error
    }
    if (write === null) {
      lock.release()
      return null
    }
    this.#undecided.set(write, () => deadline.hasPassed)
    let outcome = (await deadline.race(write.outcome)) ?? 'unknown'
    if (outcome !== 'committed') lock.release()
    if (outcome === 'unknown') outcome = await this.#findOutcome(write, lock, deadline)
    this.#undecided.delete(write)
    assertOutcome(outcome, write, lock, options)
    if (outcome === 'committed') return write
    write.forget()
    if (outcome === 'lost') return null
    throw unknownOutcome("this node's replica was replaced meanwhile")
  }

  async #findOutcome(
    write: SubmittedWrite,
    lock: WriteLock,
    deadline: Deadline,
  ): Promise<BatchOutcome> {
    this.#undecided.set(write, () => true)
    try {
      return write.outcomeIn(await this.query(deadline, (_, log) => log))
    } catch (cause) {
      write.forget()
      lock.host.ports.stopIfInvariant(cause)
      throw unknownOutcome(`no majority has confirmed it within timeoutMs (${messageOf(cause)})`)
    }
  }

  #retry<Value>(deadline: Deadline, attempt: () => Promise<Value>): Promise<Value> {
    return deadline.retry(attempt, () => this.#ports.isExpected(deadline))
  }

  /** @throws why connections cannot use it now. */
  #replica(): { readonly writer: ReplicaWriter; readonly log: PageLog } {
    const database = this.#ports.database()
    const { writer } = database
    const log = writer?.queue.log ?? null
    if (writer !== null && log !== null) return { writer, log }
    const cause = database.logsPages
      ? "this node's replica is being replaced, or cannot apply its log"
      : "a mount needs a log that carries pages, and this database's carries statements"
    throw database.unavailableError ?? new ClustorError('ERR_UNAVAILABLE', cause)
  }
}

/** The write has been submitted, so a broken invariant leaves its outcome unknown. @throws ERR_PROPOSAL_LOST, and stops the replica. */
function assertOutcome(
  outcome: BatchOutcome,
  write: SubmittedWrite,
  lock: WriteLock,
  { isLast }: { readonly isLast: boolean },
): void {
  const mayKeepLock = !isLast && outcome === 'committed'
  try {
    invariant(mayKeepLock || lock.state === 'released', 'P16', { outcome, state: lock.state })
    invariant(outcome !== 'lost' || !write.isApplied, 'P17', { base: lock.start.base })
  } catch (cause) {
    write.forget()
    lock.host.ports.stopIfInvariant(cause)
    throw unknownOutcome(messageOf(cause))
  }
}

const unknownOutcome = (cause: string): ClustorError =>
  new ClustorError('ERR_PROPOSAL_LOST', `the outcome of the commit is unknown, because ${cause}`, {
    outcome: 'unknown',
  })

/** A lost request for the lock says nothing about the draft. */
function asNotApplied(cause: unknown): never {
  if (!(cause instanceof ClustorError) || cause.code !== 'ERR_PROPOSAL_LOST') throw cause
  throw new ClustorError('ERR_UNAVAILABLE', cause.message, { cause })
}
