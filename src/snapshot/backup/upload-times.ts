/** The times in the names of log objects, which `restore --at` relies on. Pure.
 *
 *  An object's time promises that its entries were written before it. A time that does not exceed that of an earlier object promises
 *  nothing: the object is *undated*. A leader whose clock is behind the backup repeats the last time to say so. */
import type { Catalogue, LogPiece } from './catalogue.js'
import type { IndexRange } from './gaps.js'

/** For how long a clock that stepped back is distrusted. After that the step counts as a correction. */
const distrustMs = 24 * 60 * 60 * 1000

export interface Clocks {
  /** Milliseconds since 1970. */
  readonly wallMs: () => number
  /** Milliseconds since any moment; never steps. */
  readonly monotonicMs: () => number
}

/** Gives upload times that never decrease. After the wall clock steps back, they go on at the pace of the monotonic clock. */
export class UploadClock {
  readonly #clocks: Clocks
  /** Both clocks when the wall clock was last trusted. */
  #anchor: { readonly wallMs: number; readonly monotonicMs: number }
  /** The monotonic time at which a step back was noticed; null while the wall clock is trusted. */
  #steppedMs: number | null = null
  #lastMs = 0

  constructor(clocks: Clocks) {
    this.#clocks = clocks
    this.#anchor = { wallMs: clocks.wallMs(), monotonicMs: clocks.monotonicMs() }
  }

  /** Later times are not before those of these objects. */
  noteStored(pieces: readonly LogPiece[]): void {
    this.#lastMs = pieces.reduce((last, { storedMs }) => Math.max(last, storedMs), 0)
  }

  /** The time for the next log object. @param ageMs how long ago all its entries were already applied. */
  next(ageMs = 0): number {
    const clockMs = this.#read()
    const nowMs = Math.min(clockMs, Math.max(Math.ceil(clockMs - ageMs), this.#lastMs))
    // Two uploads within a millisecond must not look undated.
    this.#lastMs = nowMs === this.#lastMs ? nowMs + 1 : Math.max(nowMs, this.#lastMs)
    return this.#lastMs
  }

  /** The present time, but not before the last upload. */
  now(): number {
    return Math.max(this.#read(), this.#lastMs)
  }

  /** Whether the next object would be undated. */
  isBehind(): boolean {
    return this.#read() < this.#lastMs
  }

  /** How far these times are ahead of a wall clock that has stepped back. */
  aheadMs(): number {
    const clockMs = this.#read()
    return this.#steppedMs === null ? 0 : clockMs - this.#clocks.wallMs()
  }

  #read(): number {
    const wallMs = this.#clocks.wallMs()
    const monotonicMs = this.#clocks.monotonicMs()
    const elapsedMs = monotonicMs - this.#anchor.monotonicMs
    const expectedMs = Math.floor(this.#anchor.wallMs + elapsedMs)
    // The wall clock has whole milliseconds, so it may lag by one without a step.
    if (wallMs < expectedMs - 1) {
      this.#steppedMs ??= monotonicMs
      if (monotonicMs - this.#steppedMs < distrustMs) return expectedMs
    }
    this.#steppedMs = null
    this.#anchor = { wallMs, monotonicMs }
    return wallMs
  }
}

/** The time for objects that fill a gap: the entries were written before those of the next object. */
export function refillTime(pieces: readonly LogPiece[], gap: IndexRange): number {
  const before = pieces.findLast(({ lastIndex }) => lastIndex < gap.firstIndex)
  const after = pieces.find(({ firstIndex }) => firstIndex > gap.lastIndex)
  return Math.max(before?.storedMs ?? 0, (after?.storedMs ?? 0) - 1)
}

/** Replaces the times that a clock step made unreliable by later ones, so that restoring to a time includes no later write.
 *  @param catalogues the lines of one partition, the newest first.
 *  @param nowMs the time of objects that no later object dates. */
export function withSafeTimes<Line extends Catalogue>(
  catalogues: readonly Line[],
  nowMs: number,
): readonly Line[] {
  let floorMs = -1
  const dated = catalogues.toReversed().map((line) => {
    const times = safeTimes(line.pieces, floorMs, nowMs)
    const pieces = line.pieces.map((piece) => {
      const storedMs = times.get(piece) ?? piece.storedMs
      return storedMs === piece.storedMs ? piece : { ...piece, storedMs }
    })
    const isUndated = line.wholeMs !== null && line.wholeMs <= floorMs
    const wholeMs = isUndated ? (pieces[0]?.storedMs ?? nowMs) : line.wholeMs
    floorMs = line.pieces.reduce((last, { storedMs }) => Math.max(last, storedMs), floorMs)
    return { ...line, pieces, wholeMs }
  })
  return dated.reverse()
}

function safeTimes(
  pieces: readonly LogPiece[],
  floorMs: number,
  nowMs: number,
): ReadonlyMap<LogPiece, number> {
  const times = new Map<LogPiece, number>()
  let undated: LogPiece[] = []
  let highestMs = floorMs
  let previousMs = floorMs
  let step = { backMs: 0, untilMs: 0 }
  for (const piece of withoutRepeats(pieces)) {
    const { storedMs } = piece
    const jumpMs = storedMs - previousMs
    previousMs = storedMs
    if (jumpMs < 0) step = { backMs: highestMs - storedMs, untilMs: highestMs + distrustMs }
    // A jump forward by as much as the step means that the clock was set right again.
    else if (jumpMs >= step.backMs || storedMs > step.untilMs) step = { backMs: 0, untilMs: 0 }
    undated.push(piece)
    if (storedMs <= highestMs) continue
    highestMs = storedMs
    const safeMs = Math.max(storedMs, Math.min(storedMs + step.backMs, nowMs))
    for (const each of undated) times.set(each, safeMs)
    undated = []
  }
  for (const each of undated) times.set(each, Math.max(highestMs, nowMs))
  return times
}

/** In log order, without the objects of a deposed leader whose entries its successor had uploaded before. */
function withoutRepeats(pieces: readonly LogPiece[]): readonly LogPiece[] {
  const sorted = pieces.toSorted((a, b) => a.lastIndex - b.lastIndex || b.storedMs - a.storedMs)
  return sorted.filter((piece, at) => {
    const next = sorted[at + 1]
    return (
      next === undefined || next.firstIndex > piece.firstIndex || next.storedMs > piece.storedMs
    )
  })
}
