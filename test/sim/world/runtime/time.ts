/** Timers and clocks in virtual time. */
import perfHooks from 'node:perf_hooks'
import timersPromises from 'node:timers/promises'

import { replace } from './replace.js'
import type { ScheduledEvent, TimerSource } from './scheduler.js'
import { currentWorld } from './world.js'
import type { World } from './world.js'

type Callback = (...given: unknown[]) => void

/** One turn of the event loop. It is not zero, so that a loop of immediates lets time pass. */
const turnMs = 0.01
const timerMsMax = 2 ** 31 - 1

export function installTime(): void {
  replace(
    globalThis,
    'setTimeout',
    (world, run: Callback, ms?: number, ...rest: unknown[]) =>
      new Timer(world, delayOf(ms), () => run(...rest), run),
  )
  replace(globalThis, 'setInterval', (world, run: Callback, ms?: number, ...rest: unknown[]) => {
    const repeat = (): void => {
      timer.refresh()
      run(...rest)
    }
    const timer = new Timer(world, delayOf(ms), repeat, run)
    return timer
  })
  replace(
    globalThis,
    'setImmediate',
    (world, run: Callback, ...rest: unknown[]) => new Timer(world, turnMs, () => run(...rest), run),
  )
  for (const name of ['clearTimeout', 'clearInterval', 'clearImmediate'] as const) {
    const clear = globalThis[name] as (timer: unknown) => void
    Reflect.set(globalThis, name, (timer: unknown) => {
      if (timer instanceof Timer) timer.close()
      else clear(timer)
    })
  }
  replace(timersPromises, 'setTimeout', sleep)
  replace(
    timersPromises,
    'setImmediate',
    (_, value: unknown) => new Promise((resolve) => setImmediate(resolve, value)),
  )
  replace(AbortSignal, 'timeout', (_, ms: number) => {
    const controller = new AbortController()
    setTimeout(() => controller.abort(new DOMException('timed out', 'TimeoutError')), ms).unref()
    return controller.signal
  })
  installClocks()
}

function installClocks(): void {
  const uptimeMs = ({ scheduler, current }: World): number => scheduler.nowMs - current.startedMs
  replace(performance, 'now', uptimeMs)
  replace(process, 'uptime', (world) => uptimeMs(world) / 1_000)
  replace(process.hrtime, 'bigint', ({ scheduler }) => BigInt(Math.round(scheduler.nowMs * 1e6)))
  replace(Date, 'now', (world) => world.wallClockMs)
  globalThis.Date = Date.prototype.constructor = new Proxy(Date, {
    construct: (RealDate, given: unknown[], target) =>
      Reflect.construct(
        RealDate,
        given.length > 0 || currentWorld() === null ? given : [Date.now()],
        target,
      ) as object,
  })
  // This would sample the real event loop.
  const ignore = (): void => undefined
  const histogram = { count: 0, enable: ignore, disable: ignore, reset: ignore }
  replace(perfHooks, 'monitorEventLoopDelay', () => histogram)
}

/** What `setTimeout` returns. */
class Timer {
  readonly #schedule: () => ScheduledEvent
  readonly #source: TimerSource
  #event: ScheduledEvent

  /** @param source identifies the timer in a report. */
  constructor(
    { scheduler, current }: World,
    delayMs: number,
    run: () => void,
    source: TimerSource,
  ) {
    this.#schedule = () => scheduler.after(delayMs, current, run)
    this.#source = source
    this.#event = this.#schedule()
    this.ref()
  }

  refresh(): this {
    const { keepsAlive } = this.#event
    this.close()
    this.#event = this.#schedule()
    this.#event.keepsAlive = keepsAlive
    return this
  }

  close(): void {
    this.#event.run = null
  }

  ref(): this {
    this.#event.keepsAlive = this.#source
    return this
  }

  unref(): this {
    this.#event.keepsAlive = null
    return this
  }
}

const delayOf = (ms = 0): number => (ms >= 1 && ms <= timerMsMax ? ms : 1)

function sleep(
  world: World,
  ms?: number,
  value?: unknown,
  { signal, ref = true }: { signal?: AbortSignal; ref?: boolean } = {},
): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const wake = (): void => {
      signal?.removeEventListener('abort', abort)
      resolve(value)
    }
    const timer = new Timer(world, delayOf(ms), wake, `a pause of ${ms} ms`)
    if (!ref) timer.unref()
    const abort = (): void => {
      timer.close()
      const error = new Error('The operation was aborted', { cause: signal?.reason })
      reject(Object.assign(error, { name: 'AbortError', code: 'ABORT_ERR' }))
    }
    if (signal?.aborted === true) abort()
    else signal?.addEventListener('abort', abort, { once: true })
  })
}
