import { ClustorError } from '../../base/errors.js'
import { asIndex } from '../../base/ids.js'
import type { DurabilityProof } from '../../control-plane/control-state.js'
import { proofKey } from '../../control-plane/proofs.js'
import type { ProofNote } from '../../control-plane/proofs.js'
import type { Replica } from '../../replica/replica.js'

const catchUpMs = 1_000

/** How far the log of one open replica is proven. */
export class PartitionProof {
  readonly key: string
  readonly replica: Replica
  /** Whether `_control` has made the partition, and not the program. */
  readonly isListed: boolean
  readonly #origin: { readonly epoch: number }
  #provenIndex = 0
  #loss: ClustorError | null = null
  #failure: { readonly error: ClustorError; readonly sinceMs: number } | null = null

  /** @param origin knows the epoch of the partition. */
  constructor(replica: Replica, created: number, origin: { readonly epoch: number }) {
    this.key = proofKey({ name: replica.name, created })
    this.replica = replica
    this.isListed = created > 0
    this.#origin = origin
  }

  /** `_control` holds a proof of this entry, and this log holds the entry. */
  get provenIndex(): number {
    return this.#provenIndex
  }

  /** Applied entries behind it. */
  get pendingEntries(): number {
    return this.#appliedIndex - this.#provenIndex
  }

  /** Set when the partition goes on without an entry that it had committed. */
  get loss(): ClustorError | null {
    return this.#loss
  }

  /** Why the last attempt stored no proof, and since when none has; null after one that succeeded. */
  get failure(): { readonly error: ClustorError; readonly sinceMs: number } | null {
    return this.#failure
  }

  /** A proof of everything that is applied here. @throws what reading the log does. */
  async offer(): Promise<ProofNote> {
    const index = this.#appliedIndex
    const digest = await this.replica.digestOf(asIndex(index))
    return { key: this.key, epoch: this.#origin.epoch, index, digest, follows: this.#provenIndex }
  }

  /** Compares the log with the proof that `_control` has stored, this replica's or another's. @throws as Replica.read. */
  async check(stored: DurabilityProof): Promise<void> {
    // A replica that only lags has every committed entry after a linearizable read.
    if (stored.index > this.#appliedIndex || stored.epoch !== this.#origin.epoch) {
      await this.replica.read(() => null, {
        anywhere: true,
        readGate: 'quorum',
        timeoutMs: catchUpMs,
      })
    }
    if (await this.#holds(stored)) this.#provenIndex = stored.index
    else this.#loss = historyLost(this.replica.name, stored)
    this.#failure = null
  }

  failed(error: ClustorError): void {
    this.#failure = { error, sinceMs: this.#failure?.sinceMs ?? performance.now() }
  }

  get #appliedIndex(): number {
    return this.replica.readLocal(() => null).appliedIndex
  }

  /** Of an entry behind a snapshot nothing is left to compare. */
  async #holds({ epoch, index, digest }: DurabilityProof): Promise<boolean> {
    if (epoch !== this.#origin.epoch || index > this.#appliedIndex) return false
    if (digest === null) return true
    return ((await this.replica.digestOf(asIndex(index))) ?? digest) === digest
  }
}

const historyLost = (partition: string, { index }: DurabilityProof): ClustorError =>
  new ClustorError(
    'ERR_LOG_ROLLED_BACK',
    `partition ${partition} once committed an entry ${index} that its log does not hold: older copies of a majority of its replicas were restored`,
    { outcome: 'not-applied', fields: { partition, index } },
  )
