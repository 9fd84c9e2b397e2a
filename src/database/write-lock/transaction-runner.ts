import { randomUUID } from 'node:crypto'

import { ClustorError, messageOf } from '../../base/errors.js'
import { invariant } from '../../base/invariant.js'
import { decodeReply } from '../../machine/codec/replies.js'
import type { LocalWish } from '../../machine/entries/sql-partition.js'
import type { MachineParts } from '../../machine/state/machine-parts.js'
import type { PageLog } from '../../sqlite/page-log/page-log.js'
import type { ConnectionGuard, WriteCall } from '../../sqlite/page-log/page-writer.js'
import { admitWrite } from '../page-log/admission.js'
import { findKey } from '../page-log/engine-tables.js'
import { isMissingOutcome, transactionLost } from '../statements/transactions.js'
import type { LossCause } from '../statements/transactions.js'
import type { TransactionLimits } from '../statements/transaction-clock.js'
import { PageTransaction } from './page-transaction.js'
import type { TransactionHost } from './page-transaction.js'
import type { BatchOutcome, Grant, LockPorts } from './grant.js'

export interface RunnerHost {
  readonly machine: MachineParts
  readonly ports: LockPorts
  readonly takesNotes: boolean
  /** Set for a ServedTransaction, whose client looks for its outcome under this key. Its leader has confirmed its
   *  leadership, and applied its whole log. */
  readonly key?: string
  /** Whether writers of this node wait that have not asked the leader yet. */
  readonly hasWaiters?: () => boolean
}

/** Finished transactions that wait for one commit. */
interface OpenBatch {
  readonly entries: Uint8Array[]
  readonly outcome: Promise<void>
  readonly settle: (outcome: Promise<void>) => void
  byteCount: number
}

/** No further transaction begins after this long, so that other nodes, commands and timers get their share. Finished transactions
 *  wait no longer for a slow one. */
export const lockShareMs = 20
const batchCountMax = 256
const batchBytesMax = 512 * 1024
/** With the entries before it and a chunk, a note must fit into a request. */
const noteBytesMax = 2 * 1024 * 1024

/** Runs transactions one after the other while this node holds the write lock, and submits those that have finished together. */
export class TransactionRunner implements TransactionHost {
  readonly machine: MachineParts
  readonly bytesMax: number
  readonly noteBytesMax: number
  readonly limits: TransactionLimits
  readonly #term: number
  readonly #leadingTerm: number
  readonly #grant: Grant
  readonly #log: PageLog
  readonly #use: RunnerHost
  readonly #guard: ConnectionGuard
  readonly #onIdle: () => void
  readonly #startMs = performance.now()
  readonly #watch: NodeJS.Timeout
  #open: PageTransaction | null = null
  #batch: OpenBatch | null = null
  #key: string

  /** @param log must be in the state of the grant. @param onIdle is called when a transaction has ended. */
  constructor(grant: Grant, log: PageLog, use: RunnerHost, onIdle: () => void) {
    const { base, checksum } = grant.start
    invariant(log.newestChecksum === checksum, 'P11', { base })
    invariant(use.key === undefined || !log.isAhead, 'P12', { base })
    this.machine = use.machine
    this.bytesMax = Math.min(grant.start.bytesMax, noteBytesMax)
    this.noteBytesMax = use.takesNotes ? this.bytesMax : 0
    this.limits = use.ports.limits
    this.#term = use.ports.term()
    this.#leadingTerm = use.ports.leadingTerm()
    this.#grant = grant
    this.#log = log
    this.#use = use
    this.#guard = log.guardConnection()
    this.#onIdle = onIdle
    this.#key = use.key ?? randomUUID()
    this.#watch = setInterval(() => this.#check(), lockShareMs).unref()
  }

  /** Whether another transaction may begin. */
  get hasRoom(): boolean {
    const { entries = [], byteCount = 0 } = this.#batch ?? {}
    const isFull = entries.length >= batchCountMax || byteCount >= batchBytesMax
    return this.#isValid && !isFull && performance.now() - this.#startMs < lockShareMs
  }

  get wantedKey(): string | null {
    return (this.#batch?.entries.length ?? 0) === 0 ? this.#key : null
  }

  get loss(): LossCause {
    const { ports } = this.#use
    if (ports.isStopped()) return 'replica-stopped'
    if (performance.now() - this.#startMs > this.limits.transactionMsMax) return 'too-long'
    const hasSameLeader = ports.term() === this.#term && ports.leadingTerm() === this.#leadingTerm
    return hasSameLeader ? this.#grant.loss : 'leader-changed'
  }

  get #isValid(): boolean {
    return this.#grant.isOpen && this.#guard.isValid
  }

  /** Whether the next transaction would read only commits. */
  get isCommitted(): boolean {
    return this.#isValid && !this.#log.isAhead
  }

  /** Submits the finished transactions, and waits for them and all earlier writes. See `isCommitted` for the result. */
  async awaitCommits(timeoutMs: number): Promise<void> {
    this.#submit({ isLast: false })
    if (this.#isValid) await this.#log.whenLayersGone(timeoutMs)
  }

  /** With `readsCommitted`, the caller must have made a linearizable read on this replica. @throws StorageFault; ERR_ABORTED */
  begin({ areKeysOff, client, readsCommitted = false }: LocalWish): PageTransaction {
    invariant(this.#open === null, 'P8')
    if (!this.#isValid) throw transactionLost(this.loss)
    invariant(!readsCommitted || !this.#log.isAhead, 'P12')
    const nowMs = this.#grant.start.nowMs + Math.floor(performance.now() - this.#startMs)
    const { key } = this.#use
    const write = this.#guard.begin({ nowMs, areKeysOff })
    try {
      // A delayed copy of `begin` must not open a transaction whose outcome the log already has.
      if (key !== undefined && findKey(write, key) !== undefined) throw transactionLost('withdrawn')
      this.#open = new PageTransaction(this, write, {
        nowMs,
        areKeysOff,
        client,
        isConfirmed: key !== undefined || readsCommitted,
      })
      return this.#open
    } catch (error) {
      write.undo()
      throw error
    }
  }

  isLockAwaited(): boolean {
    return this.#grant.isAwaited || this.#use.hasWaiters?.() === true
  }

  noteStall(durationMs: number): void {
    this.#use.ports.noteStall(durationMs)
  }

  admit(write: WriteCall): Promise<ClustorError | null> | null {
    return admitWrite(write, this.#log, this.#use.ports.space)
  }

  join(entry: Uint8Array | null): Promise<void> {
    const batch = (this.#batch ??= newBatch())
    if (entry === null)
      return batch.outcome.catch(() => {
        throw transactionLost(this.loss)
      })
    batch.entries.push(entry)
    batch.byteCount += entry.length
    return batch.outcome
  }

  onEnd(): void {
    this.#open = null
    this.#onIdle()
  }

  /** Call it while no transaction is open. */
  close(): void {
    invariant(this.#open === null, 'P8')
    clearInterval(this.#watch)
    if (!this.#submit({ isLast: true })) this.#grant.end()
    if (this.#guard.isValid) this.#log.report('lock-passed')
  }

  #check(): void {
    this.#submit({ isLast: false })
    const loss = this.#isValid ? this.#open?.clock.exceeded : this.loss
    if (loss) this.#open?.abort(loss)
  }

  /** @returns whether anything was submitted. */
  #submit(options: { readonly isLast: boolean }): boolean {
    const batch = this.#batch
    if (batch === null) return false
    const { entries } = batch
    const key = entries.length > 0 ? this.#key : null
    this.#batch = null
    if (!this.#isValid) {
      batch.settle(Promise.reject(transactionLost(this.loss)))
      return false
    }
    const outcome = this.#grant.submit({ entries, write: this.#log.cut() }, options)
    batch.settle(outcome.then((known) => this.#conclude(known, key)))
    if (key !== null && !options.isLast) this.#key = randomUUID()
    return true
  }

  /** Asks through the log. Once that entry is committed, the write batch is either before it, or can never commit. */
  async #conclude(outcome: BatchOutcome, key: string | null): Promise<void> {
    if (outcome === 'committed') return
    if (outcome === 'lost' || key === null) throw transactionLost(this.loss)
    // The client asks the next leader. A request from here would wait for this very commit.
    if (this.#use.key !== undefined)
      throw new ClustorError('ERR_PROPOSAL_LOST', 'the leadership has ended', {
        outcome: 'unknown',
      })
    const request = { step: 'commit', id: key, sequence: 0, base: this.#grant.start.base } as const
    const { bytes } = await this.#use.ports.statements(request, {}).catch((cause: unknown) => {
      const code = cause instanceof ClustorError ? cause.code : 'ERR_UNAVAILABLE'
      throw new ClustorError(code, messageOf(cause), {
        cause,
        outcome: 'unknown',
        fields: { transaction: key, base: request.base },
      })
    })
    if (isMissingOutcome(bytes)) throw transactionLost(this.loss)
    decodeReply(bytes, 'COMMIT')
  }
}

function newBatch(): OpenBatch {
  let settle: OpenBatch['settle'] = () => undefined
  const outcome = new Promise<void>((resolve) => (settle = resolve))
  return { entries: [], byteCount: 0, outcome, settle }
}
