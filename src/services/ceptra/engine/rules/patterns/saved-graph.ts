/** A `RunGraph` as plain data. Groups are named by their position, and events are numbered from 1, so that the data does not depend
 *  on events that were removed. */
import type { Group, Link, Place, RunEvent, Span } from './links.js'
import type { SharedStep } from './shared-step.js'
import { countBefore } from './shared-step.js'

export interface SavedGraph {
  readonly groups: readonly (readonly [step: number, text: string, isOpen: boolean])[]
  /** A link is its group, followed by its parents. */
  readonly events: readonly (readonly [
    Place,
    text: string,
    links: readonly (readonly number[])[],
  ])[]
  readonly shared?: readonly SavedStep[]
}

type SavedSpan = readonly [heir: number, parent: number, from: number, until: number | null]

/** A shared step. It has at least one span. */
interface SavedStep {
  readonly events: readonly number[]
  readonly spans: readonly SavedSpan[]
}

/** @param open the open groups, in the order of their stages. */
export function saveGraph(
  open: readonly Group[],
  events: readonly RunEvent[],
  shared: readonly SharedStep[],
): SavedGraph {
  const linked = events.flatMap(({ links }) => links.map(({ group }) => group))
  const groups = [...new Set([...open, ...linked, ...shared.flatMap((step) => [...step.groups])])]
  const positions = new Map(groups.map((group, position) => [group, position]))
  const positionOf = (group: Group): number => positions.get(group) ?? -1
  const savedLink = ({ group, parents }: Link): number[] => [group, ...parents].map(positionOf)
  const savedSpan = (heir: Group): SavedSpan => {
    const { parent, from, until } = heir.span as Span
    const last = until === Infinity ? null : countBefore(events, until + 1)
    return [positionOf(heir), positionOf(parent), countBefore(events, from) + 1, last]
  }
  const savedStep = (step: SharedStep): SavedStep => ({
    events: step.events.map(({ order }) => countBefore(events, order) + 1),
    spans: [...step.groups].map(savedSpan),
  })
  return {
    groups: groups.map(({ step, text, isOpen }) => [step, text, isOpen]),
    events: events.map(({ time, index, offset, text, links }) => [
      { time, index, offset },
      text,
      links.map(savedLink),
    ]),
    ...(shared.length > 0 && { shared: shared.map(savedStep) }),
  }
}
