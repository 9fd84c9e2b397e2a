import { ClustorError } from '../../base/errors.js'
import { encodeFailure, encodeResult } from '../../machine/codec/replies.js'
import { encodeOutcomes } from '../../database/statements/statements-entry.js'
import type { Database } from '../../database/runtime/database.js'
import { writerWatchOf } from '../../database/statements/writer-watch.js'
import type { Hold } from '../../database/statements/writer-watch.js'
import type { TransactionWish } from '../../machine/entries/sql-partition.js'
import { InteractiveTransaction } from '../../database/statement-log/interactive-transaction.js'
import { transactionLocked, transactionLost } from '../../database/statements/transactions.js'
import { encodeTask } from '../../database/tasks/task-entry.js'
import type { TypedMachine } from '../../machine/runtime/typed-machine.js'
import {
  transactionIdleMs,
  transactionMsMax,
  transactionWaitMs,
} from '../../database/statements/steps.js'
import type { StepList } from '../../database/statements/steps.js'
import type { Replica } from '../../replica/replica.js'

export interface TransactionParts {
  readonly replica: Replica
  readonly machine: TypedMachine
  readonly database: Database
}

/** The deadline of its proposal. The transaction's own limits come first. */
const proposalTimeoutMs = 2 * (transactionWaitMs + transactionMsMax)

/** An interactive transaction with its proposal and its time limits. Each method may be called again after a lost reply. */
export class LeaderTransaction {
  /** The reply to `begin`. It rejects with why the proposal was refused. */
  readonly begun: Promise<Uint8Array>
  /** The reply to `commit`, or null if its outcome is unknown here. */
  readonly ended: Promise<Uint8Array | null>
  readonly #transaction: InteractiveTransaction
  readonly #withdrawal = new AbortController()
  #timer: NodeJS.Timeout | undefined
  #hold: Hold | undefined
  #deadlineMs = Infinity
  #hasBegunCommit = false
  #last: { readonly sequence: number; readonly reply: Uint8Array } | null = null

  constructor(
    { replica, machine, database }: TransactionParts,
    id: string,
    { areKeysOff, client }: TransactionWish,
  ) {
    let announce: (reply: Uint8Array) => void = () => undefined
    const turn = new Promise<Uint8Array>((resolve) => (announce = resolve))
    const onChange = (): void => {
      if (this.#transaction.phase === 'open') {
        this.#deadlineMs = performance.now() + transactionMsMax
        this.#hold = writerWatchOf(machine).begin(client)
        this.#expireAfter(transactionIdleMs)
        announce(encodeResult(machine.metadata.database.lastIndex))
      } else {
        announce(failureReply(transactionLocked()))
        this.#withdrawal.abort()
      }
    }
    this.#transaction = new InteractiveTransaction(machine, { areKeysOff, onChange })
    database.transactions.set(id, this.#transaction)
    this.#expireAfter(transactionWaitMs)
    const call = { timeoutMs: proposalTimeoutMs, signal: this.#withdrawal.signal }
    const proposed = machine
      .privileged('transaction', () => replica.propose(encodeTask({ op: 'transaction', id }), call))
      .then(({ result }) => result as Uint8Array)
    this.begun = Promise.race([turn, proposed])
    this.ended = proposed.catch(replyToFailure).finally(() => {
      clearTimeout(this.#timer)
      this.#hold?.end({ hasExpired: false })
      this.#transaction.abort()
      database.transactions.delete(id)
    })
  }

  run(sequence: number, list: StepList): Uint8Array {
    if (sequence === this.#last?.sequence) return this.#last.reply
    if (!this.#isOpenAfter(sequence - 1)) return failureReply(transactionLost())
    this.#hold?.note(list)
    try {
      this.#last = { sequence, reply: encodeOutcomes(this.#transaction.run(list)) }
      this.#expireAfter(transactionIdleMs)
      return this.#last.reply
    } catch (error) {
      this.rollback()
      if (error instanceof ClustorError) return failureReply(error)
      throw error
    }
  }

  /** @returns null if only the log knows the outcome: this may be a delayed copy of a transaction that has committed. */
  async commit(sequence: number): Promise<Uint8Array | null> {
    if (this.#isOpenAfter(sequence)) {
      clearTimeout(this.#timer)
      this.#transaction.commit()
      this.#hasBegunCommit = true
    }
    if (this.#hasBegunCommit) return this.ended
    this.rollback()
    return null
  }

  /** Does nothing once the commit has begun. */
  rollback(): void {
    if (this.#transaction.phase !== 'committing') this.#transaction.abort()
  }

  #isOpenAfter(sequence: number): boolean {
    return this.#transaction.phase === 'open' && sequence === (this.#last?.sequence ?? 0)
  }

  #expireAfter(delayMs: number): void {
    clearTimeout(this.#timer)
    const leftMs = Math.max(0, this.#deadlineMs - performance.now())
    const expire = (): void => {
      this.#hold?.end({ hasExpired: true })
      this.rollback()
    }
    this.#timer = setTimeout(expire, Math.min(delayMs, leftMs)).unref()
  }
}

export const failureReply = ({ code, message }: ClustorError): Uint8Array =>
  encodeFailure(code, message)

function replyToFailure(error: unknown): Uint8Array | null {
  if (!(error instanceof ClustorError) || error.outcome === 'unknown') return null
  const isLasting = ['ERR_TOO_LARGE', 'ERR_DISK_FULL', 'ERR_FROZEN'].includes(error.code)
  return failureReply(isLasting ? error : transactionLost())
}
