/** The batching of a leader in simulated time. Each batch takes its turn at one disk, and then crosses the network. */
import { BatchLinger } from '../../src/replica/proposals/batch-linger.js'
import { BatchWindow } from '../../src/replica/proposals/batch-window.js'

export interface Scene {
  readonly diskMs: number
  readonly networkMs: number
  /** Callers that wait for each answer, and propose again after a random pause of `pauseMs` on average. */
  readonly callers?: number
  readonly pauseMs?: number
  /** Proposals that arrive at random times, whatever is answered. */
  readonly perSecond?: number
  readonly seconds: number
}

export interface Figures {
  readonly perSecond: number
  readonly p50Ms: number
  readonly p99Ms: number
  readonly meanCount: number
}

interface Proposal {
  readonly arrivedMs: number
  readonly returns: boolean
}

interface Event {
  readonly atMs: number
  readonly run: () => void
}

/** An answer and the next proposal take this long between the leader and a caller. */
const returnMs = 0.1

export class SimulatedLeader {
  readonly #scene: Scene
  readonly #random: () => number
  readonly #window = new BatchWindow({ batchesMax: 256, bytesMax: Infinity })
  readonly #linger: BatchLinger
  readonly #latenciesMs: number[] = []
  /** The next one is last. */
  #events: Event[] = []
  #waiting: Proposal[] = []
  #uncommittedCount = 0
  #batchCount = 0
  #diskFreeMs = 0
  #nowMs = 0

  /** @param random gives numbers from 0 to below 1. */
  constructor(scene: Scene, random: () => number, { lingers }: { readonly lingers: boolean }) {
    this.#scene = scene
    this.#random = random
    // Node.js counts timers in whole milliseconds.
    const after = (delayMs: number, run: () => void) => this.#after(Math.ceil(delayMs), run)
    const ticks = { nowMs: () => this.#nowMs, ...(lingers && { after }) }
    this.#linger = new BatchLinger(ticks, () => undefined)
  }

  run(): Figures {
    const { callers = 0, perSecond = 0, seconds } = this.#scene
    for (let caller = 0; caller < callers; caller++) this.#comeBack()
    if (perSecond > 0) this.#arriveAtRandom(1_000 / perSecond)
    while (this.#nowMs < 1_000 * seconds) {
      const { atMs, run } = this.#events.pop()!
      this.#nowMs = atMs
      run()
      this.#propose()
    }
    const sorted = Float64Array.from(this.#latenciesMs).sort()
    return {
      perSecond: sorted.length / seconds,
      p50Ms: sorted[Math.floor(0.5 * sorted.length)]!,
      p99Ms: sorted[Math.floor(0.99 * sorted.length)]!,
      meanCount: sorted.length / this.#batchCount,
    }
  }

  #propose(): void {
    const batch = this.#waiting
    const counts = [batch.length, this.#uncommittedCount] as const
    if (batch.length === 0 || this.#window.isFull) return
    if (this.#window.prefersLarger(...counts) || this.#linger.holds(...counts)) return
    this.#waiting = []
    this.#linger.started(batch.length, this.#uncommittedCount === 0, this.#nowMs)
    this.#window.started(this.#nowMs, 0)
    this.#uncommittedCount += batch.length
    this.#batchCount += 1
    const diskMs = this.#scene.diskMs * (0.7 + 0.6 * this.#random())
    this.#diskFreeMs = Math.max(this.#diskFreeMs, this.#nowMs) + diskMs
    this.#after(this.#diskFreeMs + this.#scene.networkMs - this.#nowMs, () => this.#commit(batch))
  }

  #commit(batch: readonly Proposal[]): void {
    this.#uncommittedCount -= batch.length
    this.#window.committed(this.#nowMs)
    const laterCount = this.#uncommittedCount + this.#waiting.length
    const isNear = this.#window.isNear || this.#scene.networkMs <= this.#scene.diskMs
    this.#linger.committed(batch.length, laterCount, isNear, this.#nowMs)
    for (const { arrivedMs, returns } of batch) {
      this.#latenciesMs.push(this.#nowMs - arrivedMs)
      if (returns) this.#comeBack()
    }
  }

  #comeBack(): void {
    this.#after(returnMs + this.#exponential(this.#scene.pauseMs ?? 0), () => {
      this.#waiting.push({ arrivedMs: this.#nowMs, returns: true })
    })
  }

  #arriveAtRandom(meanMs: number): void {
    this.#after(this.#exponential(meanMs), () => {
      this.#waiting.push({ arrivedMs: this.#nowMs, returns: false })
      this.#arriveAtRandom(meanMs)
    })
  }

  #exponential(mean: number): number {
    return -Math.log(1 - this.#random()) * mean
  }

  #after(delayMs: number, run: () => void): () => void {
    const event = { atMs: this.#nowMs + delayMs, run }
    this.#events.splice(this.#events.findLastIndex(({ atMs }) => atMs > event.atMs) + 1, 0, event)
    return () => (this.#events = this.#events.filter((each) => each !== event))
  }
}
