import { isCumulative } from '../language/analysis.js'
import type { Bundle } from '../language/bundle.js'
import type { Query } from '../language/promql.js'
import { isPlainRule } from '../language/rules.js'
import type { LabelValues } from './lanes.js'
import { lanesSignature } from './lanes.js'
import type { Account } from './memory.js'
import type { QuerySamples } from './pipeline.js'
import type { Moment } from './scope.js'
import { Windows } from './windows.js'

/** Since when a bundle has had events. */
interface Beginning {
  readonly oldest: number
}

/** A query with the samples that it looks at. */
export class QueryReader implements QuerySamples {
  readonly query: Query
  readonly lanes: Windows
  readonly #clock: Beginning

  constructor(query: Query, lanes: Windows, clock: Beginning) {
    this.query = query
    this.lanes = lanes
    this.#clock = clock
  }

  /** A window with `offset` has no value while it reaches back before the bundle's first event: it would seem nearly empty. */
  read(
    values: LabelValues,
    timeMs: number,
    watermark: number,
    view: Moment['view'] = 'all',
  ): number | undefined {
    const { query, lanes } = this
    if (view === 'empty') return undefined
    if (view === 'zero') return isCumulative(query) ? 0 : undefined
    const { offsetMs } = query.range
    if (offsetMs > 0 && timeMs - offsetMs - lanes.windowMs < this.#clock.oldest) return undefined
    if (view === 'all' && lanes.backlogMs === 0 && !lanes.accepts(timeMs, watermark))
      return undefined
    return lanes.read(query, values, timeMs, view)
  }
}

/** Makes the readers for all queries of a bundle. Queries over the same samples share their windows. */
export function readersOf(bundle: Bundle, memory: Account, clock: Beginning): QueryReader[] {
  const shared = new Map<string, Windows>()
  const takingBacklogs = signaturesTakingBacklogs(bundle)
  return bundle.queries.map((named) => {
    const signature = lanesSignature(named.query)
    const backlogMs = takingBacklogs.has(signature) ? bundle.time.lagMs : 0
    const lanes =
      shared.get(signature) ??
      new Windows(named, bundle, { position: shared.size, memory, backlogMs })
    shared.set(signature, lanes)
    return new QueryReader(named.query, lanes, clock)
  })
}

/** The windows of rules that no delayed event can undo, unless the bundle limits `correction` itself. */
function signaturesTakingBacklogs({ dialect, time, rules, queries }: Bundle): Set<string> {
  if (dialect.isolated !== true || time.correctionMs !== Infinity) return new Set()
  const read = rules
    .filter((rule) => isPlainRule(rule) && rule.condition.isMonotonic)
    .flatMap(({ condition }) => condition.queries.flatMap((position) => queries[position] ?? []))
  return new Set(read.map(({ query }) => lanesSignature(query)))
}
