// A run is a list of events that match the first steps of a sequence. With n events and k steps a lane can have n^k runs, so they
// are kept as a graph in which they share their events.
//
// A group holds the runs of one length that no later condition can tell apart. A link of a group says that its event extends every
// run that a parent group had before that event. No run is lost, so a match can use up events and leave the other runs intact.
// Every link is the end of at least one run: a link without an earlier link in any parent is removed at once.
import type { LazyEvent } from '../../arrivals.js'
import { firstWhere } from '../../search.js'
import type { Evaluator } from '../evaluator.js'
import { bestRunOf } from './best-run.js'
import { headOf, keptCountMin, tailOf } from './charges.js'
import type { Group, Link, Place, RunEvent } from './links.js'
import { addTo, appended, removeFrom } from './lists.js'
import type { Plan, StagePlan } from './plan.js'
import type { Limit } from './stage.js'
import { Stage } from './stage.js'
import type { StepValues } from './step-values.js'
import { readValues, stepOf, writeValues } from './step-values.js'

/** What an event does to the runs that have matched a step. */
interface Effect {
  readonly step: number
  readonly extended: readonly Group[]
  readonly ended: readonly Group[]
}

/** A graph as plain data. A link is the position of its group, followed by those of its parents. */
export interface SavedGraph {
  readonly groups: readonly (readonly [step: number, text: string, isOpen: boolean])[]
  readonly events: readonly (readonly [
    Place,
    text: string,
    links: readonly (readonly number[])[],
  ])[]
}

const linkBytes = 96
const parentBytes = 24

/** The unfinished matches of one lane. */
export class RunGraph {
  /** Its charge without the tails of long texts. */
  #bytes = 0
  /** The total length of those tails, in events and in groups. */
  #eventTails = 0
  #groupTails = 0
  #linkCount = 0
  /** The links of open groups. Each is the end of at least one run that can still grow. */
  #openLinkCount = 0
  readonly #plan: Plan
  /** Oldest first. The oldest one begins a run, because nothing precedes it. */
  #events: RunEvent[] = []
  /** The open groups, by step. */
  readonly #stages: (Stage<Group> | null)[]

  constructor(plan: Plan) {
    this.#plan = plan
    this.#stages = plan.stages.map(() => null)
  }

  /** Its charge to the budget. A long value that both an event and a group hold is charged once. */
  get bytes(): number {
    return this.#bytes + 2 * Math.max(this.#eventTails, this.#groupTails)
  }

  /** Whether it may have too few runs to lose one for its size. */
  get isSmall(): boolean {
    const linksMax = keptCountMin * (this.#stages.length - 1)
    return this.#openLinkCount <= keptCountMin && this.#linkCount <= linksMax
  }

  /** The first event of the run that began first. */
  get oldest(): RunEvent | undefined {
    return this.#events[0]
  }

  /** What the evaluator's current event does to the runs, from the last step down. */
  test(evaluator: Evaluator, limit: Limit<Group>): Effect[] {
    const effects: Effect[] = []
    for (let step = this.#stages.length - 1; step >= 0; step--) {
      const stage = this.#stages[step]
      if (!stage) continue
      const { advancing, forbidden, isNext } = this.#planOf(step)
      const ended = isNext ? [...stage.items] : stage.ended(forbidden, evaluator, limit)
      const extended = advancing[0] ? stage.extended(advancing[0], evaluator, limit) : []
      if (extended.length + ended.length > 0) effects.push({ step, extended, ended })
    }
    return effects
  }

  /** Adds the newest event of the lane as a step.
   *  @param parents the groups whose runs it extends; none for the first step. */
  extend(arrival: LazyEvent, step: number, parents: readonly Group[]): void {
    const { name, selection } = this.#planOf(step)
    const own = name === null ? null : stepOf(arrival)
    const textAfter = (earlier: StepValues): string =>
      writeValues(name === null ? earlier : { ...earlier, [name]: own }, selection)
    const event = this.#keep(arrival, own === null ? '' : writeValues(own, this.#plan.kept))
    const link = (text: string, extended: Group[]): void => {
      const group = this.#stages[step]?.withText(text) ?? this.#addGroup(step, text, true)
      this.#addLink(event, group, extended)
    }
    if (step === 0) link(textAfter({}), [])
    const byText = new Map<string, Group[]>()
    for (const parent of parents) addTo(byText, textAfter(parent.steps), parent)
    for (const [text, extended] of byText) link(text, extended)
  }

  /** Like `extend`, for a sequence in which a match ends all runs. Only the run that began last is kept for each step. */
  supersede(event: LazyEvent, step: number, parents: readonly Group[]): void {
    const [former] = this.#stages[step]?.items ?? []
    if (former !== undefined) {
      if (step > 0 && bestRunOf([former])[0] === bestRunOf(parents)[0]) return
      this.close(former)
    }
    this.extend(event, step, parents)
  }

  /** Ends the runs of a group. Longer runs that were made from them go on. */
  close(group: Group): void {
    if (group.isOpen) {
      group.isOpen = false
      this.#openLinkCount -= group.links.length
      this.#stages[group.step]?.delete(group)
    }
    this.#releaseIfUnused(group)
  }

  /** Ends every run that has this event. */
  remove(event: RunEvent): void {
    for (const link of [...event.links]) this.#removeLink(link)
  }

  /** Ends as few runs as it can, of those that began first. Removing their first event could end all runs of the lane. */
  trim(): void {
    let link = this.oldest?.links[0]
    if (link === undefined) return
    for (let child = lastDependentOf(link); child !== undefined; child = lastDependentOf(link)) {
      if (child.parents.length > 1) {
        this.#detach(child, link.group)
        return
      }
      link = child
    }
    this.#removeLink(link)
  }

  save(): SavedGraph {
    const open = this.#stages.flatMap((stage) => stage?.items ?? [])
    const linked = this.#events.flatMap(({ links }) => links.map(({ group }) => group))
    const groups = [...new Set([...open, ...linked])]
    const positions = new Map(groups.map((group, position) => [group, position]))
    const savedLink = ({ group, parents }: Link): number[] =>
      [group, ...parents].map((each) => positions.get(each) ?? -1)
    return {
      groups: groups.map(({ step, text, isOpen }) => [step, text, isOpen]),
      events: this.#events.map(({ time, index, offset, text, links }) => [
        { time, index, offset },
        text,
        links.map(savedLink),
      ]),
    }
  }

  /** Fills an empty graph. */
  load(saved: SavedGraph): void {
    const groups = saved.groups.map((group) => this.#addGroup(...group))
    for (const [place, text, links] of saved.events) {
      const event = this.#keep(place, text)
      for (const positions of links) {
        const [group, ...parents] = positions.map((position) => groups[position] as Group)
        this.#addLink(event, group as Group, parents)
      }
    }
  }

  #planOf(step: number): StagePlan {
    return this.#plan.stages[step] as StagePlan
  }

  #chargeEvent({ text }: RunEvent, sign: 1 | -1): void {
    this.#bytes += sign * (160 + 2 * headOf(text))
    this.#eventTails += sign * tailOf(text)
  }

  #chargeGroup({ text }: Group, sign: 1 | -1): void {
    this.#bytes += sign * (288 + 6 * headOf(text))
    this.#groupTails += sign * tailOf(text)
  }

  #countLink({ isOpen }: Group, sign: 1 | -1): void {
    this.#linkCount += sign
    if (isOpen) this.#openLinkCount += sign
  }

  /** The newest event, which may have matched another step already. */
  #keep({ time, index, offset }: Place, text: string): RunEvent {
    let event = this.#events.at(-1)
    if (event?.index !== index || event.offset !== offset) {
      event = { time, index, offset, text, order: (event?.order ?? 0) + 1, links: [] }
      this.#events = appended(this.#events, event)
    } else this.#chargeEvent(event, -1)
    event.text ||= text
    this.#chargeEvent(event, 1)
    return event
  }

  #addGroup(step: number, text: string, isOpen: boolean): Group {
    const group = { step, text, steps: readValues(text), links: [], children: [], isOpen }
    this.#chargeGroup(group, 1)
    if (isOpen) (this.#stages[step] ??= new Stage()).add(group)
    return group
  }

  #addLink(event: RunEvent, group: Group, parents: Group[]): void {
    const link = { event, group, parents }
    event.links = appended(event.links, link)
    group.links = appended(group.links, link)
    for (const parent of parents) parent.children = appended(parent.children, link)
    this.#countLink(group, 1)
    this.#bytes += linkBytes + parentBytes * parents.length
  }

  #removeLink(link: Link): void {
    const { event, group } = link
    // The removal of another link may have removed this one.
    if (!event.links.includes(link)) return
    removeFrom(event.links, link)
    removeFrom(group.links, link)
    this.#countLink(group, -1)
    this.#bytes -= linkBytes
    if (event.links.length === 0) {
      removeFrom(this.#events, event)
      this.#chargeEvent(event, -1)
    }
    if (group.links.length === 0) {
      this.#chargeGroup(group, -1)
      this.close(group)
    }
    for (const parent of [...link.parents]) this.#detach(link, parent)
    this.#detachOrphans(group)
  }

  /** Detaches the children that no link of a group precedes any more. */
  #detachOrphans(group: Group): void {
    for (let [child] = group.children; child !== undefined; [child] = group.children) {
      if ((group.links[0]?.event.order ?? Infinity) < child.event.order) return
      this.#detach(child, group)
      if (child.parents.length === 0) this.#removeLink(child)
    }
  }

  #detach(child: Link, parent: Group): void {
    if (!child.parents.includes(parent)) return
    removeFrom(child.parents, parent)
    removeFrom(parent.children, child)
    this.#bytes -= parentBytes
    this.#releaseIfUnused(parent)
  }

  /** Removes the links of a closed group that precede none of its children. */
  #releaseIfUnused(group: Group): void {
    if (group.isOpen) return
    for (let link = group.links.at(-1); link !== undefined; link = group.links.at(-1)) {
      if (link.event.order < (group.children.at(-1)?.event.order ?? -Infinity)) return
      this.#removeLink(link)
    }
  }
}

/** The newest child of a group that only this link of the group precedes. */
function lastDependentOf(link: Link): Link | undefined {
  const { links, children } = link.group
  if (links[0] !== link) return undefined
  const until = links[1]?.event.order ?? Infinity
  return children[firstWhere(children, ({ event }) => event.order > until) - 1]
}
