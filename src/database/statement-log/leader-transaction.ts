import { ClustorError } from '../../base/errors.js'
import { encodeResult } from '../../machine/codec/replies.js'
import { encodeOutcomes } from '../statements/statements-entry.js'
import { writerWatchOf } from '../statements/writer-watch.js'
import type { WatchedTransaction } from '../statements/writer-watch.js'
import type { TransactionWish } from '../../machine/entries/sql-partition.js'
import { InteractiveTransaction } from './interactive-transaction.js'
import {
  failureReply,
  lossCauseOf,
  transactionLocked,
  transactionLost,
} from '../statements/transactions.js'
import type { LossCause, RemoteWriter } from '../statements/transactions.js'
import { encodeTask } from '../tasks/task-entry.js'
import type { MachineParts } from '../../machine/state/machine-parts.js'
import { TransactionClock } from '../statements/transaction-clock.js'
import type { ClockPorts } from '../statements/transaction-clock.js'
import type { StepList } from '../statements/steps.js'
import type { CallOptions } from '../../transport/wire/call-options.js'

export interface LeaderTransactionPorts {
  readonly machine: MachineParts
  readonly node: ClockPorts & { leadingTerm(): number }
  /** Where the execution finds the transaction when its proposal reaches the head of the queue. */
  readonly transactions: Map<string, InteractiveTransaction>
  readonly propose: (
    payload: Uint8Array,
    options: CallOptions,
  ) => Promise<{ readonly result: unknown }>
}

const watchMs = 100

/** An interactive transaction with its proposal and its time limits. Each method may be called again after a lost reply. */
export class LeaderTransaction implements RemoteWriter {
  /** The reply to `begin`. It rejects with why the proposal was refused. */
  readonly begun: Promise<Uint8Array>
  /** The reply to `commit`, or null if its outcome is unknown here. */
  readonly ended: Promise<Uint8Array | null>
  readonly #transaction: InteractiveTransaction
  readonly #withdrawal = new AbortController()
  #timer: NodeJS.Timeout | undefined
  #watched: WatchedTransaction | undefined
  /** Null until it has the write lock. */
  #clock: TransactionClock | null = null
  #loss: LossCause | null = null
  #hasBegunCommit = false
  #last: { readonly sequence: number; readonly reply: Uint8Array } | null = null

  constructor(
    { machine, node, transactions, propose }: LeaderTransactionPorts,
    id: string,
    { areKeysOff, client }: TransactionWish,
  ) {
    const { transactionWaitMs, transactionMsMax } = node.limits
    const term = node.leadingTerm()
    let announce: (reply: Uint8Array) => void = () => undefined
    const turn = new Promise<Uint8Array>((resolve) => (announce = resolve))
    const onChange = (): void => {
      if (this.#transaction.phase === 'open') {
        this.#clock = new TransactionClock(node)
        this.#watched = writerWatchOf(machine).begin(client)
        clearTimeout(this.#timer)
        this.#timer = setInterval(() => this.#checkLimits(), watchMs).unref()
        announce(encodeResult(machine.metadata.database.lastIndex))
      } else {
        this.#loss = node.leadingTerm() === term ? this.#transaction.loss : 'leader-changed'
        this.#watched?.end(this.#loss)
        announce(failureReply(transactionLocked(transactionWaitMs)))
        this.#withdrawal.abort()
      }
    }
    this.#transaction = new InteractiveTransaction(machine, {
      areKeysOff,
      timeoutMs: transactionMsMax,
      onChange,
    })
    transactions.set(id, this.#transaction)
    this.#timer = setTimeout(() => this.rollback(), transactionWaitMs).unref()
    // The transaction's own limits come first.
    const timeoutMs = 2 * (transactionWaitMs + transactionMsMax)
    const call = { timeoutMs, signal: this.#withdrawal.signal }
    const proposed = propose(encodeTask({ op: 'transaction', id }), call).then(
      ({ result }) => result as Uint8Array,
    )
    this.begun = Promise.race([turn, proposed])
    this.ended = proposed.catch(replyToFailure).finally(() => {
      clearTimeout(this.#timer)
      this.#transaction.abort('writes-discarded')
      this.#watched?.end()
      transactions.delete(id)
    })
  }

  get loss(): ClustorError | null {
    return this.#loss === null || this.#loss === 'withdrawn' ? null : transactionLost(this.#loss)
  }

  run(sequence: number, list: StepList): Uint8Array {
    if (sequence === this.#last?.sequence) return this.#last.reply
    if (this.#clock === null || !this.#isOpenAfter(sequence - 1))
      return failureReply(transactionLost(this.#loss ?? 'request-lost'))
    this.#watched?.note(list)
    try {
      const outcomes = this.#clock.run(() => this.#transaction.run(list))
      this.#last = { sequence, reply: encodeOutcomes(outcomes) }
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
    if (this.#transaction.phase !== 'committing') this.#transaction.abort('withdrawn')
  }

  #isOpenAfter(sequence: number): boolean {
    return this.#transaction.phase === 'open' && sequence === (this.#last?.sequence ?? 0)
  }

  #checkLimits(): void {
    const exceeded = this.#clock?.exceeded ?? null
    if (exceeded !== null) this.#transaction.abort(exceeded)
  }
}

function replyToFailure(error: unknown): Uint8Array | null {
  if (!(error instanceof ClustorError) || error.outcome === 'unknown') return null
  const isLasting = ['ERR_TOO_LARGE', 'ERR_DISK_FULL', 'ERR_FROZEN'].includes(error.code)
  if (isLasting || lossCauseOf(error) !== null) return failureReply(error)
  const isDeposed = error.code === 'ERR_NOT_LEADER' || error.code === 'ERR_PROPOSAL_LOST'
  return failureReply(transactionLost(isDeposed ? 'leader-changed' : 'writes-discarded'))
}
