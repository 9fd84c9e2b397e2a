import { Fifo } from '../../base/fifo.js'
import { sliceMs } from '../../base/timers.js'

/** The part of each turn of the event loop in which requests of clients are taken in.
 *
 *  Heartbeats share the loop with them. A node that took in whatever has arrived would be silent for seconds and lose its leadership,
 *  and the clients would take the same flood to its successor. */
export class TimeSlice {
  readonly #now: () => number
  readonly #waiting = new Fifo<() => void>()
  /** Null until somebody works in this turn. */
  #endMs: number | null = null

  constructor(now: () => number) {
    this.#now = now
  }

  /** The first call of a turn begins its slice. */
  isOver(): boolean {
    const nowMs = this.#now()
    if (this.#endMs !== null) return nowMs >= this.#endMs
    this.#endMs = nowMs + sliceMs
    setImmediate(this.#nextTurn)
    return false
  }

  /** Runs something in a later slice; first come, first served. */
  later(run: () => void): void {
    this.#waiting.push(run)
    this.isOver()
  }

  readonly #nextTurn = (): void => {
    this.#endMs = null
    for (let count = this.#waiting.length; count > 0 && !this.isOver(); count--) {
      this.#waiting.shift()?.()
    }
  }
}

/** Time slices for asynchronous code, whose work happens in promise callbacks. */
export class TurnQueue {
  readonly #slice = new TimeSlice(() => performance.now())
  readonly #waiting = new Fifo<() => void>()
  #isServing = false

  /** Resolves for one caller after the other; what each does until it next waits for I/O counts against the slice. */
  turn(): Promise<void> {
    return new Promise((resolve) => {
      this.#waiting.push(resolve)
      if (!this.#isServing) this.#serve()
    })
  }

  readonly #serve = (): void => {
    this.#isServing = this.#waiting.length > 0
    if (!this.#isServing) return
    if (this.#slice.isOver()) {
      this.#slice.later(this.#serve)
      return
    }
    this.#waiting.shift()?.()
    // A tick that is scheduled from a microtask runs once no microtask is left.
    queueMicrotask(() => process.nextTick(this.#serve))
  }
}
