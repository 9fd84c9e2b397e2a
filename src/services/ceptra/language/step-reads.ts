/** What the conditions of a sequence read of its earlier steps. */
import type { ASTNode } from '@marcbachmann/cel-js'
import { nodes } from './analysis.js'
import type { Expression } from './cel.js'
import { variablePathOf } from './payload-fields.js'

/** A variable and its nested fields, such as `['steps', 'first', 'payload', 'ip']`. */
export type Path = readonly string[]

/** A comparison of a field of the event with a field of an earlier step. */
export interface Equality {
  readonly ofEvent: Path
  readonly ofSteps: Path
}

const eventVariables: readonly unknown[] = ['payload', 'headers', 'labels']

/** The parts of the variable `steps` that a condition can read. `steps.a.payload[payload.key]` can read all of that payload. */
export function stepPathsOf({ ast }: Expression): Path[] {
  const members = [...nodes(ast)].filter((node) => variablePathOf(node)?.[0] === 'steps')
  const inner = new Set(members.flatMap(({ args }) => [...nodes(args)]))
  return members.filter((node) => !inner.has(node)).map((node) => variablePathOf(node) ?? [])
}

/** The equalities without which a condition cannot be true. */
export function equalitiesOf({ op, args }: ASTNode): Equality[] {
  if (op === '&&') return args.flatMap(equalitiesOf)
  if (op !== '==') return []
  const paths = args.map(variablePathOf)
  const ofEvent = paths.find((path) => eventVariables.includes(path?.[0]))
  const ofSteps = paths.find((path) => path?.[0] === 'steps')
  return ofEvent && ofSteps ? [{ ofEvent, ofSteps }] : []
}

/** A comparison of a field of the event with a string, such as `payload.kind == "paid"`. */
export interface Guard {
  readonly path: Path
  readonly text: string
}

/** The guards without which a condition cannot be true. */
export function guardsOf({ op, args }: ASTNode): Guard[] {
  if (op === '&&') return args.flatMap(guardsOf)
  if (op !== '==') return []
  const path = args.map(variablePathOf).find((each) => eventVariables.includes(each?.[0]))
  const text: unknown = args.find((each) => each.op === 'value')?.args
  return path && typeof text === 'string' ? [{ path, text }] : []
}
