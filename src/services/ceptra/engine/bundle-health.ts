import type { Bundle, Source } from '../language/bundle.js'
import type { Expression } from '../language/cel.js'
import type { Rule } from '../language/rules.js'
import type { HealthOptions, HealthState } from './health.js'
import { Health } from './health.js'

/** Whether a rule can work, for reports. Its failures include those of the source expressions that feed it. */
export interface RuleHealth {
  readonly name: string
  readonly evaluated: number
  readonly matched: number
  readonly failed: number
  readonly lastError: string | null
  /** Whether it is failing now. */
  readonly isFailing: boolean
}

/** The health of every rule of a bundle, and of the expressions of its sources that rules depend on. */
export class BundleHealth {
  /** By the position of the rule. */
  readonly rules: readonly Health[]
  /** Fails when events are routed by another key than the bundle declares. */
  readonly partitionKey = new Health({ subject: 'partition_key: ' })
  readonly #sources = new Map<Expression, Health>()
  readonly #bundle: Bundle

  /** @param onFailure is called while the event is the subject of the expressions. */
  constructor(bundle: Bundle, onFailure: (message: string) => void) {
    this.#bundle = bundle
    this.rules = bundle.rules.map(
      ({ name }) =>
        new Health({
          onFailure: (message) => {
            onFailure(`rule ${name}: ${message}`)
          },
        }),
    )
    const inputs = new Set(bundle.rules.flatMap((rule) => inputsOf(rule, bundle)))
    const watch = (expression: Expression | null, options: HealthOptions): void => {
      if (expression !== null && inputs.has(expression))
        this.#sources.set(expression, new Health(options))
    }
    for (const { name: source, when, labels, samples } of bundle.sources) {
      watch(when, { subject: `source ${source}: `, onFailure })
      for (const { name, expression } of labels)
        watch(expression, { subject: `label ${name}: `, isOptional: true })
      for (const { name, expression } of samples)
        watch(expression, { subject: `sample ${name}: `, onFailure })
    }
  }

  ofSource(expression: Expression): Health | undefined {
    return this.#sources.get(expression)
  }

  report(): RuleHealth[] {
    return this.#bundle.rules.map((rule, position) => {
      const own = this.rules[position] as Health
      const inputs = inputsOf(rule, this.#bundle).flatMap((each) => this.#sources.get(each) ?? [])
      const all = [own, this.partitionKey, ...inputs]
      const failing = all.find(({ isFailing }) => isFailing)
      const { state } = failing ?? all.find((each) => each.state.failed > 0) ?? own
      return {
        name: rule.name,
        evaluated: own.state.evaluated,
        matched: own.state.matched,
        failed: all.reduce((total, each) => total + each.state.failed, 0),
        lastError: state.lastError,
        isFailing: failing !== undefined,
      }
    })
  }

  save(): HealthState[] {
    return this.#all.map(({ state }) => state)
  }

  load(states: readonly HealthState[]): void {
    const all = this.#all
    for (const [position, state] of states.entries()) all[position]?.load(state)
  }

  get #all(): Health[] {
    return [this.partitionKey, ...this.rules, ...this.#sources.values()]
  }
}

/** The expressions of sources that a rule depends on. */
function inputsOf(rule: Rule, { queries, sources }: Bundle): Expression[] {
  const ranges = rule.queries.flatMap((position) => queries[position]?.query.range ?? [])
  const metrics = ranges.map(({ metric }) => metric)
  const labels = [
    ...rule.by,
    ...rule.condition.labels,
    ...ranges.flatMap(({ item, matchers }) => [item, ...matchers.map(({ label }) => label)]),
  ]
  const feeds = ({ samples }: Source): boolean =>
    metrics.length === 0 || samples.some(({ name }) => metrics.includes(name))
  return sources
    .filter(feeds)
    .flatMap((source) => [
      ...(source.when === null ? [] : [source.when]),
      ...source.samples.flatMap((each) => (metrics.includes(each.name) ? each.expression : [])),
      ...source.labels.flatMap((each) => (labels.includes(each.name) ? each.expression : [])),
    ])
}
