import type { Bundle } from '../../language/bundle.js'
import type { Query } from '../../language/promql.js'
import type { LabelValues } from '../lanes.js'
import { lanesSignature } from '../lanes.js'
import { Lanes } from './lanes.js'

/** A query with the samples that it looks at. Queries over the same samples share them. */
export class QueryValues {
  readonly lanes: Lanes
  readonly #query: Query

  constructor(query: Query, lanes: Lanes) {
    this.#query = query
    this.lanes = lanes
  }

  /** The value for an event in the window that holds a moment in its last pane; none when that window was over before. */
  read(values: LabelValues, timeMs: number, watermark: number): number | undefined {
    if (!this.lanes.accepts(timeMs, watermark)) return undefined
    return this.lanes.read(this.#query, values, timeMs)
  }
}

/** Makes the samples for all queries of a bundle. */
export function shareLanes(bundle: Bundle): QueryValues[] {
  const shared = new Map<string, Lanes>()
  return bundle.queries.map(({ query }) => {
    const signature = lanesSignature(query)
    const lanes = shared.get(signature) ?? new Lanes(query, bundle)
    shared.set(signature, lanes)
    return new QueryValues(query, lanes)
  })
}
