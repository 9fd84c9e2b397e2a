/** How far a bundle has come in event time, and how far behind that an event can still change its state. */
export interface Frontier {
  readonly watermark: number
  readonly correctionMs: number
}

/** By how much the horizon is behind the most advanced bundle, and how much would be in order. */
export interface Stall {
  readonly lagMs: number
  readonly thresholdMs: number
}

/** The finalized horizon: no event up to this time changes a window any more, so its id need not be known. Infinity without a bundle. */
export const horizonOf = (frontiers: readonly Frontier[]): number =>
  Math.min(...frontiers.map(({ watermark, correctionMs }) => watermark - correctionMs))

/** The sources of some bundle lag behind the others: its alerts end late, and the table of ids grows to its limit.
 *  @param allowanceMs how far the horizon is behind when all sources keep up. */
export function stallOf(horizon: number, appliedMs: number, allowanceMs: number): Stall | null {
  const stall = { lagMs: appliedMs - horizon, thresholdMs: 2 * allowanceMs }
  return stall.lagMs > stall.thresholdMs ? stall : null
}
