import { randomUUID } from 'node:crypto'

import { ClustorError, messageOf } from '../../base/errors.js'
import { invariant } from '../../base/invariant.js'
import { decodeReply } from '../../machine/codec/replies.js'
import type { LocalWish } from '../../machine/entries/sql-partition.js'
import type { MachineParts } from '../../machine/state/machine-parts.js'
import type { WriteCall } from '../../sqlite/page-log/page-writer.js'
import { admitWrite } from '../page-log/admission.js'
import { findKey } from '../page-log/engine-tables.js'
import { isMissingOutcome, transactionLost } from '../statements/transactions.js'
import type { LossCause } from '../statements/transactions.js'
import type { TransactionLimits } from '../statements/transaction-clock.js'
import { PageTransaction } from './page-transaction.js'
import type { TransactionHost } from './page-transaction.js'
import type { BatchOutcome, LockPorts } from './grant.js'
import { lockShareMs } from './write-lock.js'
import type { WriteLock } from './write-lock.js'

export interface RunnerSettings {
  /** Set for a ServedTransaction, whose client looks for its outcome under this key. Its leader has confirmed its
   *  leadership, and applied its whole log. */
  readonly key?: string
  /** Whether writers of this node wait that have not asked the leader yet. */
  readonly hasWaiters?: () => boolean
  /** Called when a transaction has ended. */
  readonly onIdle: () => void
}

/** Finished transactions that wait for one commit. */
interface OpenBatch {
  readonly entries: Uint8Array[]
  readonly outcome: Promise<void>
  readonly settle: (outcome: Promise<void>) => void
  byteCount: number
}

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
  readonly #lock: WriteLock
  readonly #ports: LockPorts
  readonly #settings: RunnerSettings
  readonly #watch: NodeJS.Timeout
  #open: PageTransaction | null = null
  #batch: OpenBatch | null = null
  #key: string

  constructor(lock: WriteLock, settings: RunnerSettings) {
    const { machine, ports, takesNotes } = lock.host
    invariant(settings.key === undefined || !lock.log.isAhead, 'P12', { base: lock.start.base })
    this.machine = machine
    this.bytesMax = Math.min(lock.start.bytesMax, noteBytesMax)
    this.noteBytesMax = takesNotes ? this.bytesMax : 0
    this.limits = ports.limits
    this.#term = ports.term()
    this.#leadingTerm = ports.leadingTerm()
    this.#lock = lock
    this.#ports = ports
    this.#settings = settings
    this.#key = settings.key ?? randomUUID()
    // Finished transactions wait no longer than this for a slow one.
    this.#watch = setInterval(() => this.#check(), lockShareMs).unref()
  }

  /** Whether another transaction may begin. */
  get hasRoom(): boolean {
    const { entries = [], byteCount = 0 } = this.#batch ?? {}
    const isFull = entries.length >= batchCountMax || byteCount >= batchBytesMax
    return this.#lock.isValid && !isFull && this.#lock.ageMs < lockShareMs
  }

  get wantedKey(): string | null {
    return (this.#batch?.entries.length ?? 0) === 0 ? this.#key : null
  }

  get loss(): LossCause {
    const ports = this.#ports
    if (ports.isStopped()) return 'replica-stopped'
    if (this.#lock.ageMs > this.limits.transactionMsMax) return 'too-long'
    const hasSameLeader = ports.term() === this.#term && ports.leadingTerm() === this.#leadingTerm
    return hasSameLeader ? this.#lock.loss : 'leader-changed'
  }

  /** Submits the finished transactions, and waits for them and all earlier writes. See the lock's `readsCommitted` for the result. */
  async awaitCommits(timeoutMs: number): Promise<void> {
    this.#submit({ isLast: false })
    if (this.#lock.isValid) await this.#lock.log.whenLayersGone(timeoutMs)
  }

  /** With `readsCommitted`, the caller must have made a linearizable read on this replica. @throws StorageFault; ERR_ABORTED */
  begin({ areKeysOff, client, readsCommitted = false }: LocalWish): PageTransaction {
    invariant(this.#open === null, 'P8')
    if (!this.#lock.isValid) throw transactionLost(this.loss)
    invariant(!readsCommitted || !this.#lock.log.isAhead, 'P12')
    const { nowMs } = this.#lock
    const { key } = this.#settings
    const write = this.#lock.begin({ nowMs, areKeysOff })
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
    return this.#lock.isAwaited || this.#settings.hasWaiters?.() === true
  }

  noteStall(durationMs: number): void {
    this.#ports.noteStall(durationMs)
  }

  admit(write: WriteCall): Promise<ClustorError | null> | null {
    return admitWrite(write, this.#lock.log, this.#ports.space)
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
    this.#settings.onIdle()
  }

  /** Releases the lock. Call it while no transaction is open. */
  close(): void {
    invariant(this.#open === null, 'P8')
    clearInterval(this.#watch)
    this.#submit({ isLast: true })
    this.#lock.release()
  }

  #check(): void {
    this.#submit({ isLast: false })
    const loss = this.#lock.isValid ? this.#open?.clock.exceeded : this.loss
    if (loss) this.#open?.abort(loss)
  }

  #submit(options: { readonly isLast: boolean }): void {
    const batch = this.#batch
    if (batch === null) return
    const { entries } = batch
    const key = entries.length > 0 ? this.#key : null
    this.#batch = null
    if (!this.#lock.isValid) {
      batch.settle(Promise.reject(transactionLost(this.loss)))
      return
    }
    const { outcome } = this.#lock.submit(entries, options)
    batch.settle(outcome.then((known) => this.#conclude(known, key)))
    if (key !== null && !options.isLast) this.#key = randomUUID()
  }

  /** Asks through the log. Once that entry is committed, the write batch is either before it, or can never commit. */
  async #conclude(outcome: BatchOutcome, key: string | null): Promise<void> {
    if (outcome === 'committed') return
    if (outcome === 'lost' || key === null) throw transactionLost(this.loss)
    // The client asks the next leader. A request from here would wait for this very commit.
    if (this.#settings.key !== undefined)
      throw new ClustorError('ERR_PROPOSAL_LOST', 'the leadership has ended', {
        outcome: 'unknown',
      })
    const request = { step: 'commit', id: key, sequence: 0, base: this.#lock.start.base } as const
    const { bytes } = await this.#ports.statements(request, {}).catch((cause: unknown) => {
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
