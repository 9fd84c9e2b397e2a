import { randomUUID } from 'node:crypto'

import { afterApply, holdFor } from '../../apply/execution.js'
import { ClustorError } from '../../base/errors.js'
import type { ReplicaId } from '../../base/ids.js'
import { invariant } from '../../base/invariant.js'
import { databaseFormat, headerBytes } from '../../machine/entries/entries.js'
import type { Granter } from '../page-log/execution.js'
import { transactionLocked, transactionLost } from '../statements/transactions.js'
import { encodeTask } from '../tasks/task-entry.js'
import { LeaderGrant } from './leader-grant.js'
import { silenceMsMax } from './grant.js'
import type { BatchOutcome, LockPorts } from './grant.js'

export interface LockRequest {
  /** A repeated request with the same id gets the same grant. */
  readonly id?: string
  /** Null for the leader's own transactions. */
  readonly remoteHolder: ReplicaId | null
  /** The caller of a transaction that the leader serves. */
  readonly client?: string | undefined
  /** Whether the lock is granted only when the whole log is applied, so that its holder reads nothing uncommitted. */
  readonly readsCommitted: boolean
}

interface PendingRequest extends LockRequest {
  readonly id: string
  /** Of its proposal, before the header is stamped. */
  readonly payload: Uint8Array
  readonly askedMs: number
  readonly granted: Promise<LeaderGrant>
  readonly resolve: (grant: LeaderGrant) => void
  readonly reject: (error: unknown) => void
  grant: LeaderGrant | null
}

interface AwaitedWrite {
  readonly term: number
  readonly resolve: (outcome: BatchOutcome) => void
}

const watchMs = 100
/** The limits of a grant come first, but its writes may take long to be appended. */
const proposalTimeoutMs = 60 * 60_000

/** Grants the write lock, on the leader. A request is a proposal, so lock requests and commands are served in the order of their arrival. The
 *  proposal stays at the head of the queue for as long as its grant lasts. */
export class LockGranter implements Granter {
  readonly #ports: LockPorts
  /** By the id in their proposal. */
  readonly #requests = new Map<string, PendingRequest>()
  readonly #awaited = new Map<number, AwaitedWrite>()
  readonly #watched = new Map<number, () => void>()
  #granted: LeaderGrant | null = null
  #grantedRequest: PendingRequest | null = null
  #watch: NodeJS.Timeout | null = null

  constructor(ports: LockPorts) {
    this.#ports = ports
  }

  get isGranted(): boolean {
    return this.#granted !== null
  }

  get current(): LeaderGrant['details'] | undefined {
    return this.#granted?.details
  }

  /** @throws (by rejection) ERR_ABORTED after a long wait; as a proposal. */
  request(wanted: LockRequest): Promise<LeaderGrant> {
    const id = wanted.id ?? randomUUID()
    const known = this.#requests.get(id)
    if (known !== undefined) return known.granted
    let settle: Pick<PendingRequest, 'resolve' | 'reject'> | undefined
    const granted = new Promise<LeaderGrant>((resolve, reject) => (settle = { resolve, reject }))
    const { resolve, reject } = settle as NonNullable<typeof settle>
    const payload = encodeTask({ op: 'turn', id })
    const askedMs = performance.now()
    const request = { ...wanted, id, payload, askedMs, granted, resolve, reject, grant: null }
    this.#requests.set(id, request)
    this.#startWatch()
    this.#ports.proposeLockRequest(payload, { timeoutMs: proposalTimeoutMs }).then(
      () => this.#close(id, request, null),
      (error: unknown) => this.#close(id, request, error),
    )
    return granted
  }

  /** The grant that another node holds under this token, if it can still submit to it. */
  find(token: string): LeaderGrant | null {
    const grant = this.#granted
    if (grant?.token !== token || grant.details.remoteHolder === null) return null
    return grant.details.term === this.#ports.leadingTerm() ? grant : null
  }

  grantedIdIn(payload: Uint8Array): string | null {
    const request = this.#grantedRequest
    if (request?.payload.length !== payload.length || payload[0] !== databaseFormat) return null
    for (let at = headerBytes; at < payload.length; at++)
      if (payload[at] !== request.payload[at]) return null
    return request.id
  }

  next(id: string, leader: Parameters<Granter['next']>[1]): ReturnType<Granter['next']> {
    const request = this.#requests.get(id)
    if (request === undefined) throw transactionLost('withdrawn')
    const { grant } = request
    if (grant === null) {
      // It would lose the lock in the middle of a transaction. After a refusal, its transactions run on the leader.
      if (request.remoteHolder !== null && !this.#ports.isReachable(request.remoteHolder))
        throw new ClustorError('ERR_UNAVAILABLE', 'the leader is not connected to this node')
      if (request.readsCommitted && leader.isAhead) return afterApply
      return holdFor(() => this.#grant(request, leader).nextChange())
    }
    const { log, term } = grant.details
    if (log !== leader.log || term !== this.#ports.leadingTerm() || !grant.isIntact) {
      this.#close(id, request, null)
      throw transactionLost(term === this.#ports.leadingTerm() ? grant.loss : 'leader-changed')
    }
    const batch = grant.batches.shift()
    if (batch === undefined && grant.isOpen) return holdFor(() => grant.nextChange())
    const isLast = !grant.isOpen && grant.batches.length === 0
    if (isLast) this.#close(id, request, null)
    return { kind: 'progress', submitted: batch, isLast }
  }

  /** Calls back when this replica, whether it leads or not, applies a write. @returns a function that ends the watch. */
  watchWrite(id: number, onApplied: () => void): () => void {
    this.#watched.set(id, onApplied)
    return () => this.#watched.delete(id)
  }

  noteWrite(id: number, hasTakenEffect: boolean): void {
    if (hasTakenEffect) this.#watched.get(id)?.()
    this.#awaited.get(id)?.resolve(hasTakenEffect ? 'committed' : 'lost')
    this.#awaited.delete(id)
  }

  revoke(): void {
    for (const [id, request] of this.#requests)
      if (request.grant !== null) this.#close(id, request, null)
  }

  #grant(request: PendingRequest, leader: Parameters<Granter['next']>[1]): LeaderGrant {
    const ports = this.#ports
    const { remoteHolder, client } = request
    invariant(this.#granted === null, 'P10', {
      remoteHolder,
      holder: this.#granted?.details.remoteHolder,
    })
    const [start, term] = [leader.start(), ports.leadingTerm()]
    const outcomeOf = async (writeId: number): Promise<BatchOutcome> => {
      const outcome = await new Promise<BatchOutcome>((resolve) =>
        this.#awaited.set(writeId, { term, resolve }),
      )
      // A follower that has kept the lock may be waiting to apply this write.
      if (remoteHolder !== null && grant.isOpen) ports.announceCommit()
      return outcome
    }
    const grant: LeaderGrant = new LeaderGrant(
      { log: leader.log, start, term, remoteHolder, client, outcomeOf },
      ports,
    )
    this.#granted = request.grant = grant
    this.#grantedRequest = request
    request.resolve(grant)
    // The follower may need the entries before its grant, and no later append would tell it that they are committed.
    if (remoteHolder !== null)
      ports.whenApplied(start.base, silenceMsMax).then(
        () => ports.announceCommit(),
        () => undefined,
      )
    return grant
  }

  /** Its proposal leaves the queue. */
  #close(id: string, request: PendingRequest, error: unknown): void {
    const { grant } = request
    if (this.#requests.get(id) !== request) return
    this.#requests.delete(id)
    if (grant === null) {
      request.reject(error ?? transactionLost('withdrawn'))
      return
    }
    const { log, term, remoteHolder } = grant.details
    const unlogged = grant.batches.splice(0)
    if (this.#granted === grant) this.#granted = this.#grantedRequest = null
    grant.end()
    for (const { write } of unlogged) this.noteWrite(write.id, false)
    // Report nothing after losing the leadership: the uncommitted pages may already belong to the new leader's writes.
    if (!grant.isIntact || term !== this.#ports.leadingTerm()) return
    if (unlogged.length > 0) log.report('write-abandoned')
    log.report(remoteHolder === null ? 'lock-passed' : 'remote-lock-ended')
  }

  #startWatch(): void {
    this.#watch ??= setInterval(() => this.#check(), watchMs).unref()
  }

  #check(): void {
    const { transactionWaitMs } = this.#ports.limits
    const term = this.#ports.leadingTerm()
    for (const [id, awaited] of this.#awaited) {
      if (awaited.term === term) continue
      awaited.resolve('unknown')
      this.#awaited.delete(id)
    }
    for (const [id, request] of this.#requests) {
      const { grant, askedMs } = request
      if (grant === null && performance.now() - askedMs > transactionWaitMs)
        this.#close(id, request, transactionLocked(transactionWaitMs))
      else if (grant !== null && grant.details.term !== term) this.#close(id, request, null)
      else if (grant?.isForfeited === true) grant.end()
    }
    if (this.#requests.size + this.#awaited.size > 0) return
    clearInterval(this.#watch ?? undefined)
    this.#watch = null
  }
}
