/** Which fields of an event's payload the expressions of a bundle read, and how. */
import type { ASTNode } from '@marcbachmann/cel-js'
import { nodes } from './analysis.js'
import type { Bundle } from './bundle.js'
import type { Expression } from './cel.js'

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
  const numbers = keysOf([...samples, ...all.flatMap(numericOperands)].flatMap(alternativesOf))
  const labels = keysOf([...nodes(sources.map((source) => source.labels))])
  const optional = keysOf([...nodes(all.filter(isGuard))])
  const paths = [...keysOf(all)].map((key) => JSON.parse(key) as string[] | null)
  return paths.flatMap((path) => {
    const key = JSON.stringify(path)
    const isOuter = paths.some((other) => JSON.stringify(other?.slice(0, -1)) === key)
    if (path === null || path.length === 0 || isOuter) return []
    const isOptional = path.some((_, last) => optional.has(JSON.stringify(path.slice(0, last + 1))))
    return { path, isOptional, isNumber: numbers.has(key), isLabel: labels.has(key) }
  })
}

const requiredByExpression = new WeakMap<Expression, readonly string[][]>()

/** The fields of events that an expression reads outside `has` and `coalesce`, each as a path that begins with its variable. */
export function requiredPaths(expression: Expression): readonly (readonly string[])[] {
  const known = requiredByExpression.get(expression)
  if (known !== undefined) return known
  const all = [...nodes(expression.ast)]
  const guarded = new Set(nodes(all.filter(isGuard)))
  const members = all.filter((node) => !guarded.has(node) && variablePathOf(node) !== null)
  const inner = new Set(members.flatMap(({ args }) => [...nodes(args)]))
  const paths = members
    .filter((node) => !inner.has(node))
    .map((node) => variablePathOf(node) ?? [])
    .filter(([variable = '']) => ['payload', 'headers', 'steps'].includes(variable))
  requiredByExpression.set(expression, paths)
  return paths
}

const isGuard = ({ op, args }: ASTNode): boolean =>
  op === 'call' && ['has', 'coalesce'].includes(args[0])

/** `['a', 'b']` for `payload.a["b"]`; null for any other expression. */
function pathOf(node: ASTNode): string[] | null {
  const path = variablePathOf(node)
  return path?.[0] === 'payload' ? path.slice(1) : null
}

/** `['payload', 'a']` for `payload.a`; null for anything but a variable or one of its fields. */
export function variablePathOf({ op, args }: ASTNode): string[] | null {
  if (op === 'id') return [args]
  if (op !== '.' && op !== '[]') return null
  const [target, key] = args
  const name = typeof key === 'string' ? key : key.op === 'value' ? key.args : null
  const outer = variablePathOf(target)
  return outer === null || typeof name !== 'string' ? null : [...outer, name]
}

function numericOperands({ op, args }: ASTNode): ASTNode[] {
  if (op === 'call') return ['min', 'max', 'clamp', 'safe_div'].includes(args[0]) ? args[1] : []
  if (!['-', '*', '/', '%', '+', '<', '<=', '>', '>=', '==', '!='].includes(op)) return []
  const operands = args as ASTNode[]
  return '-*/%'.includes(op) || operands.some(isNumeric) ? operands : []
}

/** The expressions whose value a node may pass on. */
export function alternativesOf(node: ASTNode): ASTNode[] {
  const { op, args } = node
  if (op === '?:') return args.slice(1).flatMap(alternativesOf)
  return op === 'call' && args[0] === 'coalesce' ? args[1].flatMap(alternativesOf) : [node]
}

/** A literal number, or the value of a query. */
export const isNumeric = ({ op, args }: ASTNode): boolean =>
  op === '-_' ||
  (op === '.' && args[1] === 'value' && pathOf(args[0]) === null) ||
  (op === 'value' && (typeof args === 'number' || typeof args === 'bigint'))
