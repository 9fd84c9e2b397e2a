import { firstWhere } from '../../search.js'
import type { Group, Link, RunEvent, Span } from './links.js'
import { eventAfter, eventBefore } from './shared-step.js'

type Run = readonly RunEvent[]

/** Of the runs in some groups of one step, the one that began last. Among those, it has the earliest second step, and so on.
 *  It visits no link that is older than that run, and each of the others at most twice. */
export function bestRunOf(groups: readonly Group[]): Run {
  const start = lastStartOf(groups)
  return (start && earliestRunOf(start, groups)) ?? []
}

/** The latest link of a first step from which a run leads to one of the groups. */
function lastStartOf(groups: readonly Group[]): Link | undefined {
  let start: Link | undefined
  /** The links of a group before this order have been searched. */
  const searched = new Map<Group, number>()
  const search = (group: Group, before: number): void => {
    const from = searched.get(group) ?? -Infinity
    if (before <= from) return
    searched.set(group, before)
    if (group.span !== null) {
      const event = eventBefore(group.span, before)
      if (event !== undefined) search(group.span.parent, event.order)
    }
    for (let position = countBefore(group.links, before) - 1; position >= 0; position--) {
      const link = group.links[position] as Link
      const { order } = link.event
      if (order < from || order <= (start?.event.order ?? -Infinity)) return
      if (group.step === 0) start = link
      for (const parent of link.parents) search(parent, order)
    }
  }
  for (const group of groups) search(group, Infinity)
  return start
}

/** The run from a link to one of the groups that takes each step as early as it can. */
function earliestRunOf(start: Link, groups: readonly Group[]): Run | undefined {
  const targets = new Set(groups)
  /** No child of a group after this order leads to a target. */
  const searched = new Map<Group, number>()
  const search = ({ event, group }: Pick<Link, 'event' | 'group'>): Run | undefined => {
    if (group.step === groups[0]?.step) return targets.has(group) ? [event] : undefined
    const until = searched.get(group) ?? Infinity
    if (event.order >= until) return undefined
    searched.set(group, event.order)
    for (const heir of group.heirs) {
      const next = eventAfter(heir.span as Span, event.order)
      const rest = next && search({ event: next, group: heir })
      if (rest !== undefined) return [event, ...rest]
    }
    for (let position = countBefore(group.children, event.order + 1); ; position++) {
      const child = group.children[position]
      if (child === undefined || child.event.order > until) return undefined
      const rest = search(child)
      if (rest !== undefined) return [event, ...rest]
    }
  }
  return search(start)
}

const countBefore = (links: readonly Link[], order: number): number =>
  firstWhere(links, ({ event }) => event.order >= order)
