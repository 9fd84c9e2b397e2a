import { ClustorError } from '../../base/errors.js'
import { encodeResult } from '../../machine/codec/replies.js'
import { encodeOutcomes } from '../statements/statements-entry.js'
import { writerWatchOf } from '../statements/writer-watch.js'
import type { Hold } from '../statements/writer-watch.js'
import type { TransactionWish } from '../../machine/entries/sql-partition.js'
import { InteractiveTransaction } from './interactive-transaction.js'
import { failureReply, transactionLocked, transactionLost } from '../statements/transactions.js'
import type { RemoteWriter } from '../statements/transactions.js'
import { encodeTask } from '../tasks/task-entry.js'
import type { MachineParts } from '../../machine/state/machine-parts.js'
import { transactionIdleMs, transactionMsMax, transactionWaitMs } from '../statements/steps.js'
import type { StepList } from '../statements/steps.js'
import type { CallOptions } from '../../transport/wire/call-options.js'

export interface LeaderTransactionPorts {
  readonly machine: MachineParts
  /** Where the execution finds the transaction when its proposal reaches the head of the queue. */
  readonly transactions: Map<string, InteractiveTransaction>
  readonly propose: (
    payload: Uint8Array,
    options: CallOptions,
  ) => Promise<{ readonly result: unknown }>
}

/** The deadline of its proposal. The transaction's own limits come first. */
const proposalTimeoutMs = 2 * (transactionWaitMs + transactionMsMax)

/** An interactive transaction with its proposal and its time limits. Each method may be called again after a lost reply. */
export class LeaderTransaction implements RemoteWriter {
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
    { machine, transactions, propose }: LeaderTransactionPorts,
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
    transactions.set(id, this.#transaction)
    this.#expireAfter(transactionWaitMs)
    const call = { timeoutMs: proposalTimeoutMs, signal: this.#withdrawal.signal }
    const proposed = propose(encodeTask({ op: 'transaction', id }), call).then(
      ({ result }) => result as Uint8Array,
    )
    this.begun = Promise.race([turn, proposed])
    this.ended = proposed.catch(replyToFailure).finally(() => {
      clearTimeout(this.#timer)
      this.#hold?.end({ hasExpired: false })
      this.#transaction.abort()
      transactions.delete(id)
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

function replyToFailure(error: unknown): Uint8Array | null {
  if (!(error instanceof ClustorError) || error.outcome === 'unknown') return null
  const isLasting = ['ERR_TOO_LARGE', 'ERR_DISK_FULL', 'ERR_FROZEN'].includes(error.code)
  return failureReply(isLasting ? error : transactionLost())
}
