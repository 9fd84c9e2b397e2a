import type { NamedExpression } from './compile.js'
import { compileAs } from './compile.js'
import type { Expression } from './cel.js'
import { Expressions } from './cel.js'
import { library } from './cel-library.js'
import type { Field } from './fields.js'
import type { Query } from './promql.js'

/** A query with its place: a rule reads it as `alias["name"]`, where the alias is bound to the phase. */
export interface NamedQuery {
  readonly phase: string
  readonly name: string
  readonly text: string
  readonly query: Query
}

/** What fires, when, and what it says. */
export interface Rule {
  readonly name: string
  readonly when: Expression
  /** The labels of its lanes: there is one alert for each combination of their values. */
  readonly by: readonly string[]
  /** How long an alert goes on without a match; null emits every match by itself. */
  readonly holdMs: number | null
  /** Fires only when no such event follows in its lane. */
  readonly unless: Absence | null
  readonly channel: string
  readonly payload: readonly NamedExpression[]
  /** Literal attributes of the derived event. */
  readonly attributes: Readonly<Record<string, string>>
  /** What its expressions may read: the position of a query in the bundle for each alias and name. */
  readonly bindings: ReadonlyMap<string, ReadonlyMap<string, number>>
  /** Positions of the queries that it does read, rising. */
  readonly queries: readonly number[]
}

export interface Absence {
  readonly withinMs: number
  readonly when: Expression
}

interface RuleContext {
  readonly queries: readonly NamedQuery[]
  readonly labels: readonly string[]
  readonly warnings: string[]
}

/** Reads the rules of a phase `classify.cel`. */
export function readRules(phase: Field, context: RuleContext): Rule[] {
  const options = phase.get('options').allow(['bindings', 'rules'])
  const bindings = readBindings(options.get('bindings'), context.queries)
  const expressions = new Expressions([...bindings.keys()])
  return options
    .get('rules')
    .items()
    .map((rule) => readRule(rule, { ...context, bindings, expressions }))
}

type Bindings = Map<string, Map<string, number>>

function readBindings(fields: Field, queries: readonly NamedQuery[]): Bindings {
  const bindings: Bindings = new Map()
  for (const [alias, field] of fields.entries()) {
    if (library.hasVariable(alias))
      field.fail(`${alias} is a variable of every rule: choose another alias`)
    const phase = /^phase\.(.+)\.metrics$/.exec(field.text())?.[1]
    const names = queries.flatMap((query, position) =>
      query.phase === phase ? [[query.name, position] as const] : [],
    )
    if (names.length === 0) field.fail(`"${field.text()}" is no phase.NAME.metrics with queries`)
    bindings.set(alias, new Map(names))
  }
  return bindings
}

interface RuleTools extends RuleContext {
  readonly bindings: Bindings
  readonly expressions: Expressions
}

function readRule(field: Field, tools: RuleTools): Rule {
  field.allow(['name', 'when', 'by', 'hold', 'unless', 'emit'])
  const { expressions, bindings } = tools
  const when = compileAs(expressions, field.get('when'), 'bool')
  const emit = field.get('emit')
  emit.allow(['channel', 'payload', 'schema_key', 'metadata'])
  const payload = emit
    .get('payload')
    .entries()
    .map(([name, value]) => ({ name, expression: compileAs(expressions, value) }))
  const read = [
    ...resolve(field.get('when'), when, bindings),
    ...payload.flatMap(({ name, expression }) =>
      resolve(emit.get('payload').get(name), expression, bindings),
    ),
  ]
  const queries = [...new Set(read)]
  const by = field.get('by').present ? readLabels(field.get('by'), tools.labels) : null
  return {
    name: field.get('name').text(),
    when,
    by: by ?? lanesOf(queries, tools),
    holdMs: field.get('hold').present ? field.get('hold').duration() : null,
    unless: readAbsence(field.get('unless'), tools),
    channel: emit.get('channel').textOr('alerts'),
    payload,
    attributes: readAttributes(emit),
    bindings,
    queries: queries.sort((a, b) => a - b),
  }
}

/** The positions of the queries that an expression names. */
function resolve(field: Field, { references, source }: Expression, bindings: Bindings): number[] {
  return references.map(({ alias, query }) => {
    const names = bindings.get(alias) ?? new Map<string, number>()
    const position = names.get(query)
    return (
      position ??
      field.fail(
        `${alias} has no query "${query}" (in ${source.trim()}); there are ${[...names.keys()].join(', ')}`,
      )
    )
  })
}

function readLabels(field: Field, labels: readonly string[]): string[] {
  return field.items().map((item) => {
    const label = item.text()
    return labels.includes(label) ? label : item.fail(`no source declares the label ${label}`)
  })
}

/** Without `by`, a rule has the lanes of the queries that it reads; all labels when it reads none, or a bare range. */
function lanesOf(
  queries: readonly number[],
  { queries: all, labels }: RuleTools,
): readonly string[] {
  const lanes = queries.map((position) => all[position]?.query.by ?? labels)
  if (lanes.length === 0) return labels
  return labels.filter((label) => lanes.some((lane) => lane.includes(label)))
}

function readAbsence(field: Field, { expressions, bindings }: RuleTools): Absence | null {
  if (!field.present) return null
  field.allow(['within', 'when'])
  const when = compileAs(expressions, field.get('when'), 'bool')
  resolve(field.get('when'), when, bindings)
  return { withinMs: field.get('within').duration(), when }
}

function readAttributes(emit: Field): Record<string, string> {
  const attributes: Record<string, string> = {}
  if (emit.get('schema_key').present) attributes['dataschema'] = emit.get('schema_key').text()
  for (const [name, value] of emit.get('metadata').entries()) {
    if (!/^[a-z0-9]{1,20}$/.test(name)) {
      value.fail(
        `metadata becomes attributes of the event: "${name}" must be lower-case letters and digits`,
      )
    }
    if (['specversion', 'id', 'time'].includes(name))
      value.fail(`ceptra sets the attribute ${name}: choose another name`)
    attributes[name] = value.text()
  }
  return attributes
}
