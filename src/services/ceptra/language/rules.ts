import { isMonotonic, labelsRead, readsVariable } from './analysis.js'
import type { NamedExpression } from './compile.js'
import { checkGated, compileAs, readLabel } from './compile.js'
import type { Expression } from './cel.js'
import { Expressions } from './cel.js'
import { library } from './cel-library.js'
import type { Dialect } from './dialect.js'
import type { Field } from './fields.js'
import type { Query } from './promql.js'
import type { Sequence } from './sequence.js'
import { assertStepsKnown, hasNamedSteps, readSequence } from './sequence.js'
import type { Template } from './template.js'
import { readTemplates } from './template.js'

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
  readonly condition: Condition
  /** The labels of its lanes: there is one alert for each combination of their values. */
  readonly by: readonly string[]
  /** How long an alert goes on without a match; null emits every match by itself. */
  readonly holdMs: number | null
  /** How long the condition must hold before the alert fires. The alert then lasts while the condition holds. */
  readonly forMs: number | null
  /** Fires when a lane has had no match for so long. */
  readonly absentMs: number | null
  /** A lane without events for so long is dropped, and its alert resolves. */
  readonly forgetMs: number | null
  readonly sequence: Sequence | null
  /** Whether its alerts are followed by a `resolved` event. */
  readonly resolves: boolean
  readonly labels: readonly Template[]
  readonly annotations: readonly Template[]
  /** Fires only when no such event follows in its lane. */
  readonly unless: Absence | null
  readonly channel: string
  readonly payload: readonly NamedExpression[]
  /** Literal attributes of the derived event. */
  readonly attributes: Readonly<Record<string, string>>
  /** What its expressions may read: the position of a query in the bundle for each alias and name. */
  readonly bindings: ReadonlyMap<string, ReadonlyMap<string, number>>
  /** Compiles further expressions in its scope. */
  readonly expressions: Expressions
  /** Positions of the queries that it does read, rising. */
  readonly queries: readonly number[]
}

/** What decides whether a rule matches. */
export interface Condition {
  /** The positions of the queries that it reads. */
  readonly queries: readonly number[]
  /** The labels that its value depends on, directly or through its queries. */
  readonly labels: readonly string[]
  readonly readsEvent: boolean
  readonly readsTime: boolean
  /** Whether it stays true when its windows gain samples. */
  readonly isMonotonic: boolean
}

/** Whether a rule has none of `for`, `absent`, `sequence` and `unless`. */
export const isPlainRule = ({ forMs, absentMs, sequence, unless }: Rule): boolean =>
  (forMs ?? absentMs ?? sequence ?? unless) === null

export const eventVariables = ['payload', 'headers', 'partition_key']
const timeVariables = ['window_start_ns', 'window_end_ns', 'watermark_ns', 'processing_time_ns']

export interface Absence {
  readonly withinMs: number
  readonly when: Expression
}

interface RuleContext {
  readonly queries: readonly NamedQuery[]
  readonly labels: readonly string[]
  readonly warnings: string[]
  readonly dialect: Dialect
}

/** Reads the rules of a phase `classify.cel`. */
export function readRules(phase: Field, context: RuleContext): Rule[] {
  const options = phase.get('options').allow(['bindings', 'rules'])
  const bindings = readBindings(options.get('bindings'), context.queries)
  const expressions = new Expressions([...bindings.keys()], context.dialect)
  return options
    .get('rules')
    .items()
    .map((rule) => readRule(rule, toolsOf(rule, { ...context, bindings, expressions })))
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
    if (names.length === 0)
      field.fail(
        `"${field.text()}" does not name a phase with queries; expected phase.NAME.metrics`,
      )
    bindings.set(alias, new Map(names))
  }
  return bindings
}

interface RuleTools extends RuleContext {
  readonly bindings: Bindings
  readonly expressions: Expressions
}

const gatedOptions = ['for', 'absent', 'sequence', 'forget', 'labels', 'annotations']

/** Options that exclude each other. */
const conflicts = [
  ['absent', ['for', 'hold', 'unless', 'sequence']],
  ['sequence', ['when', 'for', 'unless']],
  ['for', ['unless']],
] as const

function readRule(field: Field, tools: RuleTools): Rule {
  checkOptions(field, tools.dialect)
  const { expressions, bindings } = tools
  const read = new Set<number>()
  const compile = (source: Field, type?: 'bool'): Expression => {
    const expression = compileAs(expressions, source, type)
    for (const position of resolve(source, expression, bindings)) read.add(position)
    return expression
  }
  const optional = (name: string): number | null =>
    field.get(name).present ? field.get(name).duration() : null
  const sequence = readSequence(field.get('sequence'), compile, tools.dialect)
  const absentMs = optional('absent')
  const isImplied = !field.get('when').present && (sequence !== null || absentMs !== null)
  const when = isImplied ? expressions.compile('true') : compile(field.get('when'), 'bool')
  const condition = analyze(when, [...read], tools)
  const emit = field.get('emit').allow(['channel', 'payload', 'schema_key', 'metadata'])
  const payload = emit
    .get('payload')
    .entries()
    .map(([name, value]) => ({ name, expression: compile(value) }))
  const forMs = field.get('for').present ? field.get('for').durationOrZero() : null
  const holdMs = optional('hold')
  const by = readBy(field, [...read], condition, tools)
  const templates = readRuleTemplates(field, when, tools)
  assertLanesStayApart(field.get('labels'), templates.labels, by)
  for (const position of templates.queries) read.add(position)
  if (hasNamedSteps(field.get('sequence'))) {
    const parts = [...templates.labels, ...templates.annotations].flatMap((each) => each.parts)
    for (const part of [...payload.map(({ expression }) => expression), ...parts]) {
      if (typeof part !== 'string') assertStepsKnown(field, part, sequence?.pattern?.steps ?? [])
    }
  }
  return {
    name: field.get('name').text(),
    when,
    condition,
    by,
    holdMs,
    forMs,
    absentMs,
    forgetMs: optional('forget'),
    sequence,
    unless: readAbsence(field.get('unless'), tools),
    resolves: (holdMs ?? forMs ?? absentMs) !== null,
    labels: templates.labels,
    annotations: templates.annotations,
    channel: emit.get('channel').textOr('alerts'),
    payload,
    attributes: readAttributes(emit),
    bindings,
    expressions,
    queries: [...read].sort((a, b) => a - b),
  }
}

function checkOptions(field: Field, dialect: Dialect): void {
  field.allow(['name', 'when', 'by', 'hold', 'unless', 'emit', ...gatedOptions])
  const has = (name: string): boolean => field.get(name).present
  checkGated(field, gatedOptions, dialect)
  for (const [name, others] of conflicts) {
    const other = has(name) ? others.find(has) : undefined
    if (other === undefined) continue
    const remedy = name === 'sequence' && other === 'unless' ? '; add a step with not' : ''
    field.get(other).fail(`${name} cannot be combined with ${other}${remedy}`)
  }
  if (!has('forget')) return
  const lasting = ['absent', 'for'].find(has)
  if (lasting === undefined) return field.get('forget').fail('forget needs absent or for')
  if (field.get('forget').duration() <= field.get(lasting).durationOrZero()) {
    field.get('forget').fail(`forget must be longer than ${lasting}`)
  }
}

/** Only a rule that names its steps has the variable `steps`. */
function toolsOf(rule: Field, tools: RuleTools): RuleTools {
  if (!hasNamedSteps(rule.get('sequence'))) return tools
  if (tools.bindings.has('steps'))
    rule.fail('steps is a variable of this rule: choose another alias')
  return { ...tools, expressions: tools.expressions.withSteps() }
}

function analyze({ ast }: Expression, queries: number[], tools: RuleTools): Condition {
  const { bindings, labels } = tools
  const lookup = (alias: string, name: string): Query | undefined =>
    tools.queries[bindings.get(alias)?.get(name) ?? -1]?.query
  const lanes = queries.flatMap((position) => {
    const { aggregation, by, range } = (tools.queries[position] as NamedQuery).query
    return aggregation === 'topk' || by === null ? labels.filter((each) => each !== range.item) : by
  })
  const named = labelsRead(ast, labels)
  return {
    queries,
    labels: labels.filter((label) => lanes.includes(label) || named.includes(label)),
    readsEvent: readsVariable(ast, eventVariables),
    readsTime: readsVariable(ast, timeVariables),
    isMonotonic: isMonotonic(ast, lookup),
  }
}

/** With `for`, a lane has one state, so its condition must have one value in it. */
function readBy(
  rule: Field,
  queries: readonly number[],
  condition: Condition,
  tools: RuleTools,
): readonly string[] {
  const field = rule.get('by')
  const isLasting = rule.get('for').present && condition.queries.length > 0
  if (!field.present) return isLasting ? condition.labels : lanesOf(queries, tools)
  const by = field.items().map((item) => readLabel(item, tools.labels))
  const missing = condition.labels.filter((label) => isLasting && !by.includes(label))
  if (missing.length === 0) return by
  return field.fail(
    `with for, by must include the labels that the condition depends on: add ${missing.join(', ')}, or aggregate the query`,
  )
}

function readRuleTemplates(
  rule: Field,
  { references: [first] }: Expression,
  tools: RuleTools,
): Pick<Rule, 'labels' | 'annotations' | 'queries'> {
  const value = first === undefined ? null : `${first.alias}[${JSON.stringify(first.query)}].value`
  const queries: number[] = []
  const [labels = [], annotations = []] = ['labels', 'annotations'].map((option) => {
    const templates = readTemplates(rule.get(option), tools, value)
    for (const part of templates.flatMap(({ parts }) => parts)) {
      if (typeof part !== 'string') queries.push(...resolve(rule.get(option), part, tools.bindings))
    }
    return templates
  })
  for (const [name, field] of rule.get('labels').entries()) {
    if (name === 'alertname' || name === 'bundle') field.fail(`ceptra sets the label ${name}`)
  }
  const payload = labels.length + annotations.length > 0 ? rule.get('emit').get('payload') : null
  for (const [name, field] of payload?.entries() ?? []) {
    if (name !== 'labels' && name !== 'annotations') continue
    field.fail(`the rule's ${name} are sent as data.${name}: rename this payload field`)
  }
  return { labels, annotations, queries }
}

/** Alertmanager identifies an alert by its labels: if two lanes had the same, one would resolve the other's alert. */
function assertLanesStayApart(
  fields: Field,
  templates: readonly Template[],
  by: readonly string[],
): void {
  for (const { name, parts } of templates.filter((each) => by.includes(each.name))) {
    const isKept = parts.some(
      (part) => typeof part !== 'string' && labelsRead(part.ast, by).includes(name),
    )
    if (isKept) continue
    fields.get(name).fail(`the label ${name} tells the rule's lanes apart: choose another name`)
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
