const unitMs: Readonly<Record<string, number>> = {
  ms: 1,
  s: 1_000,
  m: 60_000,
  h: 3_600_000,
  d: 86_400_000,
  w: 604_800_000,
  y: 31_536_000_000,
}

/** A century: added to the time of any event, it still gives a date. */
const durationMsMax = 100 * 31_536_000_000

/** Reads a duration as Prometheus writes it: `90s`, `1h30m`, `250ms`.
 *  @returns milliseconds, or null for anything else, zero included. */
export function parseDuration(text: string): number | null {
  if (!/^(\d+(ms|[smhdwy]))+$/.test(text)) return null
  let total = 0
  for (const [, count, unit] of text.matchAll(/(\d+)(ms|[smhdwy])/g)) {
    total += Number(count) * (unitMs[unit ?? ''] ?? Number.NaN)
  }
  return total > 0 && total <= durationMsMax ? total : null
}
