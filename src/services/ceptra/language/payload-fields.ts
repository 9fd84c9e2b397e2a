/** Which fields of an event's payload the expressions of a bundle read, and how. */
import type { ASTNode } from '@marcbachmann/cel-js'
import { nodes } from './analysis.js'
import type { Bundle } from './bundle.js'

export interface PayloadField {
  readonly path: readonly string[]
  /** An expression tests for it with `has` or `coalesce`. */
  readonly isOptional: boolean
  /** It is a sample, an operand of arithmetic, or compared with a number. */
  readonly isNumber: boolean
  readonly isLabel: boolean
}

export function payloadFields(bundles: readonly Bundle[]): PayloadField[] {
  const sources = bundles.flatMap((bundle) => bundle.sources)
  const all = [...nodes([sources, bundles.map(({ rules }) => rules)])]
  const keysOf = (found: readonly ASTNode[]): Set<string> =>
    new Set(found.map((node) => JSON.stringify(pathOf(node))))
  const samples = sources.flatMap((source) =>
    source.samples.map(({ expression }) => expression.ast),
  )
  const numbers = keysOf([...samples, ...all.flatMap(numericOperands)])
  const labels = keysOf([...nodes(sources.map((source) => source.labels))])
  const guarded = all.filter(
    ({ op, args }) => op === 'call' && ['has', 'coalesce'].includes(args[0]),
  )
  const optional = keysOf([...nodes(guarded)])
  const paths = [...keysOf(all)].map((key) => JSON.parse(key) as string[] | null)
  return paths.flatMap((path) => {
    const key = JSON.stringify(path)
    const isOuter = paths.some((other) => JSON.stringify(other?.slice(0, -1)) === key)
    if (path === null || path.length === 0 || isOuter) return []
    const isOptional = path.some((_, last) => optional.has(JSON.stringify(path.slice(0, last + 1))))
    return { path, isOptional, isNumber: numbers.has(key), isLabel: labels.has(key) }
  })
}

/** `['a', 'b']` for `payload.a["b"]`; null for any other expression. */
function pathOf({ op, args }: ASTNode): string[] | null {
  if (op === 'id') return args === 'payload' ? [] : null
  if (op !== '.' && op !== '[]') return null
  const [target, key] = args
  const name = typeof key === 'string' ? key : key.op === 'value' ? key.args : null
  const outer = pathOf(target)
  return outer === null || typeof name !== 'string' ? null : [...outer, name]
}

function numericOperands({ op, args }: ASTNode): ASTNode[] {
  if (op === 'call') return ['min', 'max', 'clamp', 'safe_div'].includes(args[0]) ? args[1] : []
  if (!['-', '*', '/', '%', '+', '<', '<=', '>', '>=', '==', '!='].includes(op)) return []
  const operands = args as ASTNode[]
  return '-*/%'.includes(op) || operands.some(isNumeric) ? operands : []
}

/** A literal number, or the value of a query. */
const isNumeric = ({ op, args }: ASTNode): boolean =>
  op === '-_' ||
  (op === '.' && args[1] === 'value' && pathOf(args[0]) === null) ||
  (op === 'value' && (typeof args === 'number' || typeof args === 'bigint'))
