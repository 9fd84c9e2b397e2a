// Most rules read only queries, and most events feed few of those. Such a rule cannot become true at an event that gives its
// windows no sample: if the passing of time makes it true, a timer finds that. It can only match again, while it is still true.
import { labelsRead } from '../../language/analysis.js'
import type { Arrival } from '../arrivals.js'
import { finite } from '../clock.js'
import type { Windows } from '../windows.js'
import type { Evaluator, RuleRunner } from './evaluator.js'

interface Candidate {
  readonly runner: RuleRunner
  readonly evaluator: Evaluator
  readonly seesAllEvents: boolean
  /** How long a sample stays in its windows, at most. */
  readonly reachMs: number
  /** The number of the last selection whose event fed it. */
  fedIn: number
}

/** Selects the rules that an event can affect. Versions that are not `isolated` evaluate all. */
export class RuleSelector {
  readonly #all: readonly RuleRunner[]
  readonly #candidates: readonly Candidate[]
  /** By the position of the windows that they read. */
  readonly #readers: Candidate[][] = []
  readonly #windowsFedBy: (arrival: Arrival) => readonly Windows[]
  #selection = 0

  constructor(
    rules: readonly RuleRunner[],
    windowsFedBy: (arrival: Arrival) => readonly Windows[],
  ) {
    this.#all = rules
    this.#windowsFedBy = windowsFedBy
    this.#candidates = rules.map((runner) => ({
      runner,
      evaluator: runner.evaluator,
      seesAllEvents: !dependsOnSamplesOnly(runner.evaluator),
      reachMs: Math.max(0, ...runner.evaluator.windows.map(reachOf)),
      fedIn: 0,
    }))
    for (const candidate of this.#candidates.filter(({ seesAllEvents }) => !seesAllEvents)) {
      for (const { position } of candidate.evaluator.windows)
        (this.#readers[position] ??= []).push(candidate)
    }
  }

  /** @param passedMs the highest watermark so far. @returns the rules in the order of the bundle. */
  select(arrival: Arrival, passedMs: number): readonly RuleRunner[] {
    if (this.#readers.length === 0) return this.#all
    const { time } = arrival
    const selection = ++this.#selection
    for (const { position } of this.#windowsFedBy(arrival)) {
      for (const candidate of this.#readers[position] ?? []) {
        candidate.fedIn = selection
        // The sample also changes later windows, whose events have been evaluated without it.
        if (time < passedMs) candidate.evaluator.noteTrue(time)
      }
    }
    const selected: RuleRunner[] = []
    for (const { runner, evaluator, seesAllEvents, reachMs, fedIn } of this.#candidates) {
      if (seesAllEvents || fedIn === selection) selected.push(runner)
      else if (time <= evaluator.lastTrueAt + reachMs && runner.mayMatchAgain?.(arrival) === true) {
        selected.push(runner)
      }
    }
    return selected
  }

  /** Whether the last selection has a rule only because it may still be true. Its event may have skipped the rule on arrival. */
  isRepetition({ evaluator }: RuleRunner): boolean {
    const { seesAllEvents, fedIn } = this.#candidates[evaluator.position] as Candidate
    return !seesAllEvents && fedIn !== this.#selection
  }

  save(): (number | null)[] {
    return this.#all.map(({ evaluator }) => finite(evaluator.lastTrueAt))
  }

  load(times: readonly (number | null)[]): void {
    for (const { evaluator } of this.#all)
      evaluator.lastTrueAt = times[evaluator.position] ?? -Infinity
  }
}

const reachOf = ({ windowMs, window }: Windows): number => windowMs + window.paneMs

/** Whether a rule has the lanes of each of its queries, and only their samples can make it true. */
function dependsOnSamplesOnly(evaluator: Evaluator): boolean {
  const { rule, windows, context } = evaluator
  const { dialect, labels } = context.bundle
  const { readsEvent, readsTime } = rule.condition
  if (dialect.isolated !== true || windows.length === 0 || readsEvent || readsTime) return false
  if ((rule.absentMs ?? rule.sequence ?? rule.unless ?? rule.forgetMs) !== null) return false
  // A query with an offset gets its first value once the bundle is old enough, and no timer marks that moment.
  if (windows.some(({ named }) => named.query.range.offsetMs > 0)) return false
  const laneLabels = [...rule.by, ...rule.condition.labels]
  const hasSameLanes = rule.condition.queries
    .flatMap((position) => context.queries[position]?.query ?? [])
    .every(
      ({ aggregation, by }) =>
        aggregation !== 'topk' && laneLabels.every((label) => (by ?? labels).includes(label)),
    )
  return (
    hasSameLanes && labelsRead(rule.when.ast, labels).length === 0 && !evaluator.holdsWhenEmpty()
  )
}
