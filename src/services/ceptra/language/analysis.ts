import type { ASTNode } from '@marcbachmann/cel-js'
import type { Query } from './promql.js'

/** How a number changes when its windows gain a sample. */
type Trend = 'fixed' | 'rises' | 'falls' | 'unknown'

/** The query that an expression names as `alias["name"]`. */
type Lookup = (alias: string, name: string) => Query | undefined

/** Whether a true condition stays true when its windows gain samples, as `count >= 3` does. A delayed event cannot undo such a
 *  match, and an expiring sample cannot cause one. Sums count as rising: the engine checks that their samples are not negative. */
export function isMonotonic(node: ASTNode, lookup: Lookup): boolean {
  if (!readsQuery(node, lookup)) return true
  const { op, args } = node
  if (op === '&&' || op === '||') return args.every((side) => isMonotonic(side, lookup))
  if (op === '.' && args[1] === 'has_value') {
    const query = queryOf(args[0], lookup)
    return query !== undefined && query.aggregation !== 'topk'
  }
  if (op !== '>' && op !== '>=' && op !== '<' && op !== '<=') return false
  const difference = join(trendOf(args[0], lookup), opposite(trendOf(args[1], lookup)))
  return difference === (op.startsWith('>') ? 'rises' : 'falls')
}

/** Whether a query counts or adds up, so that an empty window amounts to zero. */
export const isCumulative = ({ aggregation, range }: Query): boolean =>
  aggregation === 'count' || /^(count|sum|distinct|rate|increase)/.test(range.fn)

function trendOf(node: ASTNode, lookup: Lookup): Trend {
  if (!readsQuery(node, lookup)) return 'fixed'
  const { op, args } = node
  switch (op) {
    case '.':
      return args[1] === 'value' ? trendOfQuery(queryOf(args[0], lookup)) : 'unknown'
    case '+':
      return join(trendOf(args[0], lookup), trendOf(args[1], lookup))
    case '-':
      return join(trendOf(args[0], lookup), opposite(trendOf(args[1], lookup)))
    case '*':
    case '/':
      if (literalOf(args[1]) > 0) return trendOf(args[0], lookup)
      return op === '*' && literalOf(args[0]) > 0 ? trendOf(args[1], lookup) : 'unknown'
    case 'call':
      return args[0] === 'coalesce' ? trendOfCoalesce(args[1], lookup) : 'unknown'
    default:
      return 'unknown'
  }
}

/** `coalesce(count, 0)` rises like the count. */
function trendOfCoalesce([first, second]: readonly ASTNode[], lookup: Lookup): Trend {
  if (first?.op !== '.' || second === undefined || literalOf(second) !== 0) return 'unknown'
  const query = queryOf(first.args[0], lookup)
  return query !== undefined && isCumulative(query) ? trendOf(first, lookup) : 'unknown'
}

function trendOfQuery(query: Query | undefined): Trend {
  if (query === undefined || query.range.offsetMs > 0) return 'unknown'
  const { aggregation, range } = query
  if (aggregation === 'count') return 'rises'
  if (range.fn === 'min_over_time') return (aggregation ?? 'min') === 'min' ? 'falls' : 'unknown'
  if (range.fn === 'max_over_time') return (aggregation ?? 'max') === 'max' ? 'rises' : 'unknown'
  const isTotal = /^(count|sum|distinct)/.test(range.fn)
  return isTotal && [null, 'sum', 'max'].includes(aggregation) ? 'rises' : 'unknown'
}

function join(a: Trend, b: Trend): Trend {
  if (a === 'fixed') return b
  return b === 'fixed' || a === b ? a : 'unknown'
}

const opposite = (trend: Trend): Trend =>
  (({ rises: 'falls', falls: 'rises', fixed: 'fixed', unknown: 'unknown' }) as const)[trend]

/** NaN for anything but a literal number. */
const literalOf = ({ op, args }: ASTNode): number =>
  op === 'value' && (typeof args === 'number' || typeof args === 'bigint') ? Number(args) : NaN

const readsQuery = (node: ASTNode, lookup: Lookup): boolean =>
  [...nodes(node)].some((each) => queryOf(each, lookup) !== undefined)

function queryOf(node: ASTNode, lookup: Lookup): Query | undefined {
  const member = memberOf(node)
  return member === null ? undefined : lookup(...member)
}

/** The variable and the key of `a.b` or `a["b"]`. */
function memberOf({ op, args }: ASTNode): [string, string] | null {
  if ((op !== '.' && op !== '[]') || args[0].op !== 'id') return null
  const [target, key] = args
  const name = typeof key === 'string' ? key : key.op === 'value' ? key.args : null
  return typeof name === 'string' ? [target.args, name] : null
}

/** Whether an expression names one of some variables. */
export const readsVariable = (node: ASTNode, names: readonly string[]): boolean =>
  [...nodes(node)].some(({ op, args }) => op === 'id' && names.includes(args))

/** The keys that an expression reads as `variable.key` or `variable["key"]`. */
export const keysNamed = (node: ASTNode, variable: string): string[] =>
  [...nodes(node)].map(memberOf).flatMap((member) => (member?.[0] === variable ? member[1] : []))

export const labelsNamed = (node: ASTNode): string[] => keysNamed(node, 'labels')

/** Those of a bundle's labels that an expression may read. */
export function labelsRead(node: ASTNode, labels: readonly string[]): readonly string[] {
  const all = [...nodes(node)]
  const named = labelsNamed(node)
  const uses = all.filter(({ op, args }) => (op === '.' ? args[1] : args) === 'labels')
  return uses.length > named.length ? labels : labels.filter((label) => named.includes(label))
}

/** All nodes of a parsed expression, those that macros were expanded to included. */
export function* nodes(value: unknown, seen = new Set<unknown>()): Generator<ASTNode> {
  if (typeof value !== 'object' || value === null || seen.has(value)) return
  seen.add(value)
  if (Array.isArray(value)) {
    for (const item of value as unknown[]) yield* nodes(item, seen)
    return
  }
  if ('op' in value && 'args' in value) {
    yield value as ASTNode
    yield* nodes(value.args, seen)
  } else {
    for (const part of Object.values(value)) yield* nodes(part, seen)
  }
}
