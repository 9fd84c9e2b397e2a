import { createHash } from 'node:crypto'
import { checkFleetOptions, compileAs, located, readLabel, requireGate } from './compile.js'
import type { Dialect, NamedExpression } from './compile.js'
import { currentDialect } from './dialect.js'
import { Field } from './fields.js'
import type { Expression } from './cel.js'
import { Expressions } from './cel.js'
import { compilePattern } from './pattern.js'
import type { Query } from './promql.js'
import { parseQuery } from './promql.js'
import { readRules } from './rules.js'
import type { NamedQuery, Rule } from './rules.js'
import { readSink } from './sink.js'
import type { Sink } from './sink.js'
import type { TimePolicy } from './time-policy.js'
import { readTimePolicy } from './time-policy.js'

/** Which events a bundle takes, and what it measures of them. */
export interface Source {
  readonly name: string
  /** Null takes every event. */
  readonly when: Expression | null
  readonly labels: readonly NamedExpression[]
  /** A number is a sample, true is 1, anything else is none. */
  readonly samples: readonly NamedExpression[]
}

/** A bundle that can run: everything in it was parsed, resolved and type-checked. */
export interface Bundle {
  readonly name: string
  readonly version: number
  readonly text: string
  readonly dialect: Dialect
  readonly time: TimePolicy
  /** The label whose value senders use as the partition key; null if the bundle does not say. */
  readonly partitionKey: string | null
  /** The most values of a label in one partition. */
  readonly laneDomains: ReadonlyMap<string, number>
  /** All labels that sources declare, sorted. */
  readonly labels: readonly string[]
  readonly sources: readonly Source[]
  readonly queries: readonly NamedQuery[]
  readonly rules: readonly Rule[]
  readonly sinks: readonly Sink[]
  /** What was accepted, and may not do what its author expects. */
  readonly warnings: readonly string[]
}

/** Compiles the YAML of a bundle.
 *  @throws BundleError whose message begins with the line. */
export function compileBundle(text: string, dialect = currentDialect): Bundle {
  const root = Field.parse(text).allow(['bundle', 'workflow'])
  const head = root.get('bundle')
  head.allow(['name', 'def_version', 'policy_version', 'lane_domains', 'time', 'partition_key'])
  checkFleetOptions(head, ['partition_key'], dialect)
  const key = head.get('partition_key')
  const phases = root.get('workflow').allow(['name', 'phases']).get('phases').items()
  const warnings: string[] = []
  const ofType = (type: RegExp): Field[] => phases.filter((phase) => type.test(typeOf(phase)))
  const sources = ofType(/^source\./).map((phase) => readSource(phase, dialect))
  if (sources.length === 0) root.get('workflow').fail('a phase of type source.events is missing')
  const labels = [...new Set(sources.flatMap((source) => source.labels.map(({ name }) => name)))]
  const declared: Declared = {
    labels: labels.sort(),
    metrics: new Set(sources.flatMap((source) => source.samples.map(({ name }) => name))),
  }
  const queries = ofType(/^aggregate\.promql$/).flatMap((phase) =>
    readQueries(phase, declared, dialect),
  )
  const rules = ofType(/^classify\.cel$/).flatMap((phase) =>
    readRules(phase, { queries, labels: declared.labels, warnings, dialect }),
  )
  const sinks = ofType(/^sink\.http$/).map((phase) => readSink(phase, dialect))
  // Names are part of the ids of alerts and of the cursors of sinks: with two alike, one would swallow the other's alerts.
  assertUnique(
    'rule',
    ofType(/^classify\.cel$/).flatMap((phase) => phase.get('options').get('rules').items()),
  )
  assertUnique('sink', ofType(/^sink\.http$/))
  assertUnique('phase', ofType(/^aggregate\.promql$/))
  for (const { name, channel } of sinks) {
    if (rules.some((rule) => rule.channel === channel)) continue
    warnings.push(`sink ${name}: no rule of this bundle emits to the channel ${channel}`)
  }
  for (const phase of ofType(/^sink\.checkpoint$/)) {
    warnings.push(`phase ${nameOf(phase)}: snapshots are taken by themselves`)
  }
  return {
    name: readBundleName(head.get('name')),
    version: head.get('def_version').present ? head.get('def_version').count() : 1,
    text,
    dialect,
    time: readTimePolicy(head.get('time'), { dialect, labels, queries, rules }),
    partitionKey: key.present ? readLabel(key, labels) : null,
    laneDomains: readLaneDomains(head.get('lane_domains'), declared),
    labels: declared.labels,
    sources,
    queries,
    rules,
    sinks,
    warnings,
  }
}

interface Declared {
  readonly labels: readonly string[]
  readonly metrics: ReadonlySet<string>
}

const phaseTypes = /^(source\.\w+|aggregate\.promql|classify\.cel|sink\.(http|checkpoint))$/

function typeOf(phase: Field): string {
  phase.allow(['name', 'type', 'options'])
  const type = phase.get('type').text()
  if (!phaseTypes.test(type)) {
    phase
      .get('type')
      .fail(
        `"${type}" is not a phase type; there are source.events, aggregate.promql, classify.cel and sink.http`,
      )
  }
  return type
}

/** Names one text of a bundle, such as `quakes@2#9f2c41d07b3e`: a version that waits may be defined again. */
export const bundleId = ({ name, version, text }: Bundle): string =>
  `${name}@${version}#${createHash('sha256').update(text).digest('hex').slice(0, 12)}`

const nameOf = (phase: Field): string => phase.get('name').text()

function assertUnique(what: string, fields: readonly Field[]): void {
  const names = fields.map(nameOf)
  const second = fields.find((field, position) => names.indexOf(nameOf(field)) < position)
  second?.fail(`there is a ${what} named ${nameOf(second)} already: choose another name`)
}

function readBundleName(field: Field): string {
  const name = field.text()
  if (!/^[a-z0-9][a-z0-9_-]{0,62}$/i.test(name)) {
    field.fail('the name of a bundle has up to 63 letters, digits, dashes and underscores')
  }
  return name
}

function readLaneDomains(field: Field, { labels }: Declared): Map<string, number> {
  const domains = new Map<string, number>()
  for (const [label, domain] of field.entries()) {
    if (!labels.includes(label)) domain.fail(`no source declares the label ${label}`)
    domains.set(label, domain.allow(['max_per_partition']).get('max_per_partition').count())
  }
  return domains
}

function readSource(phase: Field, dialect: Dialect): Source {
  const options = phase.get('options')
  options.allow(['when', 'labels', 'samples'])
  const expressions = new Expressions([], dialect)
  const when = options.get('when')
  return {
    name: nameOf(phase),
    when: when.present ? compileAs(expressions, when, 'bool') : null,
    labels: readNamed(expressions, options.get('labels')),
    samples: readNamed(expressions, options.get('samples')),
  }
}

function readNamed(expressions: Expressions, fields: Field): NamedExpression[] {
  return fields.entries().map(([name, field]) => {
    if (!/^[a-zA-Z_]\w*$/.test(name))
      field.fail(`"${name}" is not a valid name: use letters, digits and underscores`)
    return { name, expression: compileAs(expressions, field) }
  })
}

function readQueries(phase: Field, declared: Declared, dialect: Dialect): NamedQuery[] {
  const options = phase.get('options').allow(['window', 'queries'])
  const window = options.get('window')
  const windowMs = window.present ? window.duration() : null
  return options
    .get('queries')
    .entries()
    .map(([name, entry]) => {
      const field = entry.allow(['expression']).get('expression')
      const text = field.text().trim()
      const query = located(field, () => parseQuery(text))
      checkQuery(field, query, declared)
      if (query.range.offsetMs > 0) requireGate(field, dialect, 'offset')
      if (windowMs !== null && query.range.windowMs % windowMs !== 0) {
        window.fail(
          `the window of ${name} is not a multiple of the phase's window ${window.text()}`,
        )
      }
      return { phase: nameOf(phase), name, text, query }
    })
}

function checkQuery(field: Field, { range, by }: Query, { labels, metrics }: Declared): void {
  if (!metrics.has(range.metric)) {
    field.fail(`no source has samples named ${range.metric}; there are ${[...metrics].join(', ')}`)
  }
  const used = [
    ...range.matchers.map(({ label }) => label),
    ...(by ?? []),
    ...[range.item].filter(Boolean),
  ]
  const unknown = used.find((label) => !labels.includes(label))
  if (unknown !== undefined) {
    field.fail(`no source declares the label ${unknown}; there are ${labels.join(', ')}`)
  }
  // A pattern that fails at the first event would stop every replica.
  for (const { operator, text } of range.matchers) {
    if (operator.endsWith('~')) located(field, () => compilePattern(text))
  }
}
