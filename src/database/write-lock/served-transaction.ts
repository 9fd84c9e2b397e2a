import { randomBytes } from 'node:crypto'

import { ClustorError } from '../../base/errors.js'
import { encodeFailure, encodeRejection, encodeResult } from '../../machine/codec/replies.js'
import type { ReplyPage, TransactionWish } from '../../machine/entries/sql-partition.js'
import { sqliteStoreOf } from '../../sqlite/store.js'
import { asEnding, transactionLost } from '../statements/transactions.js'
import type { RemoteWriter } from '../statements/transactions.js'
import type { StepList, StepOutcomes } from '../statements/steps.js'
import { TransactionRunner } from './transaction-runner.js'
import type { PageTransaction } from './page-transaction.js'
import type { QueueHost } from './transaction-queue.js'
import type { Grant } from './grant.js'
import { WriteLock } from './write-lock.js'

interface Opening {
  /** Under which the client looks for the outcome. */
  readonly key: string
  readonly options: TransactionWish
  readonly onEnd: () => void
}

/** A transaction that is not local, with a grant of the write lock of its own on the leader. Each method may be called again after a lost reply. */
export class ServedTransaction implements RemoteWriter {
  /** The reply to `begin`. It rejects with why the lock was refused. */
  readonly begun: Promise<Uint8Array>
  /** Resolves when it can be forgotten. */
  readonly ended: Promise<unknown>
  readonly #encode: (outcomes: StepOutcomes) => Uint8Array
  #transaction: PageTransaction | null = null
  #base = 0
  /** The sequence number before the first request. */
  #origin = 0
  #isWithdrawn = false
  #committed: Promise<Uint8Array | null> | null = null
  #last: { readonly sequence: number; readonly reply: Uint8Array } | null = null

  constructor(
    host: QueueHost,
    id: string,
    options: TransactionWish,
    encode: (outcomes: StepOutcomes) => Uint8Array,
  ) {
    this.#encode = encode
    let onEnd = (): void => undefined
    const hasEnded = new Promise<void>((resolve) => (onEnd = resolve))
    const request = { remoteHolder: null, client: options.client, readsCommitted: true }
    this.begun = host.granter.request(request).then(
      (grant) => this.#begin(grant, host, { key: id, options, onEnd }),
      (error: unknown) => {
        onEnd()
        if (error instanceof ClustorError && error.code === 'ERR_ABORTED') return replyTo(error)
        throw error
      },
    )
    this.ended = hasEnded.then(() => this.#committed)
  }

  get loss(): ClustorError | null {
    const cause = this.#transaction?.loss ?? 'withdrawn'
    return cause === 'withdrawn' ? null : transactionLost(cause)
  }

  runFirst(list: StepList | null): Required<Pick<ReplyPage, 'bytes' | 'begun'>> | null {
    if (list !== null && this.#openAfter(0) !== null) {
      // A delayed copy of `begin` may open the transaction again. The client's later requests must not continue that one.
      this.#origin = 2 ** 32 + randomBytes(5).readUIntLE(0, 5)
      const sequence = this.#origin + 1
      this.#last = { sequence, reply: this.run(sequence, list) }
    }
    if (this.#origin === 0 || this.#last?.sequence !== this.#origin + 1) return null
    return { bytes: this.#last.reply, begun: { base: this.#base, sequence: this.#last.sequence } }
  }

  run(sequence: number, list: StepList): Uint8Array {
    if (sequence === this.#last?.sequence) return this.#last.reply
    const transaction = this.#openAfter(sequence - 1)
    if (transaction === null) return replyTo(transactionLost('request-lost'))
    try {
      this.#last = { sequence, reply: this.#encode(transaction.run(list)) }
      return this.#last.reply
    } catch (error) {
      this.rollback()
      if (error instanceof ClustorError) return replyTo(error)
      throw error
    }
  }

  /** @returns null if only the log knows the outcome: this may be a delayed copy of a transaction that has committed. */
  commit(sequence: number): Promise<Uint8Array | null> {
    const transaction = this.#openAfter(sequence)
    if (transaction !== null)
      this.#committed = transaction.commit().then(encodeResult, replyToCommit)
    this.rollback()
    return this.#committed ?? Promise.resolve(null)
  }

  /** Does nothing once the commit has begun. */
  rollback(): void {
    this.#isWithdrawn = true
    this.#transaction?.abort()
  }

  #begin(grant: Grant, host: QueueHost, { key, options, onEnd }: Opening): Uint8Array {
    const store = sqliteStoreOf(host.machine.state)
    const log = store.file.pageLog
    let runner: TransactionRunner | undefined
    const end = (): void => {
      if (runner === undefined) grant.end()
      else runner.close()
      onEnd()
    }
    try {
      const isUsable =
        grant.isOpen && log?.isInvalidated === false && log.newestChecksum === grant.start.checksum
      if (this.#isWithdrawn) throw transactionLost('withdrawn')
      if (!isUsable) throw transactionLost(grant.loss)
      runner = new TransactionRunner(new WriteLock(host, grant, log), { key, onIdle: end })
      this.#transaction = runner.begin(options)
      this.#base = grant.start.base
      return encodeResult(this.#base)
    } catch (error) {
      host.ports.stopIfInvariant(error)
      end()
      return replyTo(asEnding(store.callerError(error)))
    }
  }

  #openAfter(sequence: number): PageTransaction | null {
    const isNext = this.#committed === null && sequence === (this.#last?.sequence ?? this.#origin)
    return isNext ? this.#transaction : null
  }
}

const replyTo = ({ code, message, cause }: ClustorError): Uint8Array =>
  code === 'ERR_REJECTED' ? encodeRejection(cause) : encodeFailure(code, message)

const replyToCommit = (error: unknown): Uint8Array | null =>
  error instanceof ClustorError && error.outcome !== 'unknown' ? replyTo(error) : null
