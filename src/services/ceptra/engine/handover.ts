/** What a new version takes over from the former one: its lanes, its pending matches, and the events that wait for the watermark. */
import { isPlainRule } from '../language/rules.js'
import type { Rule } from '../language/rules.js'
import type { Arrival, KeptEvent } from './arrivals.js'
import { flag } from './arrivals.js'
import type { LabelValues } from './lanes.js'
import type { Pipeline } from './pipeline.js'
import type { Handover, RuleRunner } from './rules/evaluator.js'
import type { LaneTable } from './rules/lane-table.js'

/** The rule of the former version whose state a rule takes over. With the flag `edits`, its `by` may differ; or its name, if that
 *  name is gone and the condition is the same. */
export function predecessorOf(
  { evaluator }: RuleRunner,
  former: readonly RuleRunner[],
): RuleRunner | undefined {
  const {
    rule,
    context: { bundle },
  } = evaluator
  const find = (fits: (other: Rule) => boolean): RuleRunner | undefined =>
    former.find((each) => fits(each.evaluator.rule))
  if (bundle.dialect.edits !== true)
    return find(({ name, by }) => [name, by].join() === [rule.name, rule.by].join())
  const isRenamed = (other: Rule): boolean =>
    conditionOf(other) === conditionOf(rule) &&
    bundle.rules.every(({ name }) => name !== other.name)
  return find(({ name }) => name === rule.name) ?? find(isRenamed)
}

const conditionOf = ({ when, by, forMs, absentMs, unless, sequence }: Rule): string =>
  JSON.stringify([
    when.source,
    by.toSorted(),
    forMs === null,
    absentMs === null,
    unless?.when.source,
    sequence?.steps.map(({ source }) => source),
  ])

interface Lanes<Lane> {
  readonly runner: RuleRunner
  readonly table: LaneTable<Lane>
}

/** The lanes of a former rule, each under the key that it has in its successor. If `by` has other labels, the successor knows best
 *  about all that it has read, so it gets only the lanes that have been silent since, and of several with one key the newest. */
export function lanesToAdopt<Lane extends { values: LabelValues; last: KeptEvent }>(
  own: Lanes<Lane>,
  former: Lanes<Lane>,
  { from, valuesOf }: Handover,
): { readonly key: string; readonly state: Lane }[] {
  const { evaluator } = own.runner
  const { by } = evaluator.rule
  const { rule, context } = former.runner.evaluator
  if (by.join() === rule.by.join()) return [...former.table.slots]
  // No event would ever belong to a lane that lacks the value of a label, so its alert would stay open.
  if (by.some((label) => !context.bundle.labels.includes(label))) return []
  const lanes = Array.from(former.table.slots, ({ state }) => ({
    key: evaluator.laneOf(valuesOf(state.values)),
    state,
  }))
  if (by.toSorted().join() === rule.by.toSorted().join()) return lanes
  lanes.sort((a, b) => a.state.last.time - b.state.last.time)
  const newest = new Map(lanes.map((lane) => [lane.key, lane]))
  return [...newest.values()].filter(
    ({ key, state }) => state.last.index < from && own.table.get(key) === undefined,
  )
}

/** A shorter deadline may have passed while the new version was staged and emitted nothing, so the former one fires such a match. */
export function fireOverdueMatches({ evaluator: { rule } }: RuleRunner, former: RuleRunner): void {
  const withinMs = deadlineMsOf(rule)
  if (withinMs < deadlineMsOf(former.evaluator.rule)) former.fireOlderThan?.(withinMs)
}

/** How long a match waits for an event that would prevent it. */
function deadlineMsOf(rule: Rule): number {
  const { unless, sequence } = rule
  if (sequence !== null)
    return (sequence.pattern?.forbiddenAfter.length ?? 0) > 0 ? sequence.withinMs : 0
  return isPlainRule(rule) ? 0 : (unless?.withinMs ?? Infinity)
}

/** Keeps what the former version fired for waiting events. A legacy version evaluated every event at its arrival. */
export function takeOverAlerts(
  runners: readonly RuleRunner[],
  waiting: readonly Arrival[],
  former: Pipeline,
): void {
  const firing = new Set(former.ongoing().map(({ rule, lane }) => `${rule.name}\0${lane}`))
  for (const runner of runners) {
    const { evaluator } = runner
    const { name, resolves } = evaluator.rule
    const { dialect, rules } = former.bundle
    const isDone = !resolves && dialect.legacy && rules.some((rule) => rule.name === name)
    for (const arrival of waiting) {
      const key = `${name}\0${evaluator.laneOf(arrival.values)}`
      if (isDone || (resolves && firing.has(key))) runner.takeOver?.(arrival)
    }
  }
}

interface Waiting {
  readonly runner: RuleRunner
  readonly arrivals: readonly Arrival[]
}

/** A staged version emits nothing, so a waiting event has had its alert only if the former version announced it. */
export function adoptAnnouncements({ runner, arrivals }: Waiting, former: Waiting): void {
  const keyOf = ({ index, offset }: Arrival): string => `${index} ${offset}`
  const known = new Map(former.arrivals.map((arrival) => [keyOf(arrival), arrival]))
  for (const arrival of arrivals) {
    const same = known.get(keyOf(arrival))
    if (same?.has(former.runner.evaluator.position, flag.announced) === true) {
      arrival.mark(runner.evaluator.position, flag.announced)
    } else arrival.unmark(runner.evaluator.position, flag.announced)
  }
}
