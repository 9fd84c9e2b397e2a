/** What becomes of an event that arrives behind the watermark. */
import { isPlainRule } from '../language/rules.js'
import type { Arrival } from './arrivals.js'
import { flag } from './arrivals.js'
import type { Event } from './event.js'
import type { LateSamples } from './late-samples.js'
import type { Evaluator, RuleRunner } from './rules/evaluator.js'
import { lateMessage } from './uncounted.js'
import type { Windows } from './windows.js'

/** Whether windows count a sample of an event: within `correction`, or as part of a backlog. */
export function takesSample(
  windows: Windows,
  { time, isDetached }: Arrival,
  watermark: number,
): boolean {
  if (windows.accepts(time, watermark)) return true
  return windows.backlogMs > 0 && (isDetached || windows.acceptsBacklog(time, watermark))
}

/** Evaluates a rule for a late event, or reports that the event is too late for it. */
export function correctRule(
  rule: RuleRunner,
  arrival: Arrival,
  event: Event,
  late: LateSamples,
): void {
  const { evaluator } = rule
  const { clock, uncounted, bundle } = evaluator.context
  const isOver = !areWindowsOpen(evaluator, arrival)
  if (isOver && arrival.has(evaluator.position, flag.denied)) return
  if (!isOver && rule.correct(arrival)) return
  const subject = `rule ${evaluator.rule.name}`
  late.noteRule(evaluator.rule.name, event, clock.watermark)
  uncounted.note(event, 'late', lateMessage(subject, event.time, clock.watermark, bundle.dialect))
  if (evaluator.isFleet) uncounted.remember(event, { subject, cause: 'late' })
}

/** A backlog may still be incomplete, so only a rule that its other events cannot undo is evaluated for it. */
function areWindowsOpen(
  { rule, windows, context, isMonotonic }: Evaluator,
  arrival: Arrival,
): boolean {
  const { watermark } = context.clock
  return isMonotonic && isPlainRule(rule)
    ? windows.every((each) => takesSample(each, arrival, watermark))
    : windows.every((each) => each.accepts(arrival.time, watermark))
}
