/** The times in the names of log objects, which `restore --at` relies on. Pure.
 *
 *  An object's time promises that its entries were written before it. A time that does not exceed that of an earlier object promises
 *  nothing: the object is *undated*. A leader whose clock is behind the backup repeats the last time to say so. */
import type { Catalogue, LogPiece } from './catalogue.js'
import { distrustMs } from './clock-steps.js'
import type { IndexRange } from './gaps.js'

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
