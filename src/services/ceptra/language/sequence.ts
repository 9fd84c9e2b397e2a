/** Reads the option `sequence` of a rule. */
import { keysNamed, readsVariable } from './analysis.js'
import type { Expression } from './cel.js'
import { requireFleetGate } from './compile.js'
import type { Dialect } from './dialect.js'
import type { Field } from './fields.js'

/** Conditions that events of one lane must match in this order. */
export interface Sequence {
  readonly withinMs: number
  readonly steps: readonly Expression[]
  /** Null when no step has a name, `next` or `not`. */
  readonly pattern: Pattern | null
}

export interface Pattern {
  readonly steps: readonly Step[]
  /** No event may match one of these between the last step and the end of `within`. */
  readonly forbiddenAfter: readonly Expression[]
  /** Whether a match ends only the unfinished matches that share an event with it. Otherwise it ends all that began before it ended. */
  readonly keepsOverlaps: boolean
}

export interface Step {
  /** Later expressions read its event as `steps.NAME`. */
  readonly name: string | null
  readonly when: Expression
  /** Whether only the very next event of the lane can match it. */
  readonly isNext: boolean
  /** No event may match one of these between the previous step and this one. */
  readonly forbiddenBefore: readonly Expression[]
}

type Compile = (source: Field, type: 'bool') => Expression

const stepsMax = 16

/** Whether the expressions of a rule have the variable `steps`. */
export const hasNamedSteps = (sequence: Field): boolean =>
  sequence
    .get('steps')
    .items()
    .some((step) => step.get('name').present)

export function readSequence(field: Field, compile: Compile, dialect: Dialect): Sequence | null {
  if (!field.present) return null
  const items = field.allow(['within', 'steps']).get('steps').items()
  if (items.length < 2 || items.length > stepsMax) {
    field.get('steps').fail(`steps must be a list of 2 to ${stepsMax} conditions`)
  }
  const withinMs = field.get('within').duration()
  const detailed = items.find(({ isMap }) => isMap)
  if (detailed !== undefined) requireFleetGate(detailed, dialect, 'a step with options')
  const pattern = readPattern(items, compile, dialect)
  const steps = pattern.steps.map(({ when }) => when)
  return { withinMs, steps, pattern: detailed === undefined ? null : pattern }
}

/** Refuses an expression that reads a step which has not happened when it is evaluated. */
export function assertStepsKnown(field: Field, { ast }: Expression, steps: readonly Step[]): void {
  const names = steps.flatMap(({ name }) => name ?? [])
  const unknown = keysNamed(ast, 'steps').find((name) => !names.includes(name))
  if (unknown === undefined) return
  field.fail(`no earlier step is named ${unknown}; there are ${names.join(', ') || 'none'}`)
}

function readPattern(items: readonly Field[], compile: Compile, dialect: Dialect): Pattern {
  const steps: Step[] = []
  const forbidden: Expression[] = []
  const isNamed = items.some((item) => item.get('name').present)
  const conditions: Expression[] = []
  const condition = (field: Field): Expression => {
    const expression = compile(field, 'bool')
    if (isNamed) assertStepsKnown(field, expression, steps)
    conditions.push(expression)
    return expression
  }
  for (const item of items) {
    if (item.get('not').present) {
      if (steps.length === 0) item.fail('a sequence cannot begin with not')
      forbidden.push(condition(item.allow(['not']).get('not')))
      continue
    }
    const when = condition(
      item.isMap ? item.allow(['name', 'when', 'next', 'not']).get('when') : item,
    )
    const name = readName(item.get('name'), steps)
    const isNext = readNext(item.get('next'))
    if (isNext && (steps.length === 0 || forbidden.length > 0)) {
      item.fail('a step with next must follow a step with when')
    }
    steps.push({ name, when, isNext, forbiddenBefore: forbidden.splice(0) })
  }
  const readsSteps = isNamed && conditions.some(({ ast }) => readsVariable(ast, ['steps']))
  return {
    steps,
    forbiddenAfter: forbidden,
    keepsOverlaps: readsSteps && dialect.overlaps === true,
  }
}

function readName(field: Field, earlier: readonly Step[]): string | null {
  if (!field.present) return null
  const name = field.text()
  if (!/^[a-zA-Z]\w*$/.test(name) || name in Object.prototype) {
    field.fail(`"${name}" cannot name a step: use letters, digits and underscores`)
  }
  if (earlier.some((step) => step.name === name)) field.fail(`two steps are named ${name}`)
  return name
}

function readNext(field: Field): boolean {
  const text = field.textOr('false')
  if (text !== 'true' && text !== 'false') field.fail('next must be true or false')
  return text === 'true'
}
