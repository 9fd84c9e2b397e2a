import { randomUUID } from 'node:crypto'

import { afterApply } from '../../apply/execution.js'
import { ClustorError } from '../../base/errors.js'
import type { ReplicaId } from '../../base/ids.js'
import { invariant } from '../../base/invariant.js'
import type { Turns } from '../page-log/execution.js'
import { transactionLocked, transactionLost } from '../statements/transactions.js'
import { encodeTask } from '../tasks/task-entry.js'
import { LentTurn } from './lent-turn.js'
import { silenceMsMax } from './turn.js'
import type { FlushOutcome, TurnPorts } from './turn.js'

export interface TurnWish {
  /** A repeated request with the same id gets the same turn. */
  readonly id?: string
  /** Null for the leader's own transactions. */
  readonly borrower: ReplicaId | null
  /** The caller of a transaction that the leader serves. */
  readonly client?: string | undefined
  /** Whether the turn begins only when the whole log is applied, so that it reads nothing uncommitted. */
  readonly readsCommitted: boolean
}

interface Request extends TurnWish {
  readonly askedMs: number
  readonly granted: Promise<LentTurn>
  readonly resolve: (turn: LentTurn) => void
  readonly reject: (error: unknown) => void
  turn: LentTurn | null
}

interface AwaitedWrite {
  readonly term: number
  readonly resolve: (outcome: FlushOutcome) => void
}

const watchMs = 100
/** The limits of a turn come first, but its writes may take long to be appended. */
const proposalTimeoutMs = 60 * 60_000

/** Lends the leader's right to write. A request is a proposal, so turns and commands are served in the order of their arrival. The
 *  proposal stays at the head of the queue for as long as its turn lasts. */
export class TurnLender implements Turns {
  readonly #ports: TurnPorts
  /** By the id in their proposal. */
  readonly #requests = new Map<string, Request>()
  readonly #awaited = new Map<number, AwaitedWrite>()
  readonly #watched = new Map<number, () => void>()
  #lent: LentTurn | null = null
  #watch: NodeJS.Timeout | null = null

  constructor(ports: TurnPorts) {
    this.#ports = ports
  }

  get isLent(): boolean {
    return this.#lent !== null
  }

  get loan(): LentTurn['loan'] | undefined {
    return this.#lent?.loan
  }

  /** @throws (by rejection) ERR_ABORTED after a long wait; as a proposal. */
  request(wish: TurnWish): Promise<LentTurn> {
    const id = wish.id ?? randomUUID()
    const known = this.#requests.get(id)
    if (known !== undefined) return known.granted
    let settle: Pick<Request, 'resolve' | 'reject'> | undefined
    const granted = new Promise<LentTurn>((resolve, reject) => (settle = { resolve, reject }))
    const { resolve, reject } = settle as NonNullable<typeof settle>
    const request = { ...wish, askedMs: performance.now(), granted, resolve, reject, turn: null }
    this.#requests.set(id, request)
    this.#startWatch()
    this.#ports.proposeTurn(encodeTask({ op: 'turn', id }), { timeoutMs: proposalTimeoutMs }).then(
      () => this.#close(id, request, null),
      (error: unknown) => this.#close(id, request, error),
    )
    return granted
  }

  /** The turn that another node holds under this token, if it can still submit to it. */
  find(token: string): LentTurn | null {
    const turn = this.#lent
    if (turn?.token !== token || turn.loan.borrower === null) return null
    return turn.loan.term === this.#ports.leadingTerm() ? turn : null
  }

  next(id: string, leader: Parameters<Turns['next']>[1]): ReturnType<Turns['next']> {
    const request = this.#requests.get(id)
    if (request === undefined) throw transactionLost('withdrawn')
    const { turn } = request
    if (turn === null) {
      // It would lose the turn in the middle of a transaction. After a refusal, its transactions run on the leader.
      if (request.borrower !== null && !this.#ports.isReachable(request.borrower))
        throw new ClustorError('ERR_UNAVAILABLE', 'the leader is not connected to this node')
      if (request.readsCommitted && leader.isAhead) return afterApply
      return () => this.#lend(request, leader).nextChange()
    }
    const { log, term } = turn.loan
    if (log !== leader.log || term !== this.#ports.leadingTerm() || !turn.isIntact) {
      this.#close(id, request, null)
      throw transactionLost(term === this.#ports.leadingTerm() ? turn.loss : 'leader-changed')
    }
    const flush = turn.flushes.shift()
    if (flush === undefined && turn.isOpen) return () => turn.nextChange()
    const isLast = !turn.isOpen && turn.flushes.length === 0
    if (isLast) this.#close(id, request, null)
    return { flush, isLast }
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

  recall(): void {
    for (const [id, request] of this.#requests)
      if (request.turn !== null) this.#close(id, request, null)
  }

  #lend(request: Request, leader: Parameters<Turns['next']>[1]): LentTurn {
    const ports = this.#ports
    const { borrower, client } = request
    invariant(this.#lent === null, 'P10', { borrower, holder: this.#lent?.loan.borrower })
    const [grant, term] = [leader.grant(), ports.leadingTerm()]
    const outcomeOf = async (writeId: number): Promise<FlushOutcome> => {
      const outcome = await new Promise<FlushOutcome>((resolve) =>
        this.#awaited.set(writeId, { term, resolve }),
      )
      // A borrower that has kept its turn may be waiting to apply this write.
      if (borrower !== null && turn.isOpen) ports.announceCommit()
      return outcome
    }
    const turn: LentTurn = new LentTurn(
      { log: leader.log, grant, term, borrower, client, outcomeOf },
      ports,
    )
    this.#lent = request.turn = turn
    request.resolve(turn)
    // The borrower may need the entries before its turn, and no later append would tell it that they are committed.
    if (borrower !== null)
      ports.whenApplied(grant.base, silenceMsMax).then(
        () => ports.announceCommit(),
        () => undefined,
      )
    return turn
  }

  /** Its proposal leaves the queue. */
  #close(id: string, request: Request, error: unknown): void {
    const { turn } = request
    if (this.#requests.get(id) !== request) return
    this.#requests.delete(id)
    if (turn === null) {
      request.reject(error ?? transactionLost('withdrawn'))
      return
    }
    const { log, term, borrower } = turn.loan
    const unlogged = turn.flushes.splice(0)
    if (this.#lent === turn) this.#lent = null
    turn.end()
    for (const { write } of unlogged) this.noteWrite(write.id, false)
    // A replica that no longer leads may be staging the pieces of its successor, or using a turn of that one.
    if (!turn.isIntact || term !== this.#ports.leadingTerm()) return
    if (unlogged.length > 0) log.report('write-abandoned')
    log.report(borrower === null ? 'lock-passed' : 'remote-lock-ended')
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
      const { turn, askedMs } = request
      if (turn === null && performance.now() - askedMs > transactionWaitMs)
        this.#close(id, request, transactionLocked(transactionWaitMs))
      else if (turn !== null && turn.loan.term !== term) this.#close(id, request, null)
      else if (turn?.isForfeited === true) turn.end()
    }
    if (this.#requests.size + this.#awaited.size > 0) return
    clearInterval(this.#watch ?? undefined)
    this.#watch = null
  }
}
