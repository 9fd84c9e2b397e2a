/** The time limits of a transaction that holds the write lock, on either kind of log. */

/** The node's options of these names. */
export interface TransactionLimits {
  readonly transactionWaitMs: number
  readonly transactionIdleMs: number
  readonly transactionMsMax: number
}

export interface ClockPorts {
  readonly limits: TransactionLimits
  /** Whether another writer waits for the write lock. */
  isLockAwaited(): boolean
  /** Called with the time for which a transaction's statements have blocked this node. */
  noteStall(durationMs: number): void
}

export class TransactionClock {
  readonly #ports: ClockPorts
  readonly #startMs = performance.now()
  #activeMs = this.#startMs

  constructor(ports: ClockPorts) {
    this.#ports = ports
  }

  /** The limit that the transaction has exceeded, if any. */
  get exceeded(): 'too-long' | 'idle' | null {
    const { transactionMsMax, transactionIdleMs } = this.#ports.limits
    const nowMs = performance.now()
    if (nowMs - this.#startMs > transactionMsMax) return 'too-long'
    return nowMs - this.#activeMs > transactionIdleMs && this.#ports.isLockAwaited() ? 'idle' : null
  }

  /** Runs statements of the transaction, which is not idle meanwhile. */
  run<Value>(statements: () => Value): Value {
    const startMs = performance.now()
    const value = statements()
    this.#activeMs = performance.now()
    this.#ports.noteStall(this.#activeMs - startMs)
    return value
  }
}
