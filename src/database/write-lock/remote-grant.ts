import { randomUUID } from 'node:crypto'

import { decodeReply } from '../../machine/codec/replies.js'
import type { StatementsRequest } from '../../machine/entries/sql-partition.js'
import { StorageFault } from '../../machine/storage/storage.js'
import type { PageLog } from '../../sqlite/page-log/page-log.js'
import type { WriteBatch, StartingPoint } from '../page-log/execution.js'
import type { LossCause } from '../statements/transactions.js'
import { silenceMsMax } from './grant.js'
import type { BatchOutcome, Grant, LockPorts } from './grant.js'
import { packChunk } from './chunk-messages.js'

const chunkBytesMax = 1024 * 1024
const keepMs = silenceMsMax / 5
/** Lets the leader be the one that ends a wait for the lock. */
const acquireMarginMs = 2_000
/** The reply to a last chunk waits until the whole write is applied. */
const commitTimeoutMs = 10 * 60_000

/** Each chunk is copied into its request before the next one of any database is made. */
let room: Buffer | undefined

/** A follower's side of a grant: it renews the grant, and sends its write batches to the leader in chunks. */
export class RemoteGrant implements Grant {
  readonly start: StartingPoint
  isOpen = true
  isAwaited = false
  loss: LossCause = 'contact-lost'
  readonly #ports: LockPorts
  readonly #log: PageLog
  readonly #token: string
  readonly #keeper: NodeJS.Timeout
  /** Set once a chunk or the grant itself has been refused. */
  #isRefused = false
  #chunkCount = 0
  #hasMissedReply = false
  /** Resolves when all chunks so far have been sent. */
  #sent: Promise<unknown> = Promise.resolve()

  /** @throws (by rejection) as `LockGranter.request`, and as any request to the leader. */
  static async acquire(ports: LockPorts, log: PageLog): Promise<RemoteGrant> {
    const request = { step: 'take-turn', id: randomUUID(), replica: ports.self } as const
    const timeoutMs = ports.limits.transactionWaitMs + acquireMarginMs
    const { token, ...start } = (await ask(ports, request, timeoutMs)) as StartingPoint & {
      readonly token: string
    }
    return new RemoteGrant(ports, log, token, start)
  }

  private constructor(ports: LockPorts, log: PageLog, token: string, start: StartingPoint) {
    this.#ports = ports
    this.#log = log
    this.#token = token
    this.start = start
    const intervalMs = Math.min(keepMs, ports.limits.transactionIdleMs / 2)
    this.#keeper = setInterval(() => this.#keep(), intervalMs).unref()
  }

  submit(batch: WriteBatch, { isLast }: { readonly isLast: boolean }): Promise<BatchOutcome> {
    const { generation } = this.#log
    const sent = this.#sent.then(() =>
      this.#sendChunks(batch, { generation, releasesLock: isLast }),
    )
    this.#sent = sent
    if (isLast) this.#stop()
    return sent.then(({ outcome }) => outcome)
  }

  end(): void {
    this.#stop()
    this.#sent = this.#sent.then(() => this.#release())
  }

  /** Resolves when the last chunk is on its way. */
  async #sendChunks(
    { write, entries }: WriteBatch,
    { generation, releasesLock }: { readonly generation: number; readonly releasesLock: boolean },
  ): Promise<{ readonly outcome: BatchOutcome | Promise<BatchOutcome> }> {
    room ??= Buffer.allocUnsafeSlow(chunkBytesMax)
    try {
      for (let isFirst = true; !this.#isRefused && this.#log.generation === generation;) {
        const { byteCount, isLast } = write.hasPages
          ? this.#log.encode(room)
          : { byteCount: 0, isLast: true }
        const chunk = room.subarray(0, byteCount)
        const sequence = this.#chunkCount++
        const data = packChunk({
          sequence,
          write,
          isFirst,
          chunk,
          entries: isLast ? entries : null,
          releasesLock,
        })
        const request = { step: 'send-pages', id: this.#token, data } as const
        if (isLast) return { outcome: this.#outcomeOf(ask(this.#ports, request, commitTimeoutMs)) }
        const refusal = await ask(this.#ports, request, silenceMsMax)
        if (refusal === 'lost') this.loss = 'writes-discarded'
        if (refusal !== null) break
        isFirst = false
      }
    } catch (error) {
      // Without its last chunk the write has no effect. The store has noted a fault of its own.
      if (error instanceof StorageFault) this.loss = 'storage-fault'
    }
    this.#refuse()
    return { outcome: 'lost' }
  }

  async #outcomeOf(reply: Promise<unknown>): Promise<BatchOutcome> {
    const outcome = (await reply.catch(() => 'unknown')) as BatchOutcome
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
    if (!this.#isRefused) this.#release()
    this.#isRefused = true
    this.#stop()
  }

  /** Ignores errors, because the leader ends the grant of a silent node by itself. */
  #release(): void {
    ask(this.#ports, { step: 'end-turn', id: this.#token }, keepMs).catch(() => undefined)
  }
}

async function ask(
  ports: LockPorts,
  request: StatementsRequest,
  timeoutMs: number,
): Promise<unknown> {
  return decodeReply((await ports.statements(request, { timeoutMs })).bytes, 'SQL')
}
