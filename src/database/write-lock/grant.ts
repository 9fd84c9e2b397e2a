/** The write lock is the right to write to a database whose log carries pages. The leader grants it to one node at a time, which runs its
 *  transactions on its own replica and submits their changes (docs/explanation/databases.md). */
import type { ReplicaId } from '../../base/ids.js'
import type { SqlPartition } from '../../machine/entries/sql-partition.js'
import type { CallOptions } from '../../transport/wire/call-options.js'
import type { VoterSpace } from '../page-log/admission.js'
import type { WriteBatch, StartingPoint } from '../page-log/execution.js'
import type { ClockPorts } from '../statements/transaction-clock.js'
import type { LossCause } from '../statements/transactions.js'

/** The leader takes the write lock back from a node that is silent for this long. */
export const silenceMsMax = 5_000

export type BatchOutcome = 'committed' | 'lost' | 'unknown'

/** The leader's permission for one node to hold the write lock, as that node sees it. */
export interface Grant {
  readonly start: StartingPoint
  /** False once the node knows that the grant has ended. */
  readonly isOpen: boolean
  /** Whether another writer waits at the leader, as far as this node knows. */
  readonly isAwaited: boolean
  /** What has happened if the grant ends early although its leader stays. */
  readonly loss: LossCause
  /** Has the leader log a write batch, after those that were submitted before it. @param isLast whether that ends the grant. */
  submit(batch: WriteBatch, { isLast }: { readonly isLast: boolean }): Promise<BatchOutcome>
  end(): void
}

/** What the write lock needs from the node that holds the replica. */
export interface LockPorts extends ClockPorts {
  readonly self: ReplicaId
  readonly space: VoterSpace
  /** 0 unless this replica leads. */
  leadingTerm(): number
  term(): number
  isStopped(): boolean
  /** Whether this leader is handing over, or waits for the write lock to do so. */
  isTransferring(): boolean
  /** Whether the gate `transaction-limits` is open. */
  usesLimitsGate(): boolean
  /** Resolves when the voters know of this node's last stall; null if they do. */
  stallAnnouncement(): Promise<unknown> | null
  /** For how long a node may be silent, because statements have lately blocked one; 0 if none have. */
  expectedStallMs(): number
  isReachable(replica: ReplicaId): boolean
  /** Proposes the entry that stands for a lock request in the leader's queue. */
  proposeLockRequest(
    payload: Uint8Array,
    options: CallOptions,
  ): Promise<{ readonly result: unknown }>
  whenApplied(index: number, timeoutMs: number): Promise<unknown>
  /** Tells the followers the commit index now. */
  announceCommit(): void
  /** Stops the replica for an InvariantError. Holders of the lock run outside its loop, which would do that by itself. */
  stopIfInvariant(error: unknown): void
  /** Sends a request to the leader, wherever that is. */
  readonly statements: SqlPartition['statements']
}
