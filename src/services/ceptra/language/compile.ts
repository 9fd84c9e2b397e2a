import type { Expression, Expressions } from './cel.js'
import type { Dialect } from './dialect.js'
import type { Field } from './fields.js'
import { BundleError } from './fields.js'

/** An expression under the name of what it computes. */
export interface NamedExpression {
  readonly name: string
  readonly expression: Expression
}

export type { Dialect }

/** Refuses an option that nodes of an earlier release do not know. */
export function requireGate(field: Field, { legacy }: Dialect, option = field.name): void {
  if (!legacy || !field.present) return
  field.fail(
    `${option} needs the feature gate ceptra-alert-lifecycle: upgrade every node, then run \`clustor upgrade finalize\``,
  )
}

/** Checks the gated options of a map. An empty one is refused too: nodes of an earlier release do not know its name. */
export function checkGated(map: Field, names: readonly string[], dialect: Dialect): void {
  for (const [name, field] of map.entries()) {
    if (!names.includes(name)) continue
    if (!field.present) field.fail(`${name} has no value`)
    requireGate(field, dialect)
  }
}

/** Refuses an option that is behind the gate `ceptra-fleets`. */
export function requireFleetGate(field: Field, { fleet }: Dialect, option = field.name): void {
  if (fleet === true) return
  field.fail(
    `${option} needs the feature gate ceptra-fleets: upgrade every node, then run \`clustor upgrade finalize\``,
  )
}

/** Checks the options of a map that are behind the gate `ceptra-fleets`. */
export function checkFleetOptions(map: Field, names: readonly string[], dialect: Dialect): void {
  for (const [name, field] of map.entries()) {
    if (!names.includes(name)) continue
    if (!field.present) field.fail(`${name} has no value`)
    requireFleetGate(field, dialect)
  }
}

/** Reads the name of a label that a source declares. */
export function readLabel(field: Field, labels: readonly string[]): string {
  const label = field.text()
  return labels.includes(label) ? label : field.fail(`no source declares the label ${label}`)
}

/** Compiles the expression in a field, so that an error names its line. */
export function compileAs(expressions: Expressions, field: Field, type?: 'bool'): Expression {
  const expression = located(field, () => expressions.compile(field.text()))
  if (type !== undefined && expression.type !== type && expression.type !== 'dyn') {
    field.fail(`${field.name} must be true or false, and is of type ${expression.type}`)
  }
  return expression
}

/** Runs a parser over the text of a field, and gives its error the field's line. */
export function located<Result>(field: Field, parse: () => Result): Result {
  try {
    return parse()
  } catch (error) {
    if (error instanceof BundleError || !(error instanceof Error)) throw error
    const offset = 'offset' in error ? Number(error.offset) : 0
    return field.fail(
      `${field.name}: ${error.message}, at "${field.text().slice(offset, offset + 20)}"`,
      offset,
    )
  }
}
