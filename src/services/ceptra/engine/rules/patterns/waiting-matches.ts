import { firstWhere } from '../../search.js'
import type { Draft, Evaluator } from '../evaluator.js'
import { matchBytes } from '../evaluator.js'
import { headOf, keptCountMin, tailOf } from './charges.js'
import { removeFrom } from './lists.js'
import type { StagePlan } from './plan.js'
import type { Limit } from './stage.js'
import { Stage } from './stage.js'
import type { StepValues } from './step-values.js'
import { readValues } from './step-values.js'

/** A match that fires at the end of `within`, unless a forbidden event comes first. Plain data. */
export interface SavedMatch {
  /** The time of its first event. */
  readonly start: number
  /** The values that the forbidding conditions read, as JSON. */
  readonly text: string
  readonly draft: Draft
}

export interface WaitingMatch extends SavedMatch {
  readonly steps: StepValues
  readonly bytes: number
}

/** The matches of one lane that wait whether a forbidden event follows. */
export class WaitingMatches {
  /** Their charge to the budget. */
  bytes = 0
  /** In the order of their deadlines. */
  readonly all: WaitingMatch[] = []
  readonly #plan: StagePlan
  readonly #stage = new Stage<WaitingMatch>()

  constructor(plan: StagePlan) {
    this.#plan = plan
  }

  /** Whether it has too few matches to lose one for its size. */
  get isSmall(): boolean {
    return this.all.length <= keptCountMin
  }

  add({ start, text, draft }: SavedMatch): void {
    const bytes = 256 + 4 * headOf(text) + 2 * tailOf(text) + matchBytes(draft)
    const match = { start, text, draft, steps: readValues(text), bytes }
    this.all.splice(
      firstWhere(this.all, (each) => each.start > start),
      0,
      match,
    )
    this.#stage.add(match)
    this.bytes += bytes
  }

  delete(match: WaitingMatch): void {
    removeFrom(this.all, match)
    this.#stage.delete(match)
    this.bytes -= match.bytes
  }

  /** Deletes the matches that the evaluator's current event forbids. */
  cancel(evaluator: Evaluator, limit: Limit<WaitingMatch>): void {
    const ended = this.#stage.ended(this.#plan.forbidden, evaluator, limit)
    // The limit of a later condition may have dropped a match that an earlier one has found.
    for (const match of ended) if (this.all.includes(match)) this.delete(match)
  }

  /** In the order in which they were added. */
  save(): SavedMatch[] {
    return this.#stage.items.map(({ start, text, draft }) => ({ start, text, draft }))
  }
}
