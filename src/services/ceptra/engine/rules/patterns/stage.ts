import type { Expression } from '../../../language/cel.js'
import type { Equality, Guard, Path } from '../../../language/step-reads.js'
import { equalitiesOf, guardsOf, stepPathsOf } from '../../../language/step-reads.js'
import { valueAt } from '../../health.js'
import type { Evaluator } from '../evaluator.js'
import { addTo, appended, removeFrom } from './lists.js'
import type { StepValues } from './step-values.js'

/** A condition of a sequence, with what it reads of earlier steps. */
export interface Condition {
  readonly expression: Expression
  readonly paths: readonly Path[]
  readonly equalities: readonly Equality[]
  readonly guards: readonly Guard[]
}

export const conditionOf = (expression: Expression): Condition => ({
  expression,
  paths: stepPathsOf(expression),
  equalities: equalitiesOf(expression.ast),
  guards: guardsOf(expression.ast),
})

/** Something that waits for an event, with the values that its conditions read. */
interface Waiter {
  readonly steps: StepValues
  /** `steps` as JSON. */
  readonly text: string
}

/** Drops the candidates that an event cannot be tested against. @returns the others. */
export type Limit<Item> = (candidates: readonly Item[]) => readonly Item[]

/** What items are looked up by: their text, or the values that a condition compares. */
type Lookup = Condition | 'text'

/** Fewer items are searched without an index, because most lanes are small and an index takes memory. */
const indexedCountMin = 4

/** What waits at one point of a sequence in one lane. A condition such as `payload.order == steps.placed.payload.order` finds its
 *  candidates in a hash index, so the cost of an event does not grow with the number of open orders. */
export class Stage<Item extends Waiter> {
  /** In the order of their arrival, as is each list of an index. */
  items: Item[] = []
  /** Each index is built by the first search that needs it. A search gives the same result without one. */
  #indexes: Map<Lookup, Map<string, Item[]>> | null = null

  add(item: Item): void {
    this.items = appended(this.items, item)
    for (const [lookup, index] of this.#indexes ?? []) addTo(index, keyOf(item, lookup), item)
  }

  delete(item: Item): void {
    removeFrom(this.items, item)
    if (this.items.length === 0) this.#indexes = null
    for (const [lookup, index] of this.#indexes ?? []) {
      const key = keyOf(item, lookup)
      const list = index.get(key) ?? []
      removeFrom(list, item)
      if (list.length === 0) index.delete(key)
    }
  }

  withText(text: string): Item | undefined {
    return this.#find('text', text)[0]
  }

  /** The items for which the evaluator's current event meets one of the conditions that end them. */
  ended(conditions: readonly Condition[], evaluator: Evaluator, limit: Limit<Item>): Item[] {
    let found: Item[] = []
    for (const condition of conditions) {
      const items = this.#meeting(condition, evaluator, limit)
      found = found.length === 0 ? items : [...new Set([...found, ...items])]
    }
    return found
  }

  /** The items that the evaluator's current event extends. They stay for the next event, so they count toward the limit even if
   *  one test finds them all. */
  extended(condition: Condition, evaluator: Evaluator, limit: Limit<Item>): readonly Item[] {
    const items = this.#meeting(condition, evaluator, limit)
    return condition.paths.length === 0 ? limit(items) : items
  }

  /** Whether there are items, and the evaluator's current event meets a condition that reads none of their steps. */
  isMetByAll({ expression }: Condition, evaluator: Evaluator): boolean {
    return this.items.length > 0 && evaluator.test(expression) === true
  }

  #meeting(condition: Condition, evaluator: Evaluator, limit: Limit<Item>): Item[] {
    const { expression, paths } = condition
    if (paths.length === 0) return this.isMetByAll(condition, evaluator) ? [...this.items] : []
    const first = this.items[0]
    if (first === undefined) return []
    const candidates = limit(this.#candidates(condition, evaluator))
    // Without a candidate one item is still tested, so that the rule's health shows a missing field.
    return (candidates.length === 0 ? [first] : candidates).filter(({ steps }) => {
      evaluator.bindSteps(steps)
      return evaluator.test(expression) === true
    })
  }

  #candidates(condition: Condition, evaluator: Evaluator): readonly Item[] {
    const { equalities, guards } = condition
    if (this.items.length === 1) return this.items
    if (guards.some(({ path, text }) => evaluator.valueAt(path) !== text)) return []
    if (equalities.length === 0) return this.items
    const values = equalities.map(({ ofEvent }) => evaluator.valueAt(ofEvent))
    return this.#find(condition, keyOfValues(values))
  }

  #find(lookup: Lookup, key: string): readonly Item[] {
    if (this.items.length < indexedCountMin)
      return this.items.filter((item) => keyOf(item, lookup) === key)
    this.#indexes ??= new Map()
    let index = this.#indexes.get(lookup)
    if (index === undefined) {
      index = new Map()
      for (const item of this.items) addTo(index, keyOf(item, lookup), item)
      this.#indexes.set(lookup, index)
    }
    return index.get(key) ?? []
  }
}

function keyOf({ steps, text }: Waiter, lookup: Lookup): string {
  if (lookup === 'text') return text
  return keyOfValues(lookup.equalities.map(({ ofSteps }) => valueAt({ steps }, ofSteps)))
}

/** Values that are equal in CEL have the same key. Lists, objects and missing values share one. */
const keyOfValues = (values: readonly unknown[]): string =>
  JSON.stringify(values.map((value) => (typeof value === 'object' ? null : value)))
