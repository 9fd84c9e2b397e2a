import { Backoff } from '../../base/backoff.js'
import type { TickDriver } from '../ticks.js'

/** The longest wait. */
const lingerMs = 3
/** A proposal that comes later than this after a commit does not wait. */
const returnMsMax = 10
/** The share of the expected proposals that ends the wait. */
const expectedShare = 0.9
/** What remains of an earlier peak after a commit. Callers whose answers are on their way are not seen at every commit. */
const expectedDecay = 0.98
/** Two callers, of which one is not seen at every commit. */
const expectedCountMin = 1.5
/** The wait for a batch of two may last this share of a commit. The limit grows with the square root of the batch's size. */
const commitShareMax = 0.5
/** Lingering stops when the confidence is zero. */
const confidenceMax = 8
const confidenceChanges = { closedLoop: 1, openLoop: -2, waitedTooLong: -2, waitedInVain: -4 }
const trialConfidence = 4
/** Between two trials; it doubles with each that fails. */
const trialPauses = { msMin: 100, msMax: 6_400 }

/** A batch that started when nothing else was under way. */
interface Probe {
  readonly startedMs: number
  /** Proposals per millisecond since the batch before it. */
  readonly rate: number
  /** Whether what arrives meanwhile counts for or against lingering. */
  readonly isRated: boolean
}

/** Makes a batch wait for the callers that the last one has answered.
 *
 *  A batch costs the replicas as much processor time as hundreds of entries. Callers that each wait for their answer (a closed loop)
 *  propose again within a moment, so one batch can take nearly all of them. Where proposals arrive regardless of answers (an open
 *  loop), waiting only adds latency. The two differ in what arrives while a batch is under way: almost nothing, or as much as ever.
 *  So lingering is tried from time to time, and kept up while little arrives meanwhile and the waits gain enough proposals for their
 *  length. Callers that do other work between two proposals come back too late for that. */
export class BatchLinger {
  readonly #ticks: Pick<TickDriver, 'nowMs' | 'after'>
  readonly #wake: () => void
  #confidence = 0
  readonly #trialBackoff = new Backoff(trialPauses)
  #trialMs = 0
  /** The most proposals that were waiting or under way at a recent commit. */
  #expectedCount = 0
  #startedMs = 0
  #probe: Probe | null = null
  #committedMs = -Infinity
  /** How long the last batch took that was alone. */
  #commitMs = Infinity
  #heldSinceMs = 0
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
      this.#heldSinceMs = nowMs
      // A wait that is somewhat too long still ends with a whole batch, which keeps the callers in step.
      this.#waitEndMs = nowMs + Math.min(lingerMs, 2 * this.#fairWaitMs(this.#expectedCount))
    }
    // By the clock, so that the next tick ends the wait if a test has replaced the timers.
    const leftMs = this.#waitEndMs - nowMs
    if (leftMs <= 0) return false
    this.#cancelWait ??= this.#ticks.after?.(leftMs, this.#runOut)
    return true
  }

  /** A batch has started. @param isAlone no other is uncommitted. */
  started(count: number, isAlone: boolean, nowMs: number): void {
    const fault = this.#faultOfWait(count, nowMs)
    if (fault !== null) {
      this.#rate(fault, nowMs)
      // Those that did not come are not expected again, unless the next commit sees them.
      this.#expectedCount = 0
    }
    if (isAlone) {
      const isRated = fault === null && this.#confidence > 0
      this.#probe = { startedMs: nowMs, rate: count / (nowMs - this.#startedMs), isRated }
    }
    this.#startedMs = nowMs
    this.#endWait()
  }

  /** The oldest batch is committed.
   *  @param laterCount proposals that came after it, waiting or uncommitted. @param isNear whether little of a commit's time is
   *  spent in the network; otherwise a batch that waits for the one before it loses a round trip. */
  committed(count: number, laterCount: number, isNear: boolean, nowMs: number): void {
    const probe = this.#probe
    this.#probe = null
    if (probe !== null) this.#commitMs = nowMs - probe.startedMs
    this.#expectedCount = Math.max(count + laterCount, expectedDecay * this.#expectedCount)
    this.#endWait()
    if (this.#expectedCount < expectedCountMin || this.#ticks.after === undefined) {
      this.#confidence = 0
      return
    }
    this.#committedMs = nowMs
    if (probe?.isRated === true) {
      const isQuiet = laterCount <= (probe.rate * this.#commitMs) / 2
      if (!isQuiet) this.#rate('openLoop', nowMs)
      // Rare proposals are quiet too, but they come one by one.
      else if (count > 1) this.#rate('closedLoop', nowMs)
    } else if (isNear && this.#confidence === 0 && nowMs >= this.#trialMs) {
      this.#confidence = trialConfidence
    }
  }

  /** Leadership ended. */
  reset(): void {
    this.#confidence = 0
    this.#probe = null
    this.#endWait()
  }

  #faultOfWait(count: number, nowMs: number): 'waitedInVain' | 'waitedTooLong' | null {
    if (this.#heldCount === 0) return null
    if (count <= this.#heldCount) return 'waitedInVain'
    return nowMs - this.#heldSinceMs > this.#fairWaitMs(count) ? 'waitedTooLong' : null
  }

  #fairWaitMs(count: number): number {
    return Math.sqrt(count - 1) * commitShareMax * this.#commitMs
  }

  #rate(batch: keyof typeof confidenceChanges, nowMs: number): void {
    const confidence = this.#confidence + confidenceChanges[batch]
    this.#confidence = Math.max(0, Math.min(confidenceMax, confidence))
    if (this.#confidence === confidenceMax) this.#trialBackoff.reset()
    if (this.#confidence > 0) return
    this.#trialMs = nowMs + this.#trialBackoff.next()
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
