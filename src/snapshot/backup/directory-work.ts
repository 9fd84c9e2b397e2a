/** Runs the work on one backup directory, a few pieces at a time. A file call cannot be aborted, so work that hangs is abandoned. */
import { fileCallsUntil } from './file-calls.js'
import type { CallFiles } from './file-calls.js'

/** @param abandoned is aborted when nobody waits any more. The work may then only clean up after itself. */
type Work<Value> = (call: CallFiles, abandoned: AbortSignal) => Promise<Value>

interface Job {
  readonly signal: AbortSignal | undefined
  readonly abandoned: AbortController
  readonly run: () => Promise<void>
  readonly reject: (reason: unknown) => void
  /** Null while it is queued. */
  startedMs: number | null
}

/** A directory that hangs holds this many threads. */
const runningMax = 8
/** Aborted work is awaited until it has run this long, so that a healthy directory keeps no half-written file. */
const patienceMs = 500
/** One signal may serve thousands of calls, which is too many listeners. */
const pollMs = 50

export class DirectoryWork {
  /** Those that have a caller, in the order of their calls. */
  readonly #awaited = new Set<Job>()
  readonly #queued = new Set<Job>()
  #runningCount = 0
  #poll: NodeJS.Timeout | null = null

  /** @throws the reason of the signal; what the work throws. */
  run<Value>(work: Work<Value>, signal: AbortSignal | undefined): Promise<Value> {
    return new Promise((resolve, reject) => {
      const abandoned = new AbortController()
      const attempt = async (): Promise<Value> => {
        signal?.throwIfAborted()
        return work(fileCallsUntil(abandoned.signal), abandoned.signal)
      }
      const run = (): Promise<void> => attempt().then(resolve, reject)
      const job: Job = { signal, abandoned, run, reject, startedMs: null }
      this.#awaited.add(job)
      this.#queued.add(job)
      this.#poll ??= setInterval(() => this.#abandonAborted(), pollMs)
      this.#startQueued()
    })
  }

  #startQueued(): void {
    for (const job of this.#queued) {
      if (this.#runningCount === runningMax) return
      this.#queued.delete(job)
      this.#runningCount += 1
      job.startedMs = performance.now()
      const end = (): void => {
        this.#runningCount -= 1
        this.#forget(job)
        this.#startQueued()
      }
      job.run().then(end, end)
    }
  }

  #abandonAborted(): void {
    for (const job of this.#awaited) {
      const { signal, startedMs } = job
      const isYoung = startedMs !== null && performance.now() - startedMs < patienceMs
      if (signal?.aborted !== true || isYoung) continue
      this.#forget(job)
      job.abandoned.abort(signal.reason)
      job.reject(signal.reason)
    }
  }

  #forget(job: Job): void {
    this.#queued.delete(job)
    this.#awaited.delete(job)
    if (this.#awaited.size > 0 || this.#poll === null) return
    clearInterval(this.#poll)
    this.#poll = null
  }
}
