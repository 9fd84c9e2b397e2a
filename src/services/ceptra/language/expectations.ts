/** What an expression expects of the fields that it reads. */
import type { ASTNode } from '@marcbachmann/cel-js'
import { nodes } from './analysis.js'
import type { Expression } from './cel.js'
import { alternativesOf, isNumeric, requiredPaths, variablePathOf } from './payload-fields.js'
import type { Quick } from './quick.js'
import { compileQuick } from './quick.js'

export interface Expectation {
  /** Begins with `payload` or `headers`. */
  readonly path: readonly string[]
  /** Whether it is read outside `has` and `coalesce`. */
  readonly isRequired: boolean
  /** The types with which it is compared for equality, such as `a number`. CEL takes any other type for unequal, without an error. */
  readonly types: readonly string[]
  /** The conditions on other fields that `&&` joins to those comparisons. */
  readonly guards: readonly Quick[]
}

interface Comparison {
  readonly node: ASTNode
  readonly key: string
  readonly type: string
}

export function expectationsOf(expression: Expression): Expectation[] {
  const all = [...nodes(expression.ast)]
  const checksTypes = all.some(({ op, args }) => op === 'call' && args[0] === 'type')
  const comparisons = checksTypes ? [] : all.flatMap(comparisonsIn)
  const required = requiredPaths(expression).map((path) => JSON.stringify(path))
  return [...new Set([...required, ...comparisons.map(({ key }) => key)])].flatMap((key) => {
    const path = (JSON.parse(key) as string[] | null) ?? []
    if (path[0] !== 'payload' && path[0] !== 'headers') return []
    const own = comparisons.filter((comparison) => comparison.key === key)
    return {
      path,
      isRequired: required.includes(key),
      types: [...new Set(own.map(({ type }) => type))],
      guards: guardsOf(all, own, key),
    }
  })
}

const keyOf = (node: ASTNode): string => JSON.stringify(variablePathOf(node))

function comparisonsIn(node: ASTNode): Comparison[] {
  const compare = (field: ASTNode, other: ASTNode): Comparison[] => {
    const type = staticTypeOf(other)
    return type === null
      ? []
      : alternativesOf(field).map((each) => ({ node, key: keyOf(each), type }))
  }
  const { op, args } = node
  if (op === '==' || op === '!=')
    return [...compare(args[0], args[1]), ...compare(args[1], args[0])]
  return op === 'in' && args[1].op === 'list'
    ? args[1].args.flatMap((item) => compare(args[0], item))
    : []
}

function staticTypeOf(node: ASTNode): string | null {
  const [variable] = variablePathOf(node) ?? []
  if (variable === 'labels') return 'a string'
  if (variable === undefined && isNumeric(node)) return 'a number'
  const type = node.op === 'value' ? typeof node.args : ''
  return type === 'string' || type === 'boolean' ? `a ${type}` : null
}

/** Only conditions before the comparisons count, so that two fields of the wrong type do not excuse each other. */
function guardsOf(
  all: readonly ASTNode[],
  comparisons: readonly Comparison[],
  key: string,
): Quick[] {
  return all
    .flatMap(({ op, args }) => {
      if (op !== '&&' && op !== '?:') return []
      const guarded = new Set(nodes(args[1]))
      return comparisons.every(({ node }) => guarded.has(node)) ? conjunctsOf(args[0]) : []
    })
    .filter((guard) => [...nodes(guard)].every((node) => keyOf(node) !== key))
    .flatMap((guard) => compileQuick(guard) ?? [])
}

const conjunctsOf = (node: ASTNode): ASTNode[] =>
  node.op === '&&' ? node.args.flatMap(conjunctsOf) : [node]
