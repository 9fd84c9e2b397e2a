/** What a new version takes over from the former one about the events that still wait for the watermark. */
import type { Arrival } from './arrivals.js'
import { flag } from './arrivals.js'
import type { Pipeline } from './pipeline.js'
import type { RuleRunner } from './rules/evaluator.js'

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
