import { closedError, type LogDriver } from './log-driver.js'
import { throwIfAborted, Waiters } from './waiters.js'

/** Lets callers wait until the append queue has room for them.
 *
 *  A caller appends some microtasks after it was admitted. So its bytes stay reserved for the rest of that turn of the event loop;
 *  otherwise all waiting callers would be admitted to the same room. */
export class AppendRoom {
  readonly #driver: LogDriver
  readonly #queue: { readonly queuedBytes: number }
  readonly #bytesMax: number
  readonly #waiters = new Waiters()
  #reservedBytes = 0

  constructor(driver: LogDriver, queue: { readonly queuedBytes: number }, bytesMax: number) {
    this.#driver = driver
    this.#queue = queue
    this.#bytesMax = bytesMax
    driver.wakeOnProgress(this.#waiters)
  }

  async wait(bytes: number, signal: AbortSignal | undefined): Promise<void> {
    throwIfAborted(signal)
    const admit = (): boolean => this.#driver.closed || this.#reserve(bytes)
    if (!this.#waiters.isEmpty || !admit()) await this.#waiters.wait(signal, admit)
    if (this.#driver.closed) throw closedError()
  }

  #reserve(bytes: number): boolean {
    const usedBytes = this.#queue.queuedBytes + this.#reservedBytes
    // An empty queue takes one append of any size.
    const fits = usedBytes === 0 || usedBytes + bytes <= this.#bytesMax
    if (!fits || !this.#driver.ready) return false
    if (this.#reservedBytes === 0) setImmediate(this.#endTurn)
    this.#reservedBytes += bytes
    return true
  }

  readonly #endTurn = (): void => {
    this.#reservedBytes = 0
    this.#waiters.wake()
  }
}
