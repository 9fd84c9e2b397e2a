import type { ClusterFacts, PastFacts } from '../../console/facts.js'
import { pauseMsMax } from './node-report.js'

/** As many as a chart of the console has. */
const looksMax = 90

/** What writes waited for in the last looks at the cluster, so that a page that is opened, or loaded again, does not begin with nothing. */
export class StageHistory {
  #past: readonly PastFacts[] = []

  /** After a pause the charts begin anew, since each value stands for a second. */
  pastAt(nowMs: number): readonly PastFacts[] {
    return nowMs - (this.#past.at(-1)?.atMs ?? 0) > pauseMsMax ? [] : this.#past
  }

  note({ atMs, nodes }: ClusterFacts): void {
    // A silent node is listed with what it said last.
    const heard = nodes.filter(({ silentSinceMs }) => silentSinceMs === null)
    const stages = heard.flatMap(({ partitions }) =>
      partitions.flatMap((each) => (each.stages === null ? [] : [[each.partition, each.stages]])),
    )
    const look = { atMs, stages: Object.fromEntries(stages) as PastFacts['stages'] }
    this.#past = [...this.pastAt(atMs), look].slice(-looksMax)
  }
}
