import type { SimulatedProcess } from './process.js'

export type TimerSource = string | ((...given: never[]) => void)

/** A callback that waits for its time. */
export interface ScheduledEvent {
  atMs: number
  order: number
  readonly process: SimulatedProcess
  /** Whether it runs although its process has ended. */
  isCleanup: boolean
  /** Null once it is cancelled. */
  run: (() => void) | null
  /** Of a timer that keeps its process alive: its callback, or a description. */
  keepsAlive: TimerSource | null
}

const realSetImmediate = setImmediate
/** Node.js empties the microtask and tick queues between two immediates, also within one turn of its event loop. */
const eventsPerTurn = 256

/** The event queue and the clock of a world.
 *
 *  Each event runs alone, followed by every promise callback that it causes. Processes affect each other only through events,
 *  so `current` names the process of whatever code is running, without the cost of AsyncLocalStorage. */
export class Scheduler {
  nowMs = 0
  current: SimulatedProcess
  readonly #heap: ScheduledEvent[] = []
  #order = 0
  #isStopped = false

  constructor(first: SimulatedProcess) {
    this.current = first
  }

  after(delayMs: number, process: SimulatedProcess, run: () => void): ScheduledEvent {
    const atMs = this.nowMs + delayMs
    return this.#insert({ atMs, order: 0, process, isCleanup: false, run, keepsAlive: null })
  }

  /** Puts back an event that is due. It runs after those that already wait for that time. */
  postpone(event: ScheduledEvent, atMs: number): void {
    event.atMs = atMs
    this.#insert(event)
  }

  #insert(event: ScheduledEvent): ScheduledEvent {
    event.order = this.#order++
    let position = this.#heap.length
    for (; position > 0; position = (position - 1) >> 1) {
      const parent = this.#heap[(position - 1) >> 1]!
      if (!isEarlier(event, parent)) break
      this.#heap[position] = parent
    }
    this.#heap[position] = event
    return event
  }

  /** A timer that would keep a real process from exiting. */
  liveTimerOf(process: SimulatedProcess): ScheduledEvent | undefined {
    return this.#heap.find(
      (event) => event.process === process && event.run !== null && event.keepsAlive !== null,
    )
  }

  pendingCountOf(process: SimulatedProcess): number {
    return this.#heap.filter((event) => event.process === process && event.run !== null).length
  }

  /** Runs events until `stop`. @param onIdle is called when none is left. */
  start(onIdle: () => void): void {
    const step = (): void => {
      if (!this.#isStopped && !this.#runNext()) onIdle()
    }
    const turn = (): void => {
      if (this.#isStopped) return
      for (let count = 0; count < eventsPerTurn; count++) realSetImmediate(step)
      realSetImmediate(turn)
    }
    turn()
  }

  stop(): void {
    this.#isStopped = true
  }

  #runNext(): boolean {
    for (let event = this.#take(); event !== undefined; event = this.#take()) {
      const { run, process, atMs } = event
      if (run === null) continue
      this.nowMs = atMs
      if (!event.isCleanup && !process.admits(event)) continue
      this.current = process
      try {
        run()
      } catch (error) {
        process.fail(error)
      }
      return true
    }
    return false
  }

  #take(): ScheduledEvent | undefined {
    const heap = this.#heap
    const [first] = heap
    const last = heap.pop()
    if (last === undefined || heap.length === 0) return first
    let position = 0
    for (let child = 1; child < heap.length; child = 2 * position + 1) {
      if (child + 1 < heap.length && isEarlier(heap[child + 1]!, heap[child]!)) child += 1
      if (!isEarlier(heap[child]!, last)) break
      heap[position] = heap[child]!
      position = child
    }
    heap[position] = last
    return first
  }
}

const isEarlier = (a: ScheduledEvent, b: ScheduledEvent): boolean =>
  a.atMs < b.atMs || (a.atMs === b.atMs && a.order < b.order)
