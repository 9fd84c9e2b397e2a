/** Finds the rules whose lanes would be split across partitions. A rule sees the events of one partition only. */
import type { Bundle } from './bundle.js'
import type { Rule } from './rules.js'

/** Expressions whose value is the key of an event. `source` is none: a shipper's host is its source, but not its key. */
const keyExpression = /^(partition_key|(headers|payload)\.partitionkey)$/

/** One sentence for each rule that combines events which may have different partition keys. */
export function splitRulesOf(bundle: Bundle): string[] {
  const { partitionKey } = bundle
  const keys = partitionKey === null ? impliedKeys(bundle) : [partitionKey]
  return bundle.rules.flatMap((rule) => {
    const split = groupingsOf(rule, bundle).find(({ by }) => !keys.some((key) => by.includes(key)))
    if (split === undefined) return []
    const lanes = split.by.length === 0 ? 'all events' : `events by ${split.by.join(', ')}`
    const remedy =
      partitionKey === null
        ? 'give such events the same partitionkey, and name the label that holds it in bundle.partition_key'
        : `add the partition key ${partitionKey} to its by, or remove bundle.partition_key to evaluate it in each partition`
    return `rule ${rule.name}: ${split.subject} groups ${lanes}, but sees only those of one partition; ${remedy}`
  })
}

const impliedKeys = ({ labels, sources }: Bundle): string[] =>
  labels.filter((label) =>
    sources.every((source) =>
      keyExpression.test(
        source.labels.find(({ name }) => name === label)?.expression.source.trim() ?? '',
      ),
    ),
  )

function groupingsOf(
  rule: Rule,
  { queries, labels }: Bundle,
): { subject: string; by: readonly string[] }[] {
  const ofQueries = queries
    .filter((_, position) => rule.queries.includes(position))
    .map(({ name, query: { by, range } }) => ({
      subject: `its query ${name}`,
      by: by ?? labels.filter((label) => label !== range.item),
    }))
  const hasState = rule.resolves || rule.unless !== null || rule.sequence !== null
  return hasState ? [...ofQueries, { subject: 'it', by: rule.by }] : ofQueries
}
