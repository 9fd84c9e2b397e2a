import { randomUUID } from 'node:crypto'

import { decodeReply } from '../../machine/codec/replies.js'
import type { StatementsRequest } from '../../machine/entries/sql-partition.js'
import { StorageFault } from '../../machine/storage/storage.js'
import type { PageLog } from '../../sqlite/page-log/page-log.js'
import type { Flush, Grant } from '../page-log/execution.js'
import type { LossCause } from '../statements/transactions.js'
import { silenceMsMax } from './turn.js'
import type { FlushOutcome, Turn, TurnPorts } from './turn.js'
import { packPiece } from './turn-messages.js'

const pieceBytesMax = 1024 * 1024
const keepMs = silenceMsMax / 5
/** Lets the leader be the one that ends a wait for the turn. */
const takeMarginMs = 2_000
/** The reply to a last piece waits until the whole write is applied. */
const commitTimeoutMs = 10 * 60_000

/** Each piece is copied into its request before the next one of any database is made. */
let room: Buffer | undefined

/** A follower's side of its turn. */
export class BorrowedTurn implements Turn {
  readonly grant: Grant
  isOpen = true
  isAwaited = false
  loss: LossCause = 'contact-lost'
  readonly #ports: TurnPorts
  readonly #log: PageLog
  readonly #token: string
  readonly #keeper: NodeJS.Timeout
  /** Set once a piece or the turn itself has been refused. */
  #isRefused = false
  #pieceCount = 0
  #hasMissedReply = false
  /** Resolves when all pieces so far have been sent. */
  #sent: Promise<unknown> = Promise.resolve()

  /** @throws (by rejection) as `TurnLender.request`, and as any request to the leader. */
  static async take(ports: TurnPorts, log: PageLog): Promise<BorrowedTurn> {
    const request = { step: 'take-turn', id: randomUUID(), replica: ports.self } as const
    const timeoutMs = ports.limits.transactionWaitMs + takeMarginMs
    const { token, ...grant } = (await ask(ports, request, timeoutMs)) as Grant & {
      readonly token: string
    }
    return new BorrowedTurn(ports, log, token, grant)
  }

  private constructor(ports: TurnPorts, log: PageLog, token: string, grant: Grant) {
    this.#ports = ports
    this.#log = log
    this.#token = token
    this.grant = grant
    const intervalMs = Math.min(keepMs, ports.limits.transactionIdleMs / 2)
    this.#keeper = setInterval(() => this.#keep(), intervalMs).unref()
  }

  submit(flush: Flush, { isLast }: { readonly isLast: boolean }): Promise<FlushOutcome> {
    const { generation } = this.#log
    const sent = this.#sent.then(() => this.#sendPieces(flush, { generation, endsTurn: isLast }))
    this.#sent = sent
    if (isLast) this.#stop()
    return sent.then(({ outcome }) => outcome)
  }

  end(): void {
    this.#stop()
    this.#sent = this.#sent.then(() => this.#giveBack())
  }

  /** Resolves when the last piece is on its way. */
  async #sendPieces(
    { write, entries }: Flush,
    { generation, endsTurn }: { readonly generation: number; readonly endsTurn: boolean },
  ): Promise<{ readonly outcome: FlushOutcome | Promise<FlushOutcome> }> {
    room ??= Buffer.allocUnsafeSlow(pieceBytesMax)
    try {
      for (let isFirst = true; !this.#isRefused && this.#log.generation === generation;) {
        const { byteCount, isLast } = write.hasPages
          ? this.#log.encode(room)
          : { byteCount: 0, isLast: true }
        const piece = room.subarray(0, byteCount)
        const sequence = this.#pieceCount++
        const data = packPiece({
          sequence,
          write,
          isFirst,
          piece,
          entries: isLast ? entries : null,
          endsTurn,
        })
        const request = { step: 'send-pages', id: this.#token, data } as const
        if (isLast) return { outcome: this.#outcomeOf(ask(this.#ports, request, commitTimeoutMs)) }
        const refusal = await ask(this.#ports, request, silenceMsMax)
        if (refusal === 'lost') this.loss = 'writes-discarded'
        if (refusal !== null) break
        isFirst = false
      }
    } catch (error) {
      // Without its last piece the write has no effect. The store has noted a fault of its own.
      if (error instanceof StorageFault) this.loss = 'storage-fault'
    }
    this.#refuse()
    return { outcome: 'lost' }
  }

  async #outcomeOf(reply: Promise<unknown>): Promise<FlushOutcome> {
    const outcome = (await reply.catch(() => 'unknown')) as FlushOutcome
    if (outcome === 'lost') this.loss = 'writes-discarded'
    if (outcome !== 'committed') this.#refuse()
    return outcome
  }

  #keep(): void {
    const asksForWaiters = this.#ports.usesLimitsGate()
    const request = {
      step: 'keep-turn',
      id: this.#token,
      ...(asksForWaiters && { asksForWaiters }),
    } as const
    ask(this.#ports, request, silenceMsMax).then(
      (reply) => {
        this.#hasMissedReply = false
        this.isOpen &&= reply !== false
        this.isAwaited = reply !== 'uncontended'
      },
      () => {
        // One request may have timed out only because a slow statement has blocked this node.
        this.isOpen &&= !this.#hasMissedReply
        this.#hasMissedReply = true
      },
    )
  }

  #stop(): void {
    this.isOpen = false
    clearInterval(this.#keeper)
  }

  #refuse(): void {
    if (!this.#isRefused) this.#giveBack()
    this.#isRefused = true
    this.#stop()
  }

  /** If this is lost, the leader ends the turn after a silence. */
  #giveBack(): void {
    ask(this.#ports, { step: 'end-turn', id: this.#token }, keepMs).catch(() => undefined)
  }
}

async function ask(
  ports: TurnPorts,
  request: StatementsRequest,
  timeoutMs: number,
): Promise<unknown> {
  return decodeReply((await ports.statements(request, { timeoutMs })).bytes, 'SQL')
}
