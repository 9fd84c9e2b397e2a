// A run is a list of events that match the first steps of a sequence. With n events and k steps a lane can have n^k runs, so they
// are kept as a graph in which they share their events.
//
// A group holds the runs of one length that no later condition can tell apart. A link of a group says that its event extends every
// run that a parent group had before that event. No run is lost, so a match can use up events and leave the other runs intact.
// Every link is the end of at least one run: a link without an earlier link in any parent is removed at once.
// The groups of a shared step have spans in place of links; see shared-step.ts.
import type { LazyEvent } from '../../arrivals.js'
import { firstWhere } from '../../search.js'
import type { Evaluator } from '../evaluator.js'
import { bestRunOf } from './best-run.js'
import { headOf, keptCountMin, tailOf } from './charges.js'
import type { Group, Link, Place, RunEvent, Span } from './links.js'
import { addTo, appended, removeFrom } from './lists.js'
import type { Plan, StagePlan } from './plan.js'
import type { SavedGraph } from './saved-graph.js'
import { saveGraph } from './saved-graph.js'
import type { SharedStep } from './shared-step.js'
import { countBefore, firstEventOf, hasRun, openHeirOf } from './shared-step.js'
import type { Limit } from './stage.js'
import { Stage } from './stage.js'
import type { StepValues } from './step-values.js'
import { readValues, stepOf, writeValues } from './step-values.js'

/** What an event does to the runs that have matched a step. */
interface Effect {
  readonly step: number
  /** Null if the event does not match the next step. For a shared step, only the groups that need a new heir. */
  readonly extended: readonly Group[] | null
  readonly ended: readonly Group[]
}

const linkBytes = 96
const parentBytes = 24
const spanBytes = 160
const sharedEventBytes = 16

/** Never changed: `appended` replaces an empty list. */
const noHeirs: Group[] = []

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
  #lastOrder = 0
  /** The open groups, by step. */
  readonly #stages: (Stage<Group> | null)[]
  /** By step; null until a shared step has matched. */
  #shared: Map<number, SharedStep> | null = null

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
    let sharedCount = 0
    for (const { events } of this.#shared?.values() ?? []) sharedCount += events.length
    return (
      this.#openLinkCount + sharedCount <= keptCountMin && this.#linkCount + sharedCount <= linksMax
    )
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
      const { advancing, forbidden, isNext, isShared } = this.#planOf(step)
      const [condition] = advancing
      const ownLimit: Limit<Group> = isShared ? (groups) => limit(groups.filter(hasRun)) : limit
      const ended = isNext ? [...stage.items] : stage.ended(forbidden, evaluator, ownLimit)
      let extended: readonly Group[] | null = null
      if (condition !== undefined && !this.#planOf(step + 1).isShared) {
        const found = stage.extended(condition, evaluator, ownLimit)
        const parents = isShared ? found.filter(hasRun) : found
        if (parents.length > 0) extended = parents
      } else if (condition !== undefined && stage.isMetByAll(condition, evaluator)) {
        const ending = new Set(effects.at(-1)?.ended)
        const needsHeir = (group: Group): boolean => {
          const heir = openHeirOf(group)
          return heir === undefined || ending.has(heir)
        }
        extended = ownLimit(stage.items.filter(needsHeir))
      }
      if (extended !== null || ended.length > 0) effects.push({ step, extended, ended })
    }
    return effects
  }

  /** Adds the newest event of the lane as a step.
   *  @param parents the groups whose runs it extends; none for the first step. */
  extend(arrival: LazyEvent, step: number, parents: readonly Group[]): void {
    const { name, selection, isShared } = this.#planOf(step)
    const own = name === null ? null : stepOf(arrival)
    const textAfter = (earlier: StepValues): string =>
      writeValues(name === null ? earlier : { ...earlier, [name]: own }, selection)
    const event = this.#keep(arrival, own === null ? '' : writeValues(own, this.#plan.kept))
    if (isShared) {
      this.#addSharedEvent(step, event)
      for (const parent of parents) {
        const heir = this.#addGroup(step, writeValues(parent.steps, selection), true)
        this.#addSpan(heir, { parent, from: event.order, until: Infinity })
      }
      this.#releaseSharedEvents()
      return
    }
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
    this.#close(group)
    this.#releaseSharedEvents()
  }

  /** Ends every run that has this event. */
  remove(event: RunEvent): void {
    for (const link of [...event.links]) this.#removeLink(link)
    for (const shared of this.#shared?.values() ?? []) this.#removeSharedRuns(shared, event)
    this.#releaseSharedEvents()
  }

  /** Ends as few runs as it can, of those that began first. Removing their first event could end all runs of the lane. */
  trim(): void {
    const crowded = [...(this.#shared?.values() ?? [])].find(
      ({ events }) => events.length > this.#linkCount,
    )
    if (crowded !== undefined) this.#removeSharedRuns(crowded, crowded.events[0] as RunEvent)
    else this.#trimLinks()
    this.#releaseSharedEvents()
  }

  save(): SavedGraph {
    const open = this.#stages.flatMap((stage) => stage?.items ?? [])
    const shared = this.#stages.flatMap((_, step) => this.#shared?.get(step) ?? [])
    return saveGraph(open, this.#events, shared)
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
    for (const { events, spans } of saved.shared ?? []) {
      for (const [heir, parent, from, until] of spans) {
        const span = { parent: groups[parent] as Group, from, until: until ?? Infinity }
        this.#addSpan(groups[heir] as Group, span)
      }
      const { step } = groups[spans[0]?.[0] ?? 0] as Group
      for (const order of events) this.#addSharedEvent(step, this.#events[order - 1] as RunEvent)
    }
  }

  #trimLinks(): void {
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
      event = { time, index, offset, text, order: ++this.#lastOrder, links: [] }
      this.#events = appended(this.#events, event)
    } else this.#chargeEvent(event, -1)
    event.text ||= text
    this.#chargeEvent(event, 1)
    return event
  }

  #addGroup(step: number, text: string, isOpen: boolean): Group {
    const group: Group = {
      step,
      text,
      steps: readValues(text),
      links: [],
      children: [],
      span: null,
      heirs: noHeirs,
      isOpen,
    }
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

  #sharedStep(step: number): SharedStep {
    this.#shared ??= new Map()
    const shared = this.#shared.get(step) ?? { events: [], groups: new Set() }
    this.#shared.set(step, shared)
    return shared
  }

  #addSharedEvent(step: number, event: RunEvent): void {
    this.#sharedStep(step).events.push(event)
    this.#bytes += sharedEventBytes
  }

  #addSpan(heir: Group, { parent, from, until }: Omit<Span, 'events'>): void {
    const { events, groups } = this.#sharedStep(heir.step)
    heir.span = { parent, events, from, until }
    parent.heirs = appended(parent.heirs, heir)
    groups.add(heir)
    this.#bytes += spanBytes
  }

  #close(group: Group): void {
    if (group.isOpen) {
      group.isOpen = false
      this.#openLinkCount -= group.links.length
      this.#stages[group.step]?.delete(group)
      for (const { span } of group.heirs) (span as Span).until = this.#lastOrder
      for (const heir of [...group.heirs]) this.#detachOrphans(heir)
    }
    this.#releaseIfUnused(group)
  }

  /** Ends the runs that have an event as a shared step. */
  #removeSharedRuns(shared: SharedStep, event: RunEvent): void {
    if (!this.#removeSharedEvent(shared, event)) return
    for (const group of shared.groups) this.#detachOrphans(group)
  }

  /** @returns false if the step does not have the event. */
  #removeSharedEvent({ events }: SharedStep, event: RunEvent): boolean {
    const position = countBefore(events, event.order)
    if (events[position] !== event) return false
    events.splice(position, 1)
    this.#bytes -= sharedEventBytes
    this.#releaseEventIfUnused(event)
    return true
  }

  /** Removes the events of shared steps that have no group, and those that nothing precedes. */
  #releaseSharedEvents(): void {
    if (this.#shared === null) return
    for (const [step, shared] of this.#shared) {
      if (shared.groups.size > 0) continue
      for (const event of shared.events.toReversed()) this.#removeSharedEvent(shared, event)
      this.#shared.delete(step)
    }
    for (let event = this.oldest; event?.links.length === 0; event = this.oldest) {
      for (const shared of this.#shared.values()) this.#removeSharedEvent(shared, event)
    }
  }

  #releaseEventIfUnused(event: RunEvent): void {
    if (event.links.length > 0) return
    for (const { events } of this.#shared?.values() ?? []) {
      if (events[countBefore(events, event.order)] === event) return
    }
    removeFrom(this.#events, event)
    this.#chargeEvent(event, -1)
  }

  #removeLink(link: Link): void {
    const { event, group } = link
    // The removal of another link may have removed this one.
    if (!event.links.includes(link)) return
    removeFrom(event.links, link)
    removeFrom(group.links, link)
    this.#countLink(group, -1)
    this.#bytes -= linkBytes
    this.#releaseEventIfUnused(event)
    if (group.links.length === 0) {
      this.#chargeGroup(group, -1)
      this.#close(group)
    }
    for (const parent of [...link.parents]) this.#detach(link, parent)
    this.#detachOrphans(group)
  }

  /** Detaches the children that no run of a group precedes any more, and closes a span that can get no run. */
  #detachOrphans(group: Group): void {
    for (let child = group.children[0]; child !== undefined; child = group.children[0]) {
      if ((firstEventOf(group)?.order ?? Infinity) < child.event.order) break
      this.#detach(child, group)
      if (child.parents.length === 0) this.#removeLink(child)
    }
    if (group.heirs.length > 0) for (const heir of [...group.heirs]) this.#detachOrphans(heir)
    if (group.span?.parent.isOpen === false && !hasRun(group)) this.#close(group)
  }

  #detach(child: Link, parent: Group): void {
    if (!child.parents.includes(parent)) return
    removeFrom(child.parents, parent)
    removeFrom(parent.children, child)
    this.#bytes -= parentBytes
    this.#releaseIfUnused(parent)
  }

  /** Removes the links of a closed group that precede none of its children, or its span if it has no children. */
  #releaseIfUnused(group: Group): void {
    if (group.isOpen || group.heirs.length > 0) return
    if (group.span !== null && group.children.length === 0) this.#removeSpan(group, group.span)
    for (let link = group.links.at(-1); link !== undefined; link = group.links.at(-1)) {
      if (link.event.order < (group.children.at(-1)?.event.order ?? -Infinity)) return
      this.#removeLink(link)
    }
  }

  #removeSpan(heir: Group, { parent }: Span): void {
    if (this.#shared?.get(heir.step)?.groups.delete(heir) !== true) return
    removeFrom(parent.heirs, heir)
    this.#chargeGroup(heir, -1)
    this.#bytes -= spanBytes
    this.#releaseIfUnused(parent)
  }
}

/** The newest child of a group that only this link of the group precedes. */
function lastDependentOf(link: Link): Link | undefined {
  const { links, children } = link.group
  if (links[0] !== link) return undefined
  const until = links[1]?.event.order ?? Infinity
  return children[firstWhere(children, ({ event }) => event.order > until) - 1]
}
