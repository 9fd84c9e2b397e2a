import type { ASTNode } from '@marcbachmann/cel-js'
import { durationOf } from './cel-library.js'
import { Metric } from './metric.js'
import type { QuickFunction } from './quick-functions.js'
import { asWhole, quickFunctions, quickMethods } from './quick-functions.js'
import { areTimes, timeArithmetic } from './quick-times.js'

/** Computes an expression without the evaluator of CEL: most conditions compare fields and queries with constants, and are asked for
 *  every event. What is out of the ordinary for an event, such as a text where a number is compared, is left to the
 *  evaluator, so there is one meaning.
 *  @returns the value, `unsure`, or undefined for a missing field and a query without samples. */
export type Quick = (scope: object) => unknown

export const unsure = Symbol('ask the evaluator')

/** A constant, or what an event decides. */
interface Part {
  readonly constant: boolean
  /** Whether it is an `int` in CEL. It is a number here. */
  readonly isWhole: boolean
  readonly read: Quick
}

type Fields = Readonly<Record<string, unknown>>

const readPayload: Quick = (scope) => (scope as Fields)['payload'] ?? unsure

/** `steps` is not among the variables, because a rule without named steps may use it as an alias. */
const readSteps: Quick = (scope) => (scope as Fields)['steps'] ?? unsure

/** Each has a function of its own, so that V8 sees one name at each place. */
const variables = new Map<string, Quick>([
  ['payload', readPayload],
  ['headers', (scope) => (scope as Fields)['headers']],
  ['labels', (scope) => (scope as Fields)['labels']],
])

/** @returns null for an expression that has more in it. */
export function compileQuick(node: ASTNode): Quick | null {
  const part = compile(node)
  return part === null || part.constant || part.isWhole ? null : part.read
}

function compile({ op, args }: ASTNode): Part | null {
  switch (op) {
    case 'value':
      return constant(args)
    case 'id': {
      const read = args === 'steps' ? readSteps : variables.get(args)
      return read === undefined ? null : varying(read)
    }
    case '.':
    case '[]':
      return field(args)
    case 'call':
      return args[0] === 'duration' ? duration(args[1]) : call(quickFunctions.get(args[0]), args[1])
    case 'rcall':
      return call(quickMethods.get(args[0]), [args[1], ...args[2]])
    case '!_':
      return negation(args)
    case '&&':
    case '||':
      return join(args, op === '&&')
    default:
      return isOperator(op) ? operation(op, args as [ASTNode, ASTNode]) : null
  }
}

const varying = (read: Quick, isWhole = false): Part => ({ constant: false, isWhole, read })

/** Stands for a part that only the evaluator can compute. */
const opaque = varying(() => unsure)

function constant(given: unknown): Part | null {
  const value =
    typeof given === 'bigint' && Number.isSafeInteger(Number(given)) ? Number(given) : given
  const isKnown = ['number', 'string', 'boolean'].includes(typeof value)
  return isKnown ? { constant: true, isWhole: typeof given === 'bigint', read: () => value } : null
}

function field([target, given]: [ASTNode, ASTNode | string]): Part | null {
  const key = typeof given === 'string' ? given : given.op === 'value' ? given.args : null
  if (typeof key !== 'string') return null
  if (key === 'value' && target.op === '[]') return metric(target.args) ?? property(target, key)
  return property(target, key)
}

function property(target: ASTNode, key: string): Part | null {
  const part = compile(target)
  if (part === null || part.constant || key in Object.prototype) return null
  const { read } = part
  const isPayload = read === readPayload
  return varying((scope) => {
    // V8 inlines the direct call.
    const object = (isPayload ? readPayload(scope) : read(scope)) as Fields | undefined
    if (object === undefined) return undefined
    const value = object.constructor === Object ? object[key] : null
    return value === null ? unsure : value
  })
}

/** `alias["query"].value`. A rule asks with the same scope for every event, so the query is looked up once. */
function metric([alias, query]: readonly [ASTNode, ASTNode]): Part | null {
  if (alias.op !== 'id' || variables.has(alias.args) || query.op !== 'value') return null
  let lastScope: object | null = null
  let found: Metric | null = null
  return varying((scope) => {
    if (scope !== lastScope) {
      const named = ((scope as Fields)[alias.args] as Fields | undefined)?.[query.args as string]
      found = named instanceof Metric ? named : null
      lastScope = scope
    }
    return found === null ? unsure : found.read()
  })
}

function call(called: QuickFunction | undefined, nodes: readonly ASTNode[]): Part | null {
  const reads = nodes.flatMap((node) => compile(node)?.read ?? [])
  if (called?.arity !== nodes.length || reads.length < nodes.length) return null
  const [first, second, third] = reads as [Quick, Quick?, Quick?]
  const { compute, isWhole } = called
  return varying((scope) => {
    const a = first(scope)
    const b = second === undefined ? 0 : second(scope)
    const c = third === undefined ? 0 : third(scope)
    if (a === unsure || b === unsure || c === unsure) return unsure
    if (a === undefined || b === undefined || c === undefined) return undefined
    return compute(a, b, c) ?? unsure
  }, isWhole)
}

/** `duration("5m")` is parsed once. */
function duration([text, ...rest]: readonly ASTNode[]): Part | null {
  if (text?.op !== 'value' || typeof text.args !== 'string' || rest.length > 0) return null
  try {
    const value = durationOf(text.args)
    return varying(() => value)
  } catch {
    return null
  }
}

function negation(node: ASTNode): Part | null {
  const part = compile(node)
  if (part === null || part.constant) return null
  return varying((scope) => {
    const value = part.read(scope)
    return typeof value === 'boolean' ? !value : value === undefined ? undefined : unsure
  })
}

/** `&&` and `||`: one side can decide although the other has no value.
 *  @param isAnd what the deciding value is the opposite of. */
function join([first, second]: [ASTNode, ASTNode], isAnd: boolean): Part | null {
  const [left, right] = [compile(first), compile(second) ?? opaque]
  if (left === null) return null
  return varying((scope) => {
    const one = left.read(scope)
    if (one === !isAnd) return !isAnd
    if (one !== isAnd && one !== undefined) return unsure
    const other = right.read(scope)
    if (other === !isAnd) return !isAnd
    if (other !== isAnd && other !== undefined) return unsure
    return one === undefined || other === undefined ? undefined : isAnd
  })
}

const operators = ['==', '!=', '<', '<=', '>', '>=', '+', '-', '*', '/'] as const
type Operator = (typeof operators)[number]
const arithmetic: readonly Operator[] = ['+', '-', '*', '/']

const isOperator = (op: string): op is Operator => operators.includes(op as Operator)

function compute(operator: Operator, a: number, b: number): number | boolean {
  switch (operator) {
    case '>':
      return a > b
    case '>=':
      return a >= b
    case '<':
      return a < b
    case '<=':
      return a <= b
    case '==':
      return a === b
    case '!=':
      return a !== b
    case '+':
      return a + b
    case '-':
      return a - b
    case '*':
      return a * b
    case '/':
      return a / b
  }
}

/** Two numbers, two times, or two values of one type where they are compared for equality. */
function operation(operator: Operator, nodes: [ASTNode, ASTNode]): Part | null {
  const [left, right] = [compile(nodes[0]), compile(nodes[1])]
  // Whole constants have an arithmetic of their own.
  if (left === null || right === null || (left.constant && right.constant)) return null
  if (left.isWhole && right.isWhole && arithmetic.includes(operator))
    return wholeArithmetic(operator, left, right)
  // Most comparisons have a constant on the right, which needs no call.
  const fixed = right.constant ? right.read({}) : null
  const isEquality = operator === '==' || operator === '!='
  return varying((scope) => {
    const a = left.read(scope)
    const b = fixed ?? right.read(scope)
    if (typeof a === 'number' && typeof b === 'number') return compute(operator, a, b)
    if (a === unsure || b === unsure) return unsure
    if (a === undefined || b === undefined) return undefined
    if (typeof a === 'object' && !isEquality) return onTimes(operator, a, b)
    const isAlike =
      typeof a === 'string'
        ? typeof b === 'string'
        : typeof a === 'boolean' && typeof b === 'boolean'
    return isEquality && isAlike ? (a === b) === (operator === '==') : unsure
  })
}

function onTimes(operator: Operator, a: unknown, b: unknown): unknown {
  if (arithmetic.includes(operator)) return timeArithmetic(operator, a, b) ?? unsure
  return areTimes(a, b) ? compute(operator, Number(a), Number(b)) : unsure
}

/** A division of whole numbers rounds, and is left to the evaluator. */
function wholeArithmetic(operator: Operator, left: Part, right: Part): Part | null {
  if (operator === '/') return null
  return varying((scope) => {
    const a = left.read(scope)
    const b = right.read(scope)
    if (typeof a === 'number' && typeof b === 'number')
      return asWhole(compute(operator, a, b) as number) ?? unsure
    return a === unsure || b === unsure ? unsure : undefined
  }, true)
}
