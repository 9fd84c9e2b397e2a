import { firstWhere } from '../../search.js'
import type { Group, Link, RunEvent } from './links.js'

type Run = readonly RunEvent[]

/** Of the runs in some groups, the one that began last. Among those, it has the earliest second step, and so on. */
export function bestRunOf(groups: readonly Group[]): Run {
  /** For each link of a group, the best run that ends at or before it. */
  const known = new Map<Group, Run[]>()
  const runsOf = (group: Group): Run[] => {
    let runs = known.get(group)
    if (runs !== undefined) return runs
    runs = []
    for (const { event, parents } of group.links) {
      runs.push(better(runs.at(-1) ?? [], [...bestBefore(parents, event.order), event]))
    }
    known.set(group, runs)
    return runs
  }
  const bestBefore = (among: readonly Group[], order: number): Run =>
    among
      .map((group) => runsOf(group)[countBefore(group.links, order) - 1] ?? [])
      .reduce(better, [])
  return bestBefore(groups, Infinity)
}

function better(a: Run, b: Run): Run {
  const step = b.findIndex((event, position) => event !== a[position])
  const [ofA, ofB] = [a[step], b[step]]
  if (ofB === undefined) return a
  if (ofA === undefined) return b
  const isLater = ofB.order > ofA.order
  return isLater === (step === 0) ? b : a
}

const countBefore = (links: readonly Link[], order: number): number =>
  firstWhere(links, ({ event }) => event.order >= order)
