/** Delays a planned transfer of leadership until the open transactions of a database have ended, because they would be lost with it.
 *
 *  Readers come first, and writes go on meanwhile. Then the leader runs only the proposal that holds the write lock. The other
 *  proposals stay in the queue, and are sent to the next leader. */
import type { TransferRequest } from './transfers.js'

interface Delayed {
  readonly request: TransferRequest
  /** From then on, writes pause although readers are left. */
  readonly pauseAtMs: number
  readonly endMs: number
}

export class TransferGrace {
  /** Whether proposals must wait, apart from the one that holds the write lock. */
  pausesWrites = false
  #delayed: Delayed[] = []
  #readerCount = 0

  get isEmpty(): boolean {
    return this.#delayed.length === 0
  }

  /** Counts a read-only transaction whose client follows the leader. @returns a function to call once, at its end. */
  addReader(): () => void {
    this.#readerCount += 1
    return () => (this.#readerCount -= 1)
  }

  delay(request: TransferRequest, nowMs: number): void {
    const endMs = Math.min(nowMs + request.graceMs, request.deadlineMs)
    this.#delayed.push({ request, pauseAtMs: (nowMs + endMs) / 2, endMs })
  }

  /** @param isWriting whether the write lock is held, or a write is not applied yet. @returns the transfers that begin now. */
  takeDue(nowMs: number, { isWriting }: { readonly isWriting: boolean }): TransferRequest[] {
    const hasReaders = this.#readerCount > 0
    if (!isWriting && !hasReaders) return this.takeAll()
    const due = this.#delayed.filter(({ endMs }) => endMs <= nowMs)
    this.#delayed = this.#delayed.filter(({ endMs }) => endMs > nowMs)
    this.pausesWrites = this.#delayed.some(({ pauseAtMs }) => !hasReaders || pauseAtMs <= nowMs)
    return due.map(({ request }) => request)
  }

  takeAll(): TransferRequest[] {
    this.pausesWrites = false
    return this.#delayed.splice(0).map(({ request }) => request)
  }
}
