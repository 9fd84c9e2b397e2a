import { ClustorError } from '../../base/errors.js'
import { Fifo } from '../../base/fifo.js'
import { invariant } from '../../base/invariant.js'
import type { LocalWish } from '../../machine/entries/sql-partition.js'
import { Semaphore } from '../../os/semaphore.js'
import type { PageLog } from '../../sqlite/page-log/page-log.js'
import { sqliteStoreOf } from '../../sqlite/store.js'
import { asEnding, transactionLocked } from '../statements/transactions.js'
import { RemoteGrant } from './remote-grant.js'
import { TransactionRunner } from './transaction-runner.js'
import type { PageTransaction } from './page-transaction.js'
import type { Grant } from './grant.js'
import { WriteLock } from './write-lock.js'
import type { LockHost } from './write-lock.js'

export interface QueueHost extends LockHost {
  /** Whether this replica could run a transaction on its current state. */
  isAvailable(): boolean
}

interface Waiter extends LocalWish {
  readonly untilMs: number
  readonly resolve: (transaction: PageTransaction | null) => void
  readonly reject: (error: unknown) => void
}

/** Something that this node does while it holds the write lock. */
export interface LockUser {
  /** Whether its replica must have applied every write before the grant. */
  readonly readsCommitted: boolean
  /** Asked before the lock is requested. */
  isWanted(): boolean
  /** Resolves when it has released the lock. */
  run(lock: WriteLock): Promise<void>
}

/** Everybody waits while a follower that holds the lock catches up. One that needs longer uses the leader for a while. */
const catchUpMs = 250
const laggingMs = 5_000

/** The interactive transactions that wait for this node to acquire the write lock. */
export class TransactionQueue {
  readonly #host: QueueHost
  readonly #waiting = new Fifo<Waiter>()
  /** A replica has one writer, so it uses one grant at a time. */
  readonly #writer = new Semaphore(1)
  #isServing = false
  #waitTimer: NodeJS.Timeout | undefined
  #laggingUntilMs = -Infinity

  constructor(host: QueueHost) {
    this.#host = host
  }

  /** @returns null if it must run on the leader instead. @throws (by rejection) ERR_ABORTED after a long wait; as `asEnding`. */
  begin({
    areKeysOff,
    client,
    readsCommitted = false,
  }: LocalWish): Promise<PageTransaction | null> {
    const nowMs = performance.now()
    const isLagging = nowMs < this.#laggingUntilMs && this.#host.ports.leadingTerm() === 0
    if (isLagging || this.log === null) return Promise.resolve(null)
    return new Promise((resolve, reject) => {
      this.#waiting.push({
        areKeysOff,
        client,
        readsCommitted,
        untilMs: nowMs + this.#host.ports.limits.transactionWaitMs,
        resolve,
        reject,
      })
      if (!this.#isServing) this.#serve().catch(reject)
    })
  }

  get waitingCount(): number {
    return this.#waiting.length
  }

  /** @returns false if this replica cannot use the lock now. @throws (by rejection) why the lock was not granted. */
  useLock(user: LockUser): Promise<boolean> {
    return this.#writer.run(() => this.#useLock(user))
  }

  /** Null unless transactions can run here. */
  get log(): PageLog | null {
    if (!this.#host.isAvailable()) return null
    const { file } = sqliteStoreOf(this.#host.machine.state)
    return file.logsPages ? file.pageLog : null
  }

  readonly #hasWaiters = (): boolean => this.#waiting.length + this.#writer.waitingCount > 0

  async #serve(): Promise<void> {
    this.#isServing = true
    this.#expireWaiters()
    const user: LockUser = {
      readsCommitted: false,
      isWanted: () => this.#waiting.length > 0,
      run: (lock) => this.#run(lock),
    }
    while (this.#waiting.length > 0) {
      const isUsed = await this.useLock(user).catch((error: unknown) => {
        this.#host.ports.stopIfInvariant(error)
        return error instanceof ClustorError && error.code === 'ERR_ABORTED'
      })
      if (!isUsed) while (this.#waiting.length > 0) this.#waiting.shift()?.resolve(null)
    }
    clearTimeout(this.#waitTimer)
    this.#isServing = false
  }

  async #useLock(user: LockUser): Promise<boolean> {
    const { readsCommitted } = user
    const { ports, granter } = this.#host
    // A slow transaction that is repeated must find the voters prepared.
    const announcement = ports.stallAnnouncement()
    if (announcement !== null) await announcement
    const log = this.log
    if (log === null || !user.isWanted()) return false
    const leads = ports.leadingTerm() !== 0
    const grant = await (leads
      ? granter.request({ remoteHolder: null, readsCommitted })
      : RemoteGrant.acquire(ports, log))
    const seesUncommitted = (): boolean => readsCommitted && log.isAhead
    if (!leads && (grant.start.checksum !== this.log?.newestChecksum || seesUncommitted()))
      await this.#catchUp(grant, log)
    const isUsable =
      grant.isOpen &&
      this.log === log &&
      !log.isInvalidated &&
      !seesUncommitted() &&
      grant.start.checksum === log.newestChecksum &&
      // A replica that has been elected meanwhile uses its writer for other calls.
      leads === (ports.leadingTerm() !== 0)
    if (!isUsable) {
      grant.end()
      return false
    }
    const lock = new WriteLock(this.#host, grant, log, this.#hasWaiters)
    await user.run(lock)
    invariant(lock.state === 'released', 'P15', { state: lock.state })
    return true
  }

  async #catchUp({ start }: Grant, log: PageLog): Promise<void> {
    const { ports } = this.#host
    try {
      await ports.whenApplied(start.base, catchUpMs)
      if (this.log === log && ports.leadingTerm() === 0) log.report('caught-up')
    } catch {
      this.#laggingUntilMs = performance.now() + laggingMs
    }
  }

  async #run(lock: WriteLock): Promise<void> {
    let onIdle = (): void => undefined
    const runner = new TransactionRunner(lock, {
      hasWaiters: this.#hasWaiters,
      onIdle: () => onIdle(),
    })
    do {
      const waiter = this.#waiting.shift()
      if (waiter === undefined) break
      if (waiter.readsCommitted === true) {
        await runner.awaitCommits(catchUpMs)
        if (!lock.readsCommitted) {
          this.#laggingUntilMs = performance.now() + laggingMs
          waiter.resolve(null)
          break
        }
      }
      try {
        waiter.resolve(runner.begin(waiter))
        await new Promise<void>((resolve) => (onIdle = resolve))
      } catch (error) {
        this.#host.ports.stopIfInvariant(error)
        waiter.reject(asEnding(sqliteStoreOf(this.#host.machine.state).callerError(error)))
      }
    } while (runner.hasRoom)
    runner.close()
  }

  #expireWaiters(): void {
    const { transactionWaitMs } = this.#host.ports.limits
    const nowMs = performance.now()
    while ((this.#waiting.peek()?.untilMs ?? Infinity) <= nowMs)
      this.#waiting.shift()?.reject(transactionLocked(transactionWaitMs))
    const delayMs = (this.#waiting.peek()?.untilMs ?? nowMs + transactionWaitMs) - nowMs
    this.#waitTimer = setTimeout(() => this.#expireWaiters(), Math.ceil(delayMs)).unref()
  }
}
