/** How much a partition takes: as much as it gets done within the time that a write may wait.
 *
 *  By Little's law what waits is what gets done in a moment, times the wait. So a limit of `pace * time` bounds the wait, whatever
 *  the disk, the network and the state machine can do at the moment, and keeps all of them busy. Two figures are learned:
 *
 *  - the **pace**, entries and bytes that get done in a millisecond. It shows only while something always waits; at other times
 *    it may be higher than what is seen, never lower;
 *  - the **way**, how long a write takes that waits for nobody. Twice that much is never a queue (BBR bounds what is in flight by
 *    the same factor: Cardwell et al., 2016).
 *
 *  A queue that comes and goes is no overload: only one that has stood for as long as a write may wait is cut, as CoDel tells good
 *  queues from bad ones (Nichols and Jacobson, 2012). So a burst is taken whole, and who is not overloaded never meets a limit.
 *  Soon after a refusal nothing counts as a burst: one large batch halves a queue without ending the overload. */

/** Proposals that were called and have no answer yet. */
export interface Backlog {
  readonly entries: number
  readonly bytes: number
}

/** Proposals that got done together. */
export interface Done extends Backlog {
  /** How long the last of them took, from the call on. */
  readonly tookMs: number
}

/** The least that is admitted, however slow it gets: a few hundred callers that each wait for their answer overload nobody, and the largest
 *  value of a key is no overload by itself. */
export const roomMin: Backlog = { entries: 256, bytes: 1024 * 1024 }

/** Time over which the pace is averaged. */
const sampleMs = 50
/** The same under overload, where it is known and only its changes matter. */
const averageMs = 250
/** How long after a refusal the overload is taken to last. */
const overloadMs = 500
/** A way that was not seen for so long is measured anew: it may have become longer. */
const wayMsMax = 30_000
/** What counts as the same way. */
const wayTolerance = 1.25

export class AdmissionControl {
  readonly #admissionMs: number
  /** In a millisecond. */
  #pace: Backlog = { entries: 0, bytes: 0 }
  /** What got done since; null until something does after the queue was empty: the way before it says nothing about the pace. */
  #sample: { entries: number; bytes: number; readonly sinceMs: number } | null = null
  #way = { ms: Infinity, seenMs: 0 }
  /** Since when the room is small, so that the way can be measured; null while it is not. */
  #probeMs: number | null = null
  /** When there was room for as much again as waited. */
  #calmMs = -Infinity
  #refusedMs = -Infinity
  #doneMs = 0

  /** @param admissionMs how long a write may wait for others; 0 admits everything. */
  constructor(admissionMs: number) {
    this.#admissionMs = admissionMs
  }

  /** What may wait before more is refused. */
  get room(): Backlog {
    const { ms } = this.#way
    const waitMs = this.#admissionMs + (ms === Infinity ? 0 : 2 * ms)
    const share = this.#probeMs === null ? waitMs : waitMs / 4
    return {
      entries: Math.max(roomMin.entries, Math.floor(this.#pace.entries * share)),
      bytes: Math.max(roomMin.bytes, Math.floor(this.#pace.bytes * share)),
    }
  }

  /** How long a write takes that waits for nobody; known once one is done. */
  protected get wayMs(): number {
    return this.#way.ms
  }

  /** Entries that get done in a second; 0 before that is known. */
  get entriesPerSecond(): number {
    return Math.round(this.#pace.entries * 1_000)
  }

  /** Whether one more is taken. */
  admits(backlog: Backlog, nowMs: number): boolean {
    if (backlog.entries === 0) this.#begin(nowMs)
    const isStanding = nowMs - this.#calmMs >= this.#admissionMs || this.#isOverloaded(nowMs)
    if (!isStanding || this.#admissionMs === 0 || this.#pace.entries === 0) return true
    const { entries, bytes } = this.room
    if (backlog.entries < entries && backlog.bytes < bytes) return true
    this.#refusedMs = nowMs
    return false
  }

  /** Some got done, and so many are left. */
  done({ entries, bytes, tookMs }: Done, left: Backlog, nowMs: number): void {
    this.#doneMs = nowMs
    this.#learnPace(entries, bytes, nowMs)
    this.#learnWay(tookMs, nowMs)
    const { room } = this
    if (left.entries <= room.entries / 2 && left.bytes <= room.bytes / 2) this.#calmMs = nowMs
  }

  /** When to come back: half of what waits is done by then. While nothing gets done at all, that is as far away as the last time
   *  that something did. */
  retryAfterMs({ entries, bytes }: Backlog, nowMs: number): number {
    const drainMs = Math.max(entries / this.#pace.entries, bytes / this.#pace.bytes) / 2
    const silentMs = nowMs - this.#doneMs
    const waitMs = Number.isFinite(drainMs) ? Math.max(drainMs, silentMs) : this.#admissionMs
    // A pace that was learned from a few single writes is far too low, so a young queue sends nobody away for long.
    const knownMs = nowMs - this.#calmMs + this.#admissionMs + this.#way.ms
    return Math.max(1, Math.ceil(Math.min(retryMsMax, knownMs, waitMs)))
  }

  /** Another leadership: its queue is empty. What was learned stays. */
  reset(): void {
    this.#calmMs = -Infinity
    this.#probeMs = null
  }

  #isOverloaded(nowMs: number): boolean {
    return nowMs - this.#refusedMs < overloadMs
  }

  /** A room that is too small for the way lowers the pace, which lowers the room, down to its least. */
  #isStarved(nowMs: number): boolean {
    const { entries, bytes } = this.room
    return this.#isOverloaded(nowMs) && entries === roomMin.entries && bytes === roomMin.bytes
  }

  /** Nothing waited. */
  #begin(nowMs: number): void {
    this.#calmMs = nowMs
    this.#doneMs = nowMs
    if (!this.#isOverloaded(nowMs)) this.#sample = null
  }

  #learnPace(entries: number, bytes: number, nowMs: number): void {
    const sample = this.#sample
    if (sample === null) {
      this.#sample = { entries: 0, bytes: 0, sinceMs: nowMs }
      return
    }
    sample.entries += entries
    sample.bytes += bytes
    const passedMs = nowMs - sample.sinceMs
    if (passedMs < sampleMs) return
    const seen = { entries: sample.entries / passedMs, bytes: sample.bytes / passedMs }
    const isFull = this.#calmMs < sample.sinceMs || this.#refusedMs >= sample.sinceMs
    // By time, not by sample: answers come in heaps, and the best sample is far above what lasts.
    const weight = Math.min(1, passedMs / averageMs)
    const next = (before: number, now: number): number =>
      isFull && before > 0 ? before + (now - before) * weight : Math.max(before, now)
    this.#pace = {
      entries: next(this.#pace.entries, seen.entries),
      bytes: next(this.#pace.bytes, seen.bytes),
    }
    this.#sample = { entries: 0, bytes: 0, sinceMs: nowMs }
  }

  #learnWay(tookMs: number, nowMs: number): void {
    const { ms, seenMs } = this.#way
    const beganMs = nowMs - tookMs
    if (this.#probeMs !== null && beganMs >= this.#probeMs) {
      this.#way = { ms: tookMs, seenMs: nowMs }
      this.#probeMs = null
    } else if (tookMs <= ms * wayTolerance) {
      this.#way = { ms: Math.min(ms, tookMs), seenMs: nowMs }
    } else if (nowMs - seenMs > (this.#isStarved(nowMs) ? overloadMs : wayMsMax)) {
      this.#probeMs ??= nowMs
    }
  }
}

/** Nobody is sent away for longer: it may be over sooner than it seems. */
const retryMsMax = 10_000
