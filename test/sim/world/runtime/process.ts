import type { Machine } from './machine.js'
import type { ScheduledEvent } from './scheduler.js'

/** How a process ended. */
export type Exit =
  | { readonly kind: 'exited'; readonly code: number }
  | { readonly kind: 'killed' | 'power-failure' }
  | { readonly kind: 'crashed'; readonly error: unknown }

/** What a process holds. */
export interface Resources {
  /** Including those that do not keep it alive, and other events that it waits for. */
  readonly timerCount: number
  /** For each descriptor: the path of its file, or the other end of its connection. */
  readonly descriptors: readonly string[]
}

/** Long enough for one immediate, and too short for a system call or a packet. */
const pollMs = 0.015

/** A program on a machine. All processes share one JavaScript heap: an ended one gets no more events, and its calls fail. */
export class SimulatedProcess {
  readonly machine: Machine
  /** The origin of its `performance.now()`. */
  readonly startedMs: number
  /** Null while it runs. */
  exit: Exit | null = null
  readonly #descriptors = new Set<{ readonly target: string }>()
  readonly #cleanups = new Set<() => void>()
  /** The events that became due during a pause; null unless it is paused. */
  #deferred: ScheduledEvent[] | null = null
  /** When its busy event loop last polled, or polls next. */
  #turnAtMs = 0

  constructor(machine: Machine, startedMs: number) {
    this.machine = machine
    this.startedMs = startedMs
    machine.processes.add(this)
  }

  get isAlive(): boolean {
    return this.exit === null
  }

  get resources(): Resources {
    const descriptors = Array.from(this.#descriptors, ({ target }) => target)
    return { timerCount: this.machine.world.scheduler.pendingCountOf(this), descriptors }
  }

  get descriptorCount(): number {
    return this.#descriptors.size
  }

  get canOpenFile(): boolean {
    return this.machine.hasDescriptors && this.#descriptors.size < this.machine.descriptorsMax
  }

  /** Takes a descriptor for each of these files or connections. @returns what closes them. */
  hold(...targets: readonly string[]): () => void {
    const descriptors = targets.map((target) => ({ target }))
    for (const each of descriptors) this.#descriptors.add(each)
    return () => {
      for (const each of descriptors) this.#descriptors.delete(each)
    }
  }

  /** Whether an event that is due may run now. */
  admits(event: ScheduledEvent): boolean {
    this.#deferred?.push(event)
    return this.isAlive && this.#deferred === null && !this.#waitsForTurn(event)
  }

  /** A busy event loop runs what is due, and is then blocked by the application until its next turn. */
  #waitsForTurn(event: ScheduledEvent): boolean {
    const { turnMs, world } = this.machine
    const { scheduler } = world
    if (turnMs === 0) return false
    if (scheduler.nowMs > this.#turnAtMs + pollMs)
      this.#turnAtMs = scheduler.nowMs + world.between(0.8 * turnMs, turnMs)
    if (scheduler.nowMs >= this.#turnAtMs) return false
    scheduler.postpone(event, this.#turnAtMs)
    return true
  }

  /** SIGSTOP. */
  pause(): void {
    if (this.isAlive) this.#deferred ??= []
  }

  /** Keeps the event loop busy. The code that follows sees the later time, and so do the events that it schedules. */
  block(durationMs: number): void {
    const { scheduler, main } = this.machine.world
    this.pause()
    // The next event sets the clock back to its own time.
    scheduler.nowMs += durationMs
    scheduler.after(0, main, () => this.resume())
  }

  /** SIGCONT. */
  resume(): void {
    const deferred = this.#deferred ?? []
    this.#deferred = null
    // A timer can still be cancelled by an event that runs before it.
    for (const event of deferred) this.machine.world.scheduler.after(0, this, () => event.run?.())
  }

  /** Ends the process at once, also in the middle of one of its own system calls. */
  end(exit: Exit): void {
    if (!this.isAlive) return
    this.exit = exit
    this.#deferred = null
    this.machine.processes.delete(this)
    // Promise callbacks that the cleanups trigger belong to the ended process, and so have no effect.
    const event = this.machine.world.scheduler.after(0, this, () => {
      for (const cleanup of this.#cleanups) cleanup()
      this.#cleanups.clear()
    })
    event.isCleanup = true
  }

  /** Runs a function in this process, and gives its result to the current one. @returns null if this process ends first. */
  call<Result>(run: () => Promise<Result>): Promise<Result | null> {
    const { scheduler, current: caller } = this.machine.world
    if (!this.isAlive) return Promise.resolve(null)
    return new Promise((resolve) => {
      const answer = (result: Promise<Result> | null): void => {
        forgetExit()
        scheduler.after(0, caller, () => resolve(result))
      }
      const forgetExit = this.onExit(() => answer(null))
      scheduler.after(0, this, () => {
        const result = run()
        const onSettled = (): void => answer(this.isAlive ? result : null)
        result.then(onSettled, onSettled)
      })
    })
  }

  /** An uncaught exception or an unhandled rejection. */
  fail(error: unknown): void {
    this.end({ kind: 'crashed', error })
  }

  /** Registers what the operating system does when the process ends. @returns a function that cancels it. */
  onExit(cleanup: () => void): () => void {
    this.#cleanups.add(cleanup)
    return () => this.#cleanups.delete(cleanup)
  }
}
