import type { FetchAnswer, Listener } from './bridge.js'
import { causesOf, describeError, log } from './console.js'
import { isRequest, isTimer, Races } from './races.js'
import type { StartedCall } from './races.js'
import { Siblings } from './siblings.js'

/** A loop of zero-delay timers must not keep the answers out that it waits for. */
const deferredInRowMax = 100
/** What each branch may still do after its interrupted handler has thrown. */
const branchCallsMax = 4
const branchSleepMsMax = 60_000

/** The errors with which calls were answered. */
const callErrors = new WeakSet<object>()

interface OpenCall extends StartedCall {
  readonly listener: Listener
}

/** See `Progress`. */
interface News {
  readonly calls: object[]
  readonly aborted?: number[]
  readonly outraced?: number[]
  readonly siblings?: [number, number][]
}

/** What a turn waits for. */
export class OpenCalls {
  readonly races = new Races()
  readonly siblings = new Siblings(() => this.#count)
  readonly #open = new Map<number, OpenCall>()
  /** The calls that the host has not heard of yet. */
  readonly #fresh = new Map<number, StartedCall>()
  readonly #aborted: number[] = []
  readonly #deferred: (() => void)[] = []
  /** Calls are counted in each turn, so that a turn that runs again finds its answers. */
  #count = 0
  #deferredInRow = 0
  #firstIdAfterInterruption: number | undefined
  #countMax: number | undefined

  get isAwaited(): boolean {
    return [...this.#open.values()].some(({ listener }) => listener.isOptional?.() !== true)
  }

  /** Whether the host may still be working on a call. */
  get hasWork(): boolean {
    return this.#aborted.length > 0 || this.#open.size > 0
  }

  /** To be asked once the handler has thrown. An interrupted `Promise.all` rejects when its first branch has compensated, and the
   *  others must still finish. One that ignores the interruption must not run on, so they get only a few more calls. */
  isCompensating(): boolean {
    const [firstId, branches] = [this.#firstIdAfterInterruption, this.siblings.runningCount]
    if (firstId === undefined || branches === 0) return false
    this.#countMax ??= this.#count + branchCallsMax * branches
    if (this.#count > this.#countMax) {
      log(
        'warning: a branch was still making calls after its interrupted handler had thrown, and was stopped',
      )
      return false
    }
    for (const call of this.#open.values()) {
      // An older call is about to get the interruption.
      const isBrief = isRequest(call) || (call.ms ?? Infinity) <= branchSleepMsMax
      if (call.id < firstId ? !isTimer(call) : isBrief) return true
    }
    return false
  }

  /** @returns a function that cancels the call. */
  start(request: object, listener: Listener): () => void {
    const id = this.#count++
    const { op, isAwaited, ms } = request as Required<StartedCall>
    this.#open.set(id, { id, op, isAwaited, ms, listener })
    this.#fresh.set(id, { id, ...request })
    return () => {
      if (this.#open.delete(id) && !this.#fresh.delete(id)) this.#aborted.push(id)
    }
  }

  answer(id: number, text: string): void {
    const listener = this.#open.get(id)?.listener
    if (listener === undefined) return
    this.#open.delete(id)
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
    if (name === 'CancelledError' || name === 'LimitError')
      this.#firstIdAfterInterruption ??= this.#count
    const failure = new Error(error)
    if (name !== undefined) failure.name = name
    callErrors.add(failure)
    listener.reject(failure)
  }

  feed(id: number, part: string): void {
    this.#deferredInRow = 0
    this.#open.get(id)?.listener.onPart?.(JSON.parse(part) as FetchAnswer)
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
  takeNews({ hasEnded }: { readonly hasEnded: boolean }): News {
    const calls = [...this.#fresh.values()]
    this.#fresh.clear()
    this.#deferredInRow = 0
    const aborted = this.#aborted.splice(0)
    const outraced = this.races.update(calls, (id) => this.#open.has(id))
    this.siblings.update(calls, this.#open.values())
    const siblings = this.siblings.leftBehind((id) => hasEnded || this.#hasRequestFrom(id))
    return {
      calls,
      ...(aborted.length > 0 && { aborted }),
      ...(outraced.length > 0 && { outraced }),
      ...(siblings.length > 0 && { siblings }),
    }
  }

  /** A question does not count, because it may wait for days. */
  #hasRequestFrom(firstId: number): boolean {
    for (let id = this.#count - 1; id >= firstId; id -= 1)
      if (this.#open.get(id)?.op === 'fetch') return true
    return false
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
