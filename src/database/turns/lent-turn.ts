import { randomUUID } from 'node:crypto'

import type { ReplicaId } from '../../base/ids.js'
import { invariant } from '../../base/invariant.js'
import type { PageLog } from '../../sqlite/page-log/page-log.js'
import { changeFlags } from '../../sqlite/page-log/page-writer.js'
import type { Flush, Grant } from '../page-log/execution.js'
import { silenceMsMax } from './turn.js'
import type { FlushOutcome, Turn, TurnPorts } from './turn.js'
import type { SentPiece } from './turn-messages.js'

export interface Loan {
  readonly log: PageLog
  readonly grant: Grant
  readonly term: number
  /** Null for the leader's own transactions. */
  readonly borrower: ReplicaId | null
  /** The caller of a transaction that the leader serves. */
  readonly client?: string | undefined
  /** Resolves when the log has decided about a write. */
  outcomeOf(writeId: number): Promise<FlushOutcome>
}

/** The last transaction of a turn may begin shortly after it. */
const deadlineMarginMs = 1_000

/** The leader's side of a turn. What is submitted to it becomes a layer at once, and waits here for the executor. */
export class LentTurn implements Turn {
  /** Names this loan. A delayed request of an earlier one must never match. */
  readonly token = randomUUID()
  readonly loan: Loan
  readonly flushes: Flush[] = []
  readonly loss = 'writes-discarded'
  isOpen = true
  readonly #ports: TurnPorts
  readonly #generation: number
  #heardMs = performance.now()
  #deadlineMs: number
  #pieceCount = 0
  #wake: () => void = () => undefined

  constructor(loan: Loan, ports: TurnPorts) {
    this.loan = loan
    this.#ports = ports
    this.#deadlineMs = this.#heardMs + ports.limits.transactionMsMax + deadlineMarginMs
    this.#generation = loan.log.generation
  }

  get grant(): Grant {
    return this.loan.grant
  }

  /** Whether the leader's layers are still those on which it was lent. */
  get isIntact(): boolean {
    return this.loan.log.generation === this.#generation
  }

  get isAwaited(): boolean {
    return this.#ports.isLockAwaited()
  }

  /** Whether the leader takes the turn back. A node that runs a slow statement looks like a dead one, so a silent node keeps its turn
   *  while nobody waits, and for as long as a stall is expected. The leader's own transactions keep their limits themselves. */
  get isForfeited(): boolean {
    const { borrower } = this.loan
    if (borrower === null) return false
    const nowMs = performance.now()
    if (nowMs > this.#deadlineMs) return true
    const silentMs = nowMs - this.#heardMs
    const isMissing = silentMs > silenceMsMax || !this.#ports.isReachable(borrower)
    return isMissing && silentMs >= this.#ports.expectedStallMs() && this.isAwaited
  }

  /** Resolves when the executor has something to do. */
  nextChange(): Promise<void> {
    return new Promise((resolve) => (this.#wake = resolve))
  }

  submit(flush: Flush, { isLast }: { readonly isLast: boolean }): Promise<FlushOutcome> {
    if (!this.isOpen) return Promise.resolve('lost')
    this.flushes.push(flush)
    this.isOpen = !isLast
    this.#wake()
    return this.loan.outcomeOf(flush.write.id)
  }

  /** What has been submitted is still logged. */
  end(): void {
    this.isOpen = false
    this.#wake()
  }

  keep(): void {
    this.#heardMs = performance.now()
  }

  /** Takes a piece of what another node has written. Call it only while this replica leads in the term of the loan.
   *  @returns null if more pieces may follow. @throws StorageFault */
  receive(sent: SentPiece): Promise<FlushOutcome> | FlushOutcome | null {
    const { write, entries, piece, isFirst } = sent
    const { log, term } = this.loan
    invariant(term === this.#ports.leadingTerm(), 'P10', { term })
    // It may be the repetition of a piece that has been logged.
    if (!this.isOpen || !this.isIntact || sent.sequence !== this.#pieceCount++) return 'unknown'
    this.keep()
    this.#deadlineMs = Math.max(this.#deadlineMs, this.#heardMs + silenceMsMax)
    if (write.hasPages && !log.adopt(write.id, piece, { isFirst, isLast: entries !== null }))
      return 'lost'
    if (entries === null) return null
    if ((write.flags & changeFlags.schema) !== 0) log.forgetSchema()
    return this.submit({ entries, write }, { isLast: sent.endsTurn })
  }
}
