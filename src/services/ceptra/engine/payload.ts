import { toPlain } from '../language/cel.js'
import type { Rule } from '../language/rules.js'
import type { Template } from '../language/template.js'
import type { PipelineCounts } from './pipeline.js'
import type { Judgement } from './scope.js'
import { asLabel, shortened } from './sources.js'

/** A channel keeps thousands of payloads, and a sender decides how large they are. */
export const payloadCharactersMax = 8 * 1024

/** Evaluates `emit.payload`. A field whose expression has no value is left out, and one that does not fit says so. */
export function payloadOf(
  { payload }: Rule,
  variables: object,
  { counts, charactersMax }: { counts: PipelineCounts; charactersMax: number },
): Record<string, unknown> {
  const data: Record<string, unknown> = {}
  let room = charactersMax
  for (const { name, expression } of payload) {
    const value = expression.attempt(variables)
    const plain = toPlain(value)
    const length = lengthOf(plain)
    if (value === undefined || length > room) counts.errors++
    if (length > room) data[name] = `[omitted: ${length} characters]`
    else if (value !== undefined) {
      data[name] = plain
      room -= length
    }
  }
  return data
}

/** Evaluates labels or annotations. An expression without a value gives the empty text. */
export function render(
  templates: readonly Template[],
  variables: object,
  counts: PipelineCounts,
): Record<string, string> {
  const textOf = (part: Template['parts'][number]): string => {
    if (typeof part === 'string') return part
    const value = part.attempt(variables)
    if (value === undefined) counts.errors++
    return value === undefined || value === null ? '' : shortened(asLabel(value))
  }
  return Object.fromEntries(templates.map(({ name, parts }) => [name, parts.map(textOf).join('')]))
}

/** The values of the queries that a rule reads, by `alias.name`. */
export function readingsOf(rule: Rule, judgement: Judgement): Record<string, number | null> {
  const readings: Record<string, number | null> = {}
  for (const [alias, queries] of rule.bindings) {
    for (const [name, position] of queries) {
      if (!rule.queries.includes(position)) continue
      readings[`${alias}.${name}`] = judgement.read(position) ?? null
    }
  }
  return readings
}

function lengthOf(value: unknown): number {
  if (typeof value === 'object') return JSON.stringify(value).length
  return typeof value === 'string' ? value.length : 0
}
