import type { TickDriver } from '../ticks.js'

/** The longest wait. */
const lingerMs = 3
/** A proposal that comes later than this after a commit does not wait. */
const returnMsMax = 10
/** The share of the expected proposals that ends the wait. */
const expectedShare = 0.9
/** What remains of an earlier peak after a commit. Callers whose answers are on their way are not seen at every commit. */
const expectedDecay = 0.98
/** With fewer proposals under way, none waits. */
const expectedCountMin = 8
/** Lingering stops when the confidence is zero. */
const confidenceMax = 8
const confidenceChanges = { closedLoop: 1, openLoop: -2, waitedInVain: -4 }
const trialConfidence = 4
/** Between two trials; it doubles with each that fails. */
const pauseMsMin = 100
const pauseMsMax = 6_400

/** A batch that started when nothing else was under way. */
interface Probe {
  readonly startedMs: number
  /** Proposals per millisecond since the batch before it. */
  readonly rate: number
}

/** Makes a batch wait for the callers that the last one has answered.
 *
 *  A batch costs the replicas as much processor time as hundreds of entries. Callers that each wait for their answer (a closed loop)
 *  propose again within a moment, so one batch can take nearly all of them. Where proposals arrive regardless of answers (an open
 *  loop), waiting only adds latency. The two differ in what arrives while a batch is under way: almost nothing, or as much as ever.
 *  So lingering is tried from time to time, and kept up while little arrives meanwhile and the waits gain proposals. */
export class BatchLinger {
  readonly #ticks: Pick<TickDriver, 'nowMs' | 'after'>
  readonly #wake: () => void
  #confidence = 0
  #pauseMs = pauseMsMin
  #trialMs = 0
  /** The most proposals that were waiting or under way at a recent commit. */
  #expectedCount = 0
  #startedMs = 0
  #probe: Probe | null = null
  #committedMs = -Infinity
  #waitEndMs = 0
  /** How many proposals there were when they began to wait for nothing but this; 0 if they have not. */
  #heldCount = 0
  #cancelWait: (() => void) | undefined

  /** @param wake is called when a wait has run out. */
  constructor(ticks: Pick<TickDriver, 'nowMs' | 'after'>, wake: () => void) {
    this.#ticks = ticks
    this.#wake = wake
  }

  /** Whether the proposals that wait should wait for more. A commit or `wake` follows. */
  holds(waitingCount: number, uncommittedCount: number): boolean {
    if (this.#confidence === 0 || waitingCount >= expectedShare * this.#expectedCount) return false
    if (uncommittedCount > 0) return true
    const nowMs = this.#ticks.nowMs()
    if (this.#heldCount === 0) {
      if (nowMs - this.#committedMs > returnMsMax) return false
      this.#heldCount = waitingCount
      this.#waitEndMs = nowMs + lingerMs
    }
    // By the clock, so that the next tick ends the wait if a test has replaced the timers.
    const leftMs = this.#waitEndMs - nowMs
    if (leftMs <= 0) return false
    this.#cancelWait ??= this.#ticks.after?.(leftMs, this.#runOut)
    return true
  }

  /** A batch has started. @param isAlone no other is uncommitted. */
  started(count: number, isAlone: boolean, nowMs: number): void {
    if (count <= this.#heldCount) {
      this.#rate('waitedInVain', nowMs)
      this.#expectedCount = 0
    } else if (isAlone && this.#confidence > 0) {
      this.#probe = { startedMs: nowMs, rate: count / (nowMs - this.#startedMs) }
    }
    this.#startedMs = nowMs
    this.#endWait()
  }

  /** The oldest batch is committed.
   *  @param laterCount proposals that came after it, waiting or uncommitted. @param isNear whether commits are quick. */
  committed(count: number, laterCount: number, isNear: boolean, nowMs: number): void {
    const probe = this.#probe
    this.#probe = null
    this.#expectedCount = Math.max(count + laterCount, expectedDecay * this.#expectedCount)
    this.#endWait()
    if (!isNear || this.#expectedCount < expectedCountMin || this.#ticks.after === undefined) {
      this.#confidence = 0
      return
    }
    this.#committedMs = nowMs
    if (probe !== null) {
      const isQuiet = laterCount <= (probe.rate * (nowMs - probe.startedMs)) / 2
      this.#rate(isQuiet ? 'closedLoop' : 'openLoop', nowMs)
    } else if (this.#confidence === 0 && nowMs >= this.#trialMs) {
      this.#confidence = trialConfidence
    }
  }

  /** Leadership ended. */
  reset(): void {
    this.#confidence = 0
    this.#probe = null
    this.#endWait()
  }

  #rate(batch: keyof typeof confidenceChanges, nowMs: number): void {
    const confidence = this.#confidence + confidenceChanges[batch]
    this.#confidence = Math.max(0, Math.min(confidenceMax, confidence))
    if (this.#confidence === confidenceMax) this.#pauseMs = pauseMsMin
    if (this.#confidence > 0) return
    this.#trialMs = nowMs + this.#pauseMs
    this.#pauseMs = Math.min(pauseMsMax, 2 * this.#pauseMs)
  }

  readonly #runOut = (): void => {
    this.#waitEndMs = 0
    this.#wake()
  }

  #endWait(): void {
    this.#cancelWait?.()
    this.#cancelWait = undefined
    this.#waitEndMs = this.#heldCount = 0
  }
}
