// A step that reads no earlier step extends every open run. A link for each pair of event and group would need the square of the
// lane's size. If no later condition reads the step either, its events are kept once, in one list. A group of that step has one
// parent, and a span of the list in place of links.
//
// A span holds a run for each of its events that follows a run of the parent. Matches use up events, so it may hold none for a time.
import { firstWhere } from '../../search.js'
import type { Group, RunEvent, Span } from './links.js'

/** The events and groups of one shared step in one lane. */
export interface SharedStep {
  /** Oldest first. */
  readonly events: RunEvent[]
  /** Open and closed, in the order of their creation. */
  readonly groups: Set<Group>
}

/** How many events of a list precede an order. */
export const countBefore = (events: readonly RunEvent[], order: number): number =>
  firstWhere(events, (event) => event.order >= order)

/** The first event of a span after an order. */
export function eventAfter({ events, from, until }: Span, order: number): RunEvent | undefined {
  const event = events[countBefore(events, Math.max(from, order + 1))]
  return event !== undefined && event.order <= until ? event : undefined
}

/** The last event of a span before an order. */
export function eventBefore({ events, from, until }: Span, order: number): RunEvent | undefined {
  const event = events[countBefore(events, Math.min(until + 1, order)) - 1]
  return event !== undefined && event.order >= from ? event : undefined
}

/** The earliest event that ends a run of a group; undefined if the group has no run. */
export function firstEventOf({ span, links }: Group): RunEvent | undefined {
  if (span === null) return links[0]?.event
  const previous = firstEventOf(span.parent)
  return previous && eventAfter(span, previous.order)
}

/** The latest event that ends a run of a group, which must have one. */
export const lastEventOf = ({ span, links }: Group): RunEvent =>
  (span === null ? links.at(-1)?.event : eventBefore(span, Infinity)) as RunEvent

export const hasRun = (group: Group): boolean => firstEventOf(group) !== undefined

/** The group that takes the next event of the shared step after this one. Only the newest heir can be open. */
export function openHeirOf({ heirs }: Group): Group | undefined {
  const heir = heirs.at(-1)
  return heir?.isOpen === true ? heir : undefined
}
