import { ClustorError } from '../../base/errors.js'
import { Fifo } from '../../base/fifo.js'
import type { LocalWish } from '../../machine/entries/sql-partition.js'
import { Semaphore } from '../../os/semaphore.js'
import type { PageLog } from '../../sqlite/page-log/page-log.js'
import { sqliteStoreOf } from '../../sqlite/store.js'
import { asEnding, transactionLocked } from '../statements/transactions.js'
import { BorrowedTurn } from './borrowed-turn.js'
import { HeldTurn } from './held-turn.js'
import type { TurnUse } from './held-turn.js'
import type { TurnLender } from './lender.js'
import type { PageTransaction } from './page-transaction.js'
import type { Turn } from './turn.js'

export interface QueueHost extends Omit<TurnUse, 'key' | 'hasWaiters'> {
  readonly lender: TurnLender
  /** Whether this replica could run a transaction on its current state. */
  isAvailable(): boolean
}

interface Waiter extends LocalWish {
  readonly untilMs: number
  readonly resolve: (transaction: PageTransaction | null) => void
  readonly reject: (error: unknown) => void
}

/** Something that this node does during a turn. */
export interface TurnUser {
  /** Whether its replica must have applied every write before the turn. */
  readonly readsCommitted: boolean
  /** Asked before the turn is requested. */
  isWanted(): boolean
  /** Resolves when it has ended the turn. */
  run(turn: Turn, log: PageLog): Promise<void>
}

/** Everybody waits while a borrower catches up. One that needs longer uses the leader for a while. */
const catchUpMs = 250
const laggingMs = 5_000

/** The interactive transactions that wait for this node's turn. */
export class TransactionQueue {
  readonly #host: QueueHost
  readonly #waiting = new Fifo<Waiter>()
  /** A replica has one writer, so it uses one turn at a time. */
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

  /** @returns false if this replica cannot use a turn now. @throws (by rejection) why it has got none. */
  useTurn(user: TurnUser): Promise<boolean> {
    return this.#writer.run(() => this.#useTurn(user))
  }

  /** Null unless transactions can run here. */
  get log(): PageLog | null {
    if (!this.#host.isAvailable()) return null
    const { file } = sqliteStoreOf(this.#host.machine.state)
    return file.logsPages ? file.pageLog : null
  }

  async #serve(): Promise<void> {
    this.#isServing = true
    this.#expireWaiters()
    const user: TurnUser = {
      readsCommitted: false,
      isWanted: () => this.#waiting.length > 0,
      run: (turn, log) => this.#run(turn, log),
    }
    while (this.#waiting.length > 0) {
      const isUsed = await this.useTurn(user).catch((error: unknown) => {
        this.#host.ports.stopIfInvariant(error)
        return error instanceof ClustorError && error.code === 'ERR_ABORTED'
      })
      if (!isUsed) while (this.#waiting.length > 0) this.#waiting.shift()?.resolve(null)
    }
    clearTimeout(this.#waitTimer)
    this.#isServing = false
  }

  async #useTurn(user: TurnUser): Promise<boolean> {
    const { readsCommitted } = user
    const { ports, lender } = this.#host
    // A slow transaction that is repeated must find the voters prepared.
    const announcement = ports.stallAnnouncement()
    if (announcement !== null) await announcement
    const log = this.log
    if (log === null || !user.isWanted()) return false
    const leads = ports.leadingTerm() !== 0
    const turn = await (leads
      ? lender.request({ borrower: null, readsCommitted })
      : BorrowedTurn.take(ports, log))
    const seesUncommitted = (): boolean => readsCommitted && log.isAhead
    if (!leads && (turn.grant.checksum !== this.log?.newestChecksum || seesUncommitted()))
      await this.#catchUp(turn, log)
    const isUsable =
      turn.isOpen &&
      this.log === log &&
      !log.isInvalidated &&
      !seesUncommitted() &&
      turn.grant.checksum === log.newestChecksum &&
      // A replica that has been elected meanwhile uses its writer for other calls.
      leads === (ports.leadingTerm() !== 0)
    if (isUsable) await user.run(turn, log)
    else turn.end()
    return isUsable
  }

  async #catchUp({ grant }: Turn, log: PageLog): Promise<void> {
    const { ports } = this.#host
    try {
      await ports.whenApplied(grant.base, catchUpMs)
      if (this.log === log && ports.leadingTerm() === 0) log.report('caught-up')
    } catch {
      this.#laggingUntilMs = performance.now() + laggingMs
    }
  }

  async #run(turn: Turn, log: PageLog): Promise<void> {
    let onIdle = (): void => undefined
    const hasWaiters = (): boolean => this.#waiting.length + this.#writer.waitingCount > 0
    const held = new HeldTurn(turn, log, { ...this.#host, hasWaiters }, () => onIdle())
    do {
      const waiter = this.#waiting.shift()
      if (waiter === undefined) break
      if (waiter.readsCommitted === true) {
        await held.awaitCommits(catchUpMs)
        if (!held.isCommitted) {
          this.#laggingUntilMs = performance.now() + laggingMs
          waiter.resolve(null)
          break
        }
      }
      try {
        waiter.resolve(held.begin(waiter))
        await new Promise<void>((resolve) => (onIdle = resolve))
      } catch (error) {
        this.#host.ports.stopIfInvariant(error)
        waiter.reject(asEnding(sqliteStoreOf(this.#host.machine.state).callerError(error)))
      }
    } while (held.hasRoom)
    held.close()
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
