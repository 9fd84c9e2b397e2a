import { setMaxListeners } from 'node:events'
import { setTimeout } from 'node:timers/promises'
import { isRetryable, messageOf } from './errors.js'

/** Asks until something holds. @returns false when the time is over first. */
export async function until(
  holds: () => boolean | Promise<boolean>,
  timeoutMs: number,
  pauseMs = 50,
): Promise<boolean> {
  const endMs = performance.now() + timeoutMs
  while (!(await holds())) {
    if (performance.now() >= endMs) return false
    await setTimeout(pauseMs)
  }
  return true
}

/** Work that a node repeats until it closes. Each task has a loop of its own, so a slow one delays no other. */
export class Background {
  readonly #stop = new AbortController()
  readonly #loops: Promise<void>[] = []
  readonly #onProblem: (kind: string, message: string) => void

  /** @param onProblem hears a failure once, however long it lasts, and none that passes by itself, such as a change of leader. */
  constructor(onProblem: (kind: string, message: string) => void) {
    this.#onProblem = onProblem
    // Every loop and every request of theirs listens.
    setMaxListeners(0, this.signal)
  }

  get signal(): AbortSignal {
    return this.#stop.signal
  }

  repeat(kind: string, pauseMs: number, task: () => Promise<unknown>): void {
    this.#loops.push(this.#loop(kind, pauseMs, task))
  }

  /** Resolves when no task runs any more. */
  async close(): Promise<void> {
    this.#stop.abort()
    await Promise.all(this.#loops)
  }

  async #loop(kind: string, pauseMs: number, task: () => Promise<unknown>): Promise<void> {
    const { signal } = this
    let told: string | null = null
    while (!signal.aborted) {
      const problem = await task().then(
        () => null,
        (error: unknown) => (isRetryable(error) || signal.aborted ? null : messageOf(error)),
      )
      if (problem !== null && problem !== told) this.#onProblem(kind, problem)
      told = problem
      await setTimeout(pauseMs, undefined, { signal }).catch(() => undefined)
    }
  }
}
