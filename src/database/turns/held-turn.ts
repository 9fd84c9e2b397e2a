import { randomUUID } from 'node:crypto'

import { ClustorError, messageOf } from '../../base/errors.js'
import { invariant } from '../../base/invariant.js'
import { decodeReply } from '../../machine/codec/replies.js'
import type { LocalWish } from '../../machine/entries/sql-partition.js'
import type { MachineParts } from '../../machine/state/machine-parts.js'
import type { PageLog } from '../../sqlite/page-log/page-log.js'
import type { Lease, WriteCall } from '../../sqlite/page-log/page-writer.js'
import { admitWrite } from '../page-log/admission.js'
import { findKey } from '../page-log/engine-tables.js'
import { isMissingOutcome, transactionLost } from '../statements/transactions.js'
import type { LossCause } from '../statements/transactions.js'
import type { TransactionLimits } from '../statements/transaction-clock.js'
import { PageTransaction } from './page-transaction.js'
import type { TransactionTurn } from './page-transaction.js'
import type { FlushOutcome, Turn, TurnPorts } from './turn.js'

export interface TurnUse {
  readonly machine: MachineParts
  readonly ports: TurnPorts
  readonly takesNotes: boolean
  /** Set for a ServedTransaction, whose client looks for its outcome under this key. Its leader has confirmed its
   *  leadership, and applied its whole log. */
  readonly key?: string
  /** Whether writers of this node wait that have not asked the leader yet. */
  readonly hasWaiters?: () => boolean
}

/** Finished transactions that wait for one commit. */
interface OpenFlush {
  readonly entries: Uint8Array[]
  readonly outcome: Promise<void>
  readonly settle: (outcome: Promise<void>) => void
  byteCount: number
}

/** No further transaction begins after this long, so that other nodes, commands and timers get their share. Finished transactions
 *  wait no longer for a slow one. */
export const turnMs = 20
const flushCountMax = 256
const flushBytesMax = 512 * 1024
/** With the entries before it and a piece, a note must fit into a request. */
const noteBytesMax = 2 * 1024 * 1024

/** Runs transactions one after the other during a turn, and submits those that have finished together. */
export class HeldTurn implements TransactionTurn {
  readonly machine: MachineParts
  readonly bytesMax: number
  readonly noteBytesMax: number
  readonly limits: TransactionLimits
  readonly #term: number
  readonly #leadingTerm: number
  readonly #turn: Turn
  readonly #log: PageLog
  readonly #use: TurnUse
  readonly #lease: Lease
  readonly #onIdle: () => void
  readonly #startMs = performance.now()
  readonly #watch: NodeJS.Timeout
  #open: PageTransaction | null = null
  #flush: OpenFlush | null = null
  #key: string

  /** @param log must be in the state of the grant. @param onIdle is called when a transaction has ended. */
  constructor(turn: Turn, log: PageLog, use: TurnUse, onIdle: () => void) {
    const { base, checksum } = turn.grant
    invariant(log.newestChecksum === checksum, 'P11', { base })
    invariant(use.key === undefined || !log.isAhead, 'P12', { base })
    this.machine = use.machine
    this.bytesMax = Math.min(turn.grant.bytesMax, noteBytesMax)
    this.noteBytesMax = use.takesNotes ? this.bytesMax : 0
    this.limits = use.ports.limits
    this.#term = use.ports.term()
    this.#leadingTerm = use.ports.leadingTerm()
    this.#turn = turn
    this.#log = log
    this.#use = use
    this.#lease = log.lease()
    this.#onIdle = onIdle
    this.#key = use.key ?? randomUUID()
    this.#watch = setInterval(() => this.#check(), turnMs).unref()
  }

  /** Whether another transaction may begin. */
  get hasRoom(): boolean {
    const { entries = [], byteCount = 0 } = this.#flush ?? {}
    const isFull = entries.length >= flushCountMax || byteCount >= flushBytesMax
    return this.#isValid && !isFull && performance.now() - this.#startMs < turnMs
  }

  get wantedKey(): string | null {
    return (this.#flush?.entries.length ?? 0) === 0 ? this.#key : null
  }

  get loss(): LossCause {
    const { ports } = this.#use
    if (ports.isStopped()) return 'replica-stopped'
    if (performance.now() - this.#startMs > this.limits.transactionMsMax) return 'too-long'
    const hasSameLeader = ports.term() === this.#term && ports.leadingTerm() === this.#leadingTerm
    return hasSameLeader ? this.#turn.loss : 'leader-changed'
  }

  get #isValid(): boolean {
    return this.#turn.isOpen && this.#lease.isValid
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
    const nowMs = this.#turn.grant.nowMs + Math.floor(performance.now() - this.#startMs)
    const { key } = this.#use
    const write = this.#lease.begin({ nowMs, areKeysOff })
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
    return this.#turn.isAwaited || this.#use.hasWaiters?.() === true
  }

  noteStall(durationMs: number): void {
    this.#use.ports.noteStall(durationMs)
  }

  admit(write: WriteCall): Promise<ClustorError | null> | null {
    return admitWrite(write, this.#log, this.#use.ports.space)
  }

  join(entry: Uint8Array | null): Promise<void> {
    const flush = (this.#flush ??= newFlush())
    if (entry === null)
      return flush.outcome.catch(() => {
        throw transactionLost(this.loss)
      })
    flush.entries.push(entry)
    flush.byteCount += entry.length
    return flush.outcome
  }

  onEnd(): void {
    this.#open = null
    this.#onIdle()
  }

  /** Call it while no transaction is open. */
  close(): void {
    invariant(this.#open === null, 'P8')
    clearInterval(this.#watch)
    if (!this.#submit({ isLast: true })) this.#turn.end()
    if (this.#lease.isValid) this.#log.report('lock-passed')
  }

  #check(): void {
    this.#submit({ isLast: false })
    const loss = this.#isValid ? this.#open?.clock.exceeded : this.loss
    if (loss) this.#open?.abort(loss)
  }

  /** @returns whether anything was submitted. */
  #submit(options: { readonly isLast: boolean }): boolean {
    const flush = this.#flush
    if (flush === null) return false
    const { entries } = flush
    const key = entries.length > 0 ? this.#key : null
    this.#flush = null
    if (!this.#isValid) {
      flush.settle(Promise.reject(transactionLost(this.loss)))
      return false
    }
    const outcome = this.#turn.submit({ entries, write: this.#log.cut() }, options)
    flush.settle(outcome.then((known) => this.#conclude(known, key)))
    if (key !== null && !options.isLast) this.#key = randomUUID()
    return true
  }

  /** Asks through the log. Once that entry is committed, the flush is either before it, or can never commit. */
  async #conclude(outcome: FlushOutcome, key: string | null): Promise<void> {
    if (outcome === 'committed') return
    if (outcome === 'lost' || key === null) throw transactionLost(this.loss)
    // The client asks the next leader. A request from here would wait for this very commit.
    if (this.#use.key !== undefined)
      throw new ClustorError('ERR_PROPOSAL_LOST', 'the leadership has ended', {
        outcome: 'unknown',
      })
    const request = { step: 'commit', id: key, sequence: 0, base: this.#turn.grant.base } as const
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

function newFlush(): OpenFlush {
  let settle: OpenFlush['settle'] = () => undefined
  const outcome = new Promise<void>((resolve) => (settle = resolve))
  return { entries: [], byteCount: 0, outcome, settle }
}
