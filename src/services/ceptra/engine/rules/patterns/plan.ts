import type { Rule } from '../../../language/rules.js'
import type { Pattern } from '../../../language/sequence.js'
import { stepPathsOf } from '../../../language/step-reads.js'
import type { Condition } from './stage.js'
import { conditionOf } from './stage.js'
import type { Selection } from './step-values.js'
import { selectionOf } from './step-values.js'

/** What the runs of a sequence must keep and test. */
export interface Plan {
  /** One for each step. */
  readonly stages: readonly StagePlan[]
  /** The parts of a named event that are read once its run is a match. */
  readonly kept: Selection
}

/** What follows a step of a sequence, up to the next step or the end of `within`. */
export interface StagePlan {
  /** The name of the step that was matched. */
  readonly name: string | null
  /** The condition of the next step; empty after the last step. */
  readonly advancing: readonly Condition[]
  readonly forbidden: readonly Condition[]
  /** Whether only the very next event can match the next step. */
  readonly isNext: boolean
  /** The parts of `steps` that the conditions of this stage and of later ones read. */
  readonly selection: Selection
  /** Whether all runs share the events of the step that was matched. See shared-step.ts. */
  readonly isShared: boolean
}

export function planOf(rule: Rule, { steps, forbiddenAfter, keepsOverlaps }: Pattern): Plan {
  const conditions = steps.map((_, position) => {
    const next = steps[position + 1]
    return {
      advancing: next === undefined ? [] : [conditionOf(next.when)],
      forbidden: (next?.forbiddenBefore ?? forbiddenAfter).map(conditionOf),
    }
  })
  const stages = conditions.map((own, position): StagePlan => {
    const all = conditions.slice(position).flatMap((each) => Object.values(each).flat())
    const paths = all.flatMap((condition) => condition.paths)
    const name = steps[position]?.name ?? null
    const isNext = steps[position + 1]?.isNext === true
    const isMiddle = position > 0 && position < steps.length - 1
    const isIndependent =
      conditions[position - 1]?.advancing[0]?.paths.length === 0 &&
      !paths.some(([, step]) => name !== null && (step ?? name) === name)
    // Beside `next`, every event closes the groups, so they never have many events.
    const isAdjacent = isNext || steps[position]?.isNext === true
    const isShared = keepsOverlaps && isMiddle && isIndependent && !isAdjacent
    return { ...own, name, isNext, selection: selectionOf(paths, 1), isShared }
  })
  const templates = [...rule.labels, ...rule.annotations].flatMap(({ parts }) => parts)
  const readAtMatch = [
    ...forbiddenAfter,
    ...rule.payload.map(({ expression }) => expression),
    ...templates.filter((part) => typeof part !== 'string'),
  ]
  return { stages, kept: selectionOf(readAtMatch.flatMap(stepPathsOf), 2) }
}
