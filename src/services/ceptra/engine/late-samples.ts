import type { NamedQuery } from '../language/rules.js'
import type { Event } from './event.js'

/** A sample that a query did not count, because its pane was final. */
export interface LateSample {
  readonly query: string
  readonly id: string
  readonly index: number
  readonly time: number
  readonly watermark: number
  /** The second is for quantiles, distinct values and `topk`, whose results cannot be corrected by adding the sample afterwards. */
  readonly reason: 'FINALIZED' | 'NON_RETRACTABLE_FINALIZED'
}

const latestMax = 100
const idCharactersMax = 256

/** Counts such samples, and keeps the latest: a number alone does not say which sender is late. */
export class LateSamples {
  counts = { FINALIZED: 0, NON_RETRACTABLE_FINALIZED: 0 }
  latest: LateSample[] = []

  get total(): number {
    return this.counts.FINALIZED + this.counts.NON_RETRACTABLE_FINALIZED
  }

  note({ name, query }: NamedQuery, event: Event, watermark: number): void {
    const isSummary = query.aggregation === 'topk' || /^(quantile|distinct)/.test(query.range.fn)
    this.#add(name, event, watermark, isSummary ? 'NON_RETRACTABLE_FINALIZED' : 'FINALIZED')
  }

  /** Notes an event that came too late for a rule. The rule's name stands in for the query. */
  noteRule(name: string, event: Event, watermark: number): void {
    this.#add(name, event, watermark, 'FINALIZED')
  }

  #add(
    name: string,
    { id, index, time }: Event,
    watermark: number,
    reason: LateSample['reason'],
  ): void {
    this.counts[reason]++
    this.latest.push({
      query: name,
      id: id.slice(0, idCharactersMax),
      index,
      time,
      watermark,
      reason,
    })
    if (this.latest.length > latestMax) this.latest.shift()
  }
}
