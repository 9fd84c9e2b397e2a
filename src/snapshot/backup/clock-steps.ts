/** What the recorded steps of the uploaders' clocks say about the times of a backup (docs/reference/backups.md, "Clock steps"). Pure.
 *
 *  The steps divide a history into periods, each with one setting of the clock. A node cannot tell a correction from a mistake, so
 *  any of those settings may be the right one. A backup stores the latest time that its uploader's settings so far give.
 *  This file derives two more readings: the corrected one, where a step was undone, and the
 *  earliest one, which tells what a restore may lack. */
import type { Catalogue, LogPiece } from './catalogue.js'

/** A change of the uploader's wall clock, or of its distance from the stored times. It begins a period. */
export interface ClockStep {
  /** Counts from 1 in each history. */
  readonly number: number
  /** The first entry that was uploaded after the step. */
  readonly firstIndex: number
  /** The wall clock at that entry. */
  readonly wallMs: number
  /** How far the stored times of the period are ahead of the wall clock. */
  readonly aheadMs: number
  /** The sum of the history's steps so far; forward is positive. */
  readonly offsetMs: number
  /** No process has seen the step: the clock was found behind the last upload. So the step is larger by the time since that upload. */
  readonly isInferred?: boolean
}

export interface SteppedCatalogue extends Catalogue {
  /** In order. */
  readonly clockSteps: readonly ClockStep[]
}

interface Period extends ClockStep {
  /** `undone`: a later step has set the clock back to where it was before. `restored`: the period that this later step begins. */
  readonly kind: 'plain' | 'undone' | 'restored'
  /** How far its stored times are known to be ahead. */
  readonly correctionMs: number
}

/** A smaller change of the wall clock counts as drift. NTP steps a clock only by 128 ms or more. */
export const stepMsMin = 100
/** For this long after a step, the clock's earlier setting may still have been the right one. */
export const distrustMs = 24 * 60 * 60 * 1000
/** The clock of the machine that restores may differ by this much without a warning. */
const skewMsMax = 1_000

export const noStep: ClockStep = { number: 0, firstIndex: 0, wallMs: 0, aheadMs: 0, offsetMs: 0 }

/** Corrects the times that are ahead because of a step that was undone. */
export function withCorrectedTimes<Line extends SteppedCatalogue>(line: Line): Line {
  if (line.clockSteps.length === 0) return line
  const periods = periodsOf(line.clockSteps)
  return shifted(line, periods, ({ kind, correctionMs }) =>
    correctionMs > 0 || (kind === 'restored' && correctionMs === 0) ? correctionMs : null,
  )
}

/** Gives each object its earliest time by any setting of the clock that may have been right at `atMs`, or by the clock of this machine.
 *  @param line as it is stored. @returns null if nothing puts its times in doubt. */
export function withEarliestTimes<Line extends SteppedCatalogue>(
  line: Line,
  { atMs, nowMs }: { readonly atMs: number; readonly nowMs: number },
): Line | null {
  const periods = periodsOf(line.clockSteps)
  const offsets = periods
    .filter((period, at) => mayBeRight(period, periods[at + 1], atMs))
    .map(({ offsetMs }) => offsetMs)
  const newest = newestOf(line.pieces)
  if (newest !== undefined && newest.storedMs > nowMs + skewMsMax) {
    const { aheadMs, offsetMs } = periodOf(newest, periods)
    offsets.push(aheadMs + offsetMs - (newest.storedMs - nowMs))
  } else if (line.clockSteps.length === 0) return null
  const lowestMs = offsets.reduce((lowest, each) => Math.min(lowest, each), Infinity)
  const inferred = periods.findLast((period, at) => hasUnknownSize(period, periods[at - 1]))
  return shifted(line, periods, ({ number, aheadMs, offsetMs, correctionMs }) => {
    const knownMs = Math.max(correctionMs, 0)
    const downtimeMs = number < (inferred?.number ?? 0) ? distrustMs : 0
    const possibleMs = aheadMs + offsetMs - lowestMs + downtimeMs
    return possibleMs < knownMs + stepMsMin ? knownMs : possibleMs
  })
}

/** What the wall clock of the last uploader showed when it last stored something. */
export function lastWallMs({ pieces, clockSteps }: Omit<SteppedCatalogue, 'wholeMs'>): number {
  const { firstIndex, wallMs, aheadMs } = clockSteps.at(-1) ?? noStep
  const newest = newestOf(pieces)
  return newest === undefined || newest.firstIndex < firstIndex ? wallMs : newest.storedMs - aheadMs
}

/** The first object with the highest time. Later ones with that time are undated. */
const newestOf = (pieces: readonly LogPiece[]): LogPiece | undefined =>
  pieces.reduce<LogPiece | undefined>(
    (newest, piece) => (piece.storedMs > (newest?.storedMs ?? -1) ? piece : newest),
    undefined,
  )

function periodsOf(steps: readonly ClockStep[]): readonly Period[] {
  let previous: Period = { ...noStep, kind: 'plain', correctionMs: 0 }
  const periods = [previous]
  /** The offset of the setting by which a restore dates the entries. */
  let trustedMs = 0
  let undoing: { readonly step: ClockStep; readonly offsetBeforeMs: number } | null = null
  for (const [at, step] of steps.entries()) {
    undoing ??= findUndoing(previous, step, steps.slice(at + 1))
    let kind: Period['kind'] = undoing === null ? 'plain' : 'undone'
    if (undoing?.step === step) {
      kind = 'restored'
      trustedMs += step.offsetMs - undoing.offsetBeforeMs
      undoing = null
    }
    if (kind !== 'undone')
      trustedMs = step.aheadMs === 0 ? step.offsetMs : Math.max(trustedMs, step.offsetMs)
    previous = { ...step, kind, correctionMs: step.aheadMs + step.offsetMs - trustedMs }
    periods.push(previous)
  }
  return periods
}

/** The step that takes another one back within a day, to a tenth of its size. Two settings that agree outvote the one between them. */
function findUndoing(
  { offsetMs: offsetBeforeMs }: ClockStep,
  first: ClockStep,
  later: readonly ClockStep[],
): { readonly step: ClockStep; readonly offsetBeforeMs: number } | null {
  const sizeMs = Math.abs(first.offsetMs - offsetBeforeMs)
  const step = later.find(({ offsetMs }) => Math.abs(offsetMs - offsetBeforeMs) < sizeMs / 10)
  if (step === undefined || steadyMs(step) - steadyMs(first) > distrustMs) return null
  return { step, offsetBeforeMs }
}

/** The time of a step on a clock that has never stepped. */
const steadyMs = ({ wallMs, offsetMs }: ClockStep): number => wallMs - offsetMs

/** A step that undoes another has the size of that one, and a small one is the usual difference between two nodes. */
const hasUnknownSize = ({ isInferred, kind, offsetMs }: Period, previous?: Period): boolean =>
  isInferred === true && kind !== 'restored' && (previous?.offsetMs ?? 0) - offsetMs >= skewMsMax

/** A later setting may be a correction however late it came, unless it was undone. An earlier one is credible for a day. */
function mayBeRight(period: Period, next: Period | undefined, atMs: number): boolean {
  if (period.kind === 'undone' && atMs < period.wallMs - distrustMs) return false
  if (next === undefined) return true
  return atMs < Math.max(next.wallMs, steadyMs(next) + period.offsetMs) + distrustMs
}

/** The late upload of a deposed leader can have the entries of a later period, but not its times. */
const periodOf = (piece: LogPiece, periods: readonly Period[]): Period =>
  periods.findLast(
    ({ firstIndex, wallMs, aheadMs }) =>
      firstIndex <= piece.firstIndex && wallMs + aheadMs <= piece.storedMs,
  ) ?? { ...noStep, kind: 'plain', correctionMs: 0 }

/** @param shiftOf what to subtract from the times of a period; null leaves its objects as they are. */
function shifted<Line extends Catalogue>(
  line: Line,
  periods: readonly Period[],
  shiftOf: (period: Period) => number | null,
): Line {
  const pieces = line.pieces.map((piece) => {
    const shiftMs = shiftOf(periodOf(piece, periods))
    return shiftMs === null ? piece : { ...piece, storedMs: piece.storedMs - shiftMs, shiftMs }
  })
  const { wholeMs } = line
  if (wholeMs === null) return { ...line, pieces }
  const completing = pieces[line.pieces.findLastIndex(({ storedMs }) => storedMs <= wholeMs)]
  return { ...line, pieces, wholeMs: wholeMs - (completing?.shiftMs ?? 0) }
}
