/** What rules need when one sender is far behind another. */
import type { Arrival } from '../arrivals.js'
import { flag } from '../arrivals.js'
import type { RuleRunner } from './evaluator.js'

/** Keeps an event that the watermark has gone back to from the rules that could fire falsely for it. A window that other senders
 *  share has freed their older samples, and would look nearly empty.
 *  @param passed the highest watermark so far. */
export function denyForgotten(
  rules: readonly RuleRunner[],
  arrival: Arrival,
  passed: number,
): void {
  const { time, values } = arrival
  for (const rule of rules) {
    const { evaluator } = rule
    const { latenessMs } = evaluator.context.bundle.time
    const isThinned =
      !evaluator.isMonotonic &&
      evaluator.windows.some(
        (each) => !each.accepts(time, passed) && each.hasSampleAfter(values, time + latenessMs),
      )
    if (!isThinned && rule.hasForgotten?.(arrival, passed) !== true) continue
    arrival.mark(evaluator.position, flag.denied)
    evaluator.noteOvertaken(arrival)
  }
}

/** Runs the timers that precede an event in its own lanes. */
export function expireLanes(rules: readonly RuleRunner[], { values, time }: Arrival): void {
  for (const { evaluator, tables } of rules) {
    for (const table of tables) table.expireBefore(evaluator.laneOf(values), time)
  }
}
