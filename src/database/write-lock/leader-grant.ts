import { randomUUID } from 'node:crypto'

import type { ReplicaId } from '../../base/ids.js'
import { invariant } from '../../base/invariant.js'
import type { PageLog } from '../../sqlite/page-log/page-log.js'
import { changeFlags } from '../../sqlite/page-log/page-writer.js'
import type { WriteBatch, StartingPoint } from '../page-log/execution.js'
import { silenceMsMax } from './grant.js'
import type { BatchOutcome, Grant, LockPorts } from './grant.js'
import type { SentChunk } from './chunk-messages.js'

export interface GrantDetails {
  readonly log: PageLog
  readonly start: StartingPoint
  readonly term: number
  /** The follower that holds the lock; null for the leader's own transactions. */
  readonly remoteHolder: ReplicaId | null
  /** The caller of a transaction that the leader serves. */
  readonly client?: string | undefined
  /** Resolves when the log has decided about a write. */
  outcomeOf(writeId: number): Promise<BatchOutcome>
}

/** The last transaction under a grant may begin shortly after the lock was granted. */
const deadlineMarginMs = 1_000

/** The leader's side of a grant. What is submitted to it becomes a layer at once, and waits here for the executor. */
export class LeaderGrant implements Grant {
  /** Names this grant. A delayed request of an earlier one must never match. */
  readonly token = randomUUID()
  readonly details: GrantDetails
  readonly batches: WriteBatch[] = []
  readonly loss = 'writes-discarded'
  isOpen = true
  readonly #ports: LockPorts
  readonly #generation: number
  #heardMs = performance.now()
  #deadlineMs: number
  #chunkCount = 0
  #wake: () => void = () => undefined

  constructor(details: GrantDetails, ports: LockPorts) {
    this.details = details
    this.#ports = ports
    this.#deadlineMs = this.#heardMs + ports.limits.transactionMsMax + deadlineMarginMs
    this.#generation = details.log.generation
  }

  get start(): StartingPoint {
    return this.details.start
  }

  /** Whether the leader's layers are still those on which it was granted. */
  get isIntact(): boolean {
    return this.details.log.generation === this.#generation
  }

  get isAwaited(): boolean {
    return this.#ports.isLockAwaited()
  }

  /** Whether the leader revokes the grant. A node that runs a slow statement looks like a dead one, so a silent node keeps the lock
   *  while nobody waits, and for as long as a stall is expected. The leader's own transactions keep their limits themselves. */
  get isForfeited(): boolean {
    const { remoteHolder } = this.details
    if (remoteHolder === null) return false
    const nowMs = performance.now()
    if (nowMs > this.#deadlineMs) return true
    const silentMs = nowMs - this.#heardMs
    const isMissing = silentMs > silenceMsMax || !this.#ports.isReachable(remoteHolder)
    return isMissing && silentMs >= this.#ports.expectedStallMs() && this.isAwaited
  }

  /** Resolves when the executor has something to do. */
  nextChange(): Promise<void> {
    return new Promise((resolve) => (this.#wake = resolve))
  }

  submit(batch: WriteBatch, { isLast }: { readonly isLast: boolean }): Promise<BatchOutcome> {
    if (!this.isOpen) return Promise.resolve('lost')
    this.batches.push(batch)
    this.isOpen = !isLast
    this.#wake()
    return this.details.outcomeOf(batch.write.id)
  }

  /** What has been submitted is still logged. */
  end(): void {
    this.isOpen = false
    this.#wake()
  }

  keep(): void {
    this.#heardMs = performance.now()
  }

  /** Takes a chunk of what another node has written. Call it only while this replica leads in the term of the grant.
   *  @returns null if more chunks may follow. @throws StorageFault */
  receive(sent: SentChunk): Promise<BatchOutcome> | BatchOutcome | null {
    const { write, entries, chunk, isFirst } = sent
    const { log, term } = this.details
    invariant(term === this.#ports.leadingTerm(), 'P10', { term })
    // It may be the repetition of a chunk that has been logged.
    if (!this.isOpen || !this.isIntact || sent.sequence !== this.#chunkCount++) return 'unknown'
    this.keep()
    this.#deadlineMs = Math.max(this.#deadlineMs, this.#heardMs + silenceMsMax)
    if (write.hasPages && !log.adopt(write.id, chunk, { isFirst, isLast: entries !== null }))
      return 'lost'
    if (entries === null) return null
    if ((write.flags & changeFlags.schema) !== 0) log.forgetSchema()
    return this.submit({ entries, write }, { isLast: sent.releasesLock })
  }
}
