/** Runs the background work of a node, and remembers what keeps failing. */
import { setMaxListeners } from 'node:events'

import { backoffMs } from '../../base/backoff.js'
import { ClustorError, messageOf } from '../../base/errors.js'
import type { FailingTaskFacts } from '../../telemetry/facts.js'

interface Failure {
  readonly sinceMs: number
  readonly count: number
  readonly error: string
  readonly retryAtMs: number
}

const backoffMsMax = 10_000
/** A task is reported once it has failed this often in a row, and for this long. */
const reported = { count: 3, afterMs: 10_000 }

export class TaskGroup {
  readonly #ending = new AbortController()
  readonly #timers: NodeJS.Timeout[] = []
  readonly #failures = new Map<string, Failure>()

  constructor() {
    // Each call to a peer listens to it.
    setMaxListeners(0, this.signal)
  }

  /** Aborted when the node closes or halts. */
  get signal(): AbortSignal {
    return this.#ending.signal
  }

  /** Repeats work until the group closes. Runs never overlap, and the pause doubles after each failure.
   *  @param name completes "the node cannot …". */
  every(name: string, intervalMs: number, work: () => unknown): void {
    if (this.signal.aborted) return
    let isRunning = false
    const run = (): void => {
      if (isRunning || performance.now() < (this.#failures.get(name)?.retryAtMs ?? 0)) return
      isRunning = true
      new Promise((resolve) => resolve(work()))
        .finally(() => (isRunning = false))
        .then(
          () => this.#failures.delete(name),
          (error: unknown) => this.#noteFailure(name, intervalMs, error),
        )
    }
    this.#timers.push(setInterval(run, intervalMs).unref())
  }

  failing(): FailingTaskFacts[] {
    const sinceMs = performance.now() - reported.afterMs
    return [...this.#failures]
      .filter(([, failure]) => failure.count >= reported.count && failure.sinceMs <= sinceMs)
      .map(([task, { count, error }]) => ({ task, count, error }))
  }

  close(): void {
    this.#ending.abort()
    for (const timer of this.#timers) clearInterval(timer)
    this.#failures.clear()
  }

  #noteFailure(name: string, intervalMs: number, error: unknown): void {
    // A missing leader or peer has a reason of its own, and the task should resume as soon as it is back.
    if (this.signal.aborted || (error instanceof ClustorError && error.retryable)) {
      this.#failures.delete(name)
      return
    }
    const nowMs = performance.now()
    const { sinceMs = nowMs, count = 0 } = this.#failures.get(name) ?? {}
    // The timer itself waits for one interval of the delay.
    const delays = { msMin: intervalMs, msMax: intervalMs + backoffMsMax }
    const retryAtMs = nowMs + (backoffMs(delays, count) - intervalMs)
    this.#failures.set(name, { sinceMs, count: count + 1, error: messageOf(error), retryAtMs })
  }
}
