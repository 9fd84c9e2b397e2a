import type { FetchAnswer, Listener } from './bridge.js'
import { causesOf, describeError, log } from './console.js'
import { Races } from './races.js'
import type { StartedCall } from './races.js'

/** A loop of zero-delay timers must not keep the answers out that it waits for. */
const deferredInRowMax = 100

/** The errors with which calls were answered. */
const callErrors = new WeakSet<object>()

/** What a turn waits for. */
export class OpenCalls {
  readonly races = new Races()
  readonly #listeners = new Map<number, Listener>()
  /** The calls that the host has not heard of yet. */
  readonly #fresh = new Map<number, StartedCall>()
  readonly #aborted: number[] = []
  readonly #deferred: (() => void)[] = []
  /** Calls are counted in each turn, so that a turn that runs again finds its answers. */
  #count = 0
  #deferredInRow = 0

  get isAwaited(): boolean {
    return [...this.#listeners.values()].some(({ isOptional }) => isOptional?.() !== true)
  }

  /** @returns a function that cancels the call. */
  start(request: object, listener: Listener): () => void {
    const id = this.#count++
    this.#listeners.set(id, listener)
    this.#fresh.set(id, { id, ...request })
    return () => {
      if (this.#listeners.delete(id) && !this.#fresh.delete(id)) this.#aborted.push(id)
    }
  }

  answer(id: number, text: string): void {
    const listener = this.#listeners.get(id)
    if (listener === undefined) return
    this.#listeners.delete(id)
    this.races.answered(id)
    const { value, error, name } = JSON.parse(text) as {
      value?: unknown
      error?: string
      name?: string
    }
    if (error === undefined) {
      listener.resolve(value)
      return
    }
    const failure = new Error(error)
    if (name !== undefined) failure.name = name
    callErrors.add(failure)
    listener.reject(failure)
  }

  feed(id: number, part: string): void {
    this.#deferredInRow = 0
    this.#listeners.get(id)?.onPart?.(JSON.parse(part) as FetchAnswer)
  }

  defer(task: () => void): boolean {
    if (this.#deferredInRow >= deferredInRowMax) return false
    this.#deferredInRow += 1
    this.#deferred.push(task)
    return true
  }

  /** @returns whether there was a task. */
  runDeferred(): boolean {
    const task = this.#deferred.shift()
    task?.()
    return task !== undefined
  }

  /** What was started and cancelled since the host last heard. */
  takeNews(): { calls: object[]; aborted?: number[]; outraced?: number[] } {
    const calls = [...this.#fresh.values()]
    this.#fresh.clear()
    this.#deferredInRow = 0
    const aborted = this.#aborted.splice(0)
    const outraced = this.races.update(calls, (id) => this.#listeners.has(id))
    return {
      calls,
      ...(aborted.length > 0 && { aborted }),
      ...(outraced.length > 0 && { outraced }),
    }
  }
}

/** Rejected promises that have no handler yet, with their reasons. */
export const rejections = new Map<unknown, unknown>()

/** Logs the unhandled rejections. @returns those that stem from a failed call. */
export function reportRejections(): unknown[] {
  const reasons = [...rejections.values()]
  rejections.clear()
  for (const reason of reasons)
    log(`Unhandled promise rejection: ${describeError(reason)}`.trimEnd())
  return reasons.filter((reason) => causesOf(reason).some((each) => callErrors.has(each as object)))
}
