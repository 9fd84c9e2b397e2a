import type { Bundle, Source } from '../language/bundle.js'
import type { Expression } from '../language/cel.js'
import type { Rule } from '../language/rules.js'
import { isPlainRule } from '../language/rules.js'
import type { FieldReader } from './field-types.js'
import { FieldTypes } from './field-types.js'
import type { HealthOptions, HealthState } from './health.js'
import { Health } from './health.js'
import type { Judgement } from './scope.js'
import { variablesOf } from './scope.js'
import { SeriesChecks } from './series-checks.js'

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
  readonly fields: FieldTypes
  readonly series: SeriesChecks
  readonly #sources = new Map<Expression, Health>()
  readonly #bundle: Bundle

  /** @param onFailure is called while the event is the subject of the expressions. */
  constructor(bundle: Bundle, judgement: Judgement, onFailure: (message: string) => void) {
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
    const readers = bundle.rules.flatMap((rule) => readersOf(rule, judgement))
    const variables = variablesOf(judgement, new Map())
    const watch = (
      expression: Expression | null,
      sees: FieldReader['sees'],
      options: HealthOptions,
    ): void => {
      if (expression === null || !inputs.has(expression)) return
      this.#sources.set(expression, new Health(options))
      readers.push({ expression, subject: options.subject ?? '', sees, variables })
    }
    for (const source of bundle.sources) {
      watch(source.when, 'all', { subject: `source ${source.name}: `, onFailure })
      for (const { name, expression } of source.labels)
        watch(expression, source, { subject: `label ${name}: `, isOptional: true })
      for (const { name, expression } of source.samples)
        watch(expression, source, { subject: `sample ${name}: `, onFailure })
    }
    this.series = new SeriesChecks(bundle.dialect)
    this.fields = new FieldTypes(readers, judgement)
  }

  /** Whether a rule fails for a dropped match, which only time can end. */
  get hasDrops(): boolean {
    return this.rules.some(({ state }) => state.droppedAtMs !== undefined)
  }

  expireDrops(leaderMs: number): void {
    for (const health of this.rules) health.expireDrop(leaderMs)
  }

  ofSource(expression: Expression): Health | undefined {
    return this.#sources.get(expression)
  }

  report(): RuleHealth[] {
    const byExpression = this.fields.report()
    return this.#bundle.rules.map((rule, position) => {
      const own = this.rules[position] as Health
      // A rule without state fires for the same events whatever its lanes are.
      const isStateless = isPlainRule(rule) && !rule.resolves
      const expressions = inputsOf(isStateless ? { ...rule, by: [] } : rule, this.#bundle)
      const inputs = expressions.flatMap((each) => this.#sources.get(each) ?? [])
      const queries = rule.condition.queries.flatMap((at) => this.#bundle.queries[at] ?? [])
      const findings = [
        ...[...conditionsOf(rule), ...expressions].flatMap((each) => byExpression.get(each) ?? []),
        ...queries.flatMap(({ name, query }) => this.series.findingOf(name, query) ?? []),
      ]
      const problem = findings.find(({ isFailing }) => isFailing)?.lastError
      const all = [own, this.partitionKey, ...inputs]
      const failing = all.find(({ isFailing }) => isFailing)
      const { state } = failing ?? all.find((each) => each.state.failed > 0) ?? own
      return {
        name: rule.name,
        evaluated: own.state.evaluated,
        matched: own.state.matched,
        // An event that lacks a field can be in both counts.
        failed: Math.max(totalFailed(all.map((each) => each.state)), totalFailed(findings)),
        lastError:
          failing?.state.lastError ?? problem ?? state.lastError ?? findings[0]?.lastError ?? null,
        isFailing: failing !== undefined || problem !== undefined,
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

const totalFailed = (parts: readonly { readonly failed: number }[]): number =>
  parts.reduce((total, { failed }) => total + failed, 0)

function conditionsOf({ when, unless, sequence }: Rule): Expression[] {
  const { steps = [], forbiddenAfter = [] } = sequence?.pattern ?? {}
  return [
    ...(sequence?.steps ?? [when]),
    ...(unless === null ? [] : [unless.when]),
    ...steps.flatMap(({ forbiddenBefore }) => forbiddenBefore),
    ...forbiddenAfter,
  ]
}

function readersOf(rule: Rule, judgement: Judgement): FieldReader[] {
  const variables = variablesOf(judgement, rule.bindings)
  return conditionsOf(rule).map((expression) => ({
    expression,
    subject: '',
    sees: 'taken',
    variables,
  }))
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
