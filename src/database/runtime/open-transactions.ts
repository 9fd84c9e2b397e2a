/** The transactions that the program of one node has begun, wherever they run, so that the node can let them finish before it stops. */
import { ClustorError } from '../../base/errors.js'
import { decodeReply } from '../../machine/codec/replies.js'
import type { SqlPartition } from '../../machine/entries/sql-partition.js'

type Statements = SqlPartition['statements']

interface Served {
  readonly send: Statements
  readonly end: () => void
  /** Forgets a transaction that its program never ends. */
  readonly timer: NodeJS.Timeout
}

const rollbackTimeoutMs = 500

export class OpenTransactions {
  readonly #lifetimeMs: number
  /** Each resolves at the end of its transaction. */
  readonly #open = new Set<Promise<void>>()
  /** Those that a leader serves, by id. */
  readonly #served = new Map<string, Served>()
  #isClosed = false

  /** @param lifetimeMs after which a leader has ended any transaction that may write. */
  constructor(lifetimeMs: number) {
    this.#lifetimeMs = lifetimeMs
  }

  /** Counts a transaction from its request for the write lock. @returns a function to call when its outcome is known. */
  add(): () => void {
    let end = (): void => undefined
    const ended = new Promise<void>((resolve) => (end = resolve))
    this.#open.add(ended)
    return () => {
      this.#open.delete(ended)
      end()
    }
  }

  /** Counts the transactions whose requests pass through the returned function. Their callers may be on another thread. */
  watch(send: Statements): Statements {
    return (request, options) => {
      if (request.step === 'begin' && this.#isClosed)
        return Promise.reject(new ClustorError('ERR_CLOSED', 'the node was closed'))
      const reply = send(request, options)
      if (request.step === 'begin') {
        const forget = this.#addServed(request.id, send)
        reply.then(({ bytes, begun }) => begun ?? decodeReply(bytes, 'BEGIN')).catch(forget)
      } else if (request.step === 'commit' || request.step === 'rollback') {
        const forget = (): void => this.#forget(request.id)
        reply.then(forget, forget)
      }
      return reply
    }
  }

  /** Resolves when the transactions that are open now have ended, or after the timeout. */
  async finish(timeoutMs: number): Promise<void> {
    if (this.#open.size === 0) return
    let timer: NodeJS.Timeout | undefined
    const late = new Promise((resolve) => (timer = setTimeout(resolve, Math.max(0, timeoutMs))))
    await Promise.race([Promise.all(this.#open), late])
    clearTimeout(timer)
  }

  /** Rolls back what leaders serve, which would keep all writers waiting until its idle limit. @returns null if there is nothing. */
  abandon(): Promise<unknown> | null {
    this.#isClosed = true
    if (this.#served.size === 0) return null
    const rollbacks = Array.from(this.#served, ([id, { send }]) => {
      this.#forget(id)
      return send({ step: 'rollback', id }, { timeoutMs: rollbackTimeoutMs })
    })
    return Promise.allSettled(rollbacks)
  }

  #addServed(id: string, send: Statements): () => void {
    const forget = (): void => this.#forget(id)
    forget()
    const timer = setTimeout(forget, this.#lifetimeMs).unref()
    this.#served.set(id, { send, end: this.add(), timer })
    return forget
  }

  #forget(id: string): void {
    const served = this.#served.get(id)
    clearTimeout(served?.timer)
    served?.end()
    this.#served.delete(id)
  }
}
