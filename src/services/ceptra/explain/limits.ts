import type { Pipeline } from '../engine/pipeline.js'
import { ExpressionError } from '../language/cel.js'
import type { Expression, Expressions } from '../language/cel.js'
import { Metric } from '../language/metric.js'
import type { Readings } from '../language/metric.js'
import type { Rule } from '../language/rules.js'
import { conjuncts } from './parts.js'

/** The two sides of a comparison in a rule. */
export interface Standing {
  /** The query that is compared. */
  readonly query: string
  readonly value: number
  readonly limit: number
  /** 1 at the limit, more beyond it. */
  readonly share: number
}

/** The lane of a rule that is nearest to firing. */
export interface RuleStanding {
  readonly bundle: string
  readonly rule: string
  readonly lanes: number
  /** Null when the rule compares no query, or no lane has the values. */
  readonly nearest: (Standing & { readonly lane: string }) | null
}

interface Comparison {
  readonly query: string
  readonly value: Expression
  readonly limit: Expression
  readonly isUpper: boolean
}

/** Events wait while the lanes of a rule are searched. */
export const searchedLanesMax = 2_000
const compiled = new WeakMap<Rule, readonly Comparison[]>()

/** Reads the windows as they are now, and changes nothing that is judged or saved. */
export function nearestLane({ bundle, clock, queries }: Pipeline, rule: Rule): RuleStanding {
  const [finest] = rule.queries
    .flatMap((at) => queries[at]?.lanes ?? [])
    .sort((a, b) => b.size - a.size)
  const now = Math.max(clock.newest, clock.watermark)
  let nearest: RuleStanding['nearest'] = null
  for (const values of finest?.labelValues(searchedLanesMax) ?? []) {
    const labels = Object.fromEntries(bundle.labels.map((name, at) => [name, values[at] ?? '']))
    const all = standingsOf(rule, {
      labels,
      read: (at) => queries[at]?.read(values, now, clock.watermark),
    })
    if (!all.every((each) => each !== null)) continue
    // All comparisons must hold, so the one that is furthest from its limit decides.
    const [furthest] = all.sort((a, b) => a.share - b.share)
    if (furthest !== undefined && furthest.share > (nearest?.share ?? -1)) {
      nearest = { ...furthest, lane: rule.by.map((name) => labels[name]).join(', ') }
    }
  }
  return { bundle: bundle.name, rule: rule.name, lanes: finest?.size ?? 0, nearest }
}

/** One for each comparison of a query in the rule's condition; null where a side has no number. */
export function standingsOf(rule: Rule, readings: Readings): (Standing | null)[] {
  const scope: Record<string, object> = { labels: readings.labels }
  for (const [alias, queries] of rule.bindings) {
    scope[alias] = Object.fromEntries(
      [...queries].map(([name, at]) => [name, new Metric(readings, at)]),
    )
  }
  return comparisonsOf(rule).map(({ query, isUpper, ...sides }) => {
    const [value, limit] = [Number(sides.value.attempt(scope)), Number(sides.limit.attempt(scope))]
    if (!Number.isFinite(value + limit)) return null
    return { query, value, limit, share: isUpper ? shareOf(value, limit) : shareOf(limit, value) }
  })
}

/** Without a positive end there is no scale: it is passed, or not. */
const shareOf = (part: number, end: number): number =>
  end > 0 ? Math.max(0, part / end) : Number(part > end)

function comparisonsOf(rule: Rule): readonly Comparison[] {
  const known = compiled.get(rule)
  if (known !== undefined) return known
  const { expressions } = rule
  const found = conjuncts(rule.when.source).flatMap((source) => comparisonIn(source, expressions))
  compiled.set(rule, found)
  return found
}

function comparisonIn(source: string, expressions: Expressions): Comparison[] {
  const [, before = '', sign, after = ''] = /^([^<>|?]+)([<>])=?([^<>|?]+)$/.exec(source) ?? []
  try {
    const [left, right] = [expressions.compile(before), expressions.compile(after)]
    const [value, limit] = left.references.length > 0 ? [left, right] : [right, left]
    const isUpper = (sign === '>') === (value === left)
    return value.references.slice(0, 1).map(({ query }) => ({ query, value, limit, isUpper }))
  } catch (error) {
    // The halves are no expressions when there is no sign, or it stands within brackets or quotes.
    if (error instanceof ExpressionError) return []
    throw error
  }
}
