import type { Bundle } from '../language/bundle.js'
import { Account, admissionShare, ownBudget } from './memory.js'
import { paneWindow } from './panes.js'
import { readersOf } from './query-reader.js'
import { paneBytes, seriesBytes } from './series.js'

/** What windows take when every series that may exist has a sample in every pane. */
export interface Budget {
  readonly panes: number
  readonly slots: number
  readonly bytes: number
}

interface Ring {
  readonly retentionMs: number
  readonly paneMs: number
  readonly series: number
}

/** Seven doubles, and the spare room of their array. Counters, quantiles and distinct values take more for more samples. */
const slotBytes = 64

export function ringBudget({ retentionMs, paneMs, series }: Ring): Budget {
  const panes = Math.ceil(retentionMs / paneMs)
  return { panes, slots: panes * series, bytes: panes * series * slotBytes }
}

/** What the windows of a bundle may take in one partition, with the default `state_bytes_max`. Queries over the same samples share theirs. */
export function budgetsOf(
  bundle: Bundle,
): (Budget & { readonly queries: readonly string[]; readonly seriesMax: number })[] {
  const budget = ownBudget()
  const all = readersOf(bundle, new Account(budget), { oldest: 0 }).map(({ lanes }) => lanes)
  const fitting = (panes: number): number =>
    Math.floor((admissionShare * budget.limitBytes) / (seriesBytes + panes * paneBytes))
  return [...new Set(all)].map((lanes) => ({
    queries: bundle.queries
      .filter((_, position) => all[position] === lanes)
      .map(({ name }) => name),
    // A late event is judged in its own window, which ends up to a window before the watermark.
    ...ringBudget({
      retentionMs: 2 * lanes.windowMs + bundle.time.latenessMs,
      paneMs: lanes.window.paneMs,
      series: Math.min(lanes.bound, fitting(2 * lanes.window.count)),
    }),
    seriesMax: Math.min(lanes.bound, fitting(1)),
  }))
}

/** The warnings of a bundle, and one for each window that is longer than it was written. */
export function warningsOf({ warnings, queries }: Bundle): string[] {
  const stretched = queries.flatMap(({ name, query: { range } }) => {
    const { paneMs, count } = paneWindow(range.windowMs)
    if (paneMs * count === range.windowMs) return []
    return `query ${name}: a window is whole panes of ${paneMs} ms, so this one is ${paneMs * count} ms, not ${range.windowMs}`
  })
  return [...warnings, ...stretched]
}
