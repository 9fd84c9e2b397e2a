import type { Bundle } from '../language/bundle.js'
import { paneWindow } from './panes.js'
import { shareLanes } from './query-values.js'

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

/** The budget of a bundle in one partition. Queries over the same samples share theirs. */
export function budgetsOf(bundle: Bundle): (Budget & { readonly queries: readonly string[] })[] {
  const all = shareLanes(bundle).map(({ lanes }) => lanes)
  return [...new Set(all)].map((lanes) => ({
    queries: bundle.queries
      .filter((_, position) => all[position] === lanes)
      .map(({ name }) => name),
    // A late event is judged in its own window, which ends up to a window before the watermark.
    ...ringBudget({
      retentionMs: 2 * lanes.windowMs + bundle.time.latenessMs,
      paneMs: lanes.window.paneMs,
      series: lanes.bound,
    }),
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
