import type { ASTNode } from '@marcbachmann/cel-js'
import { Environment } from '@marcbachmann/cel-js'
import { Metric } from './metric.js'
import { matchesPattern } from './pattern.js'

/** Stands in for `matches`, under a name of the same length. */
export const linearMatches = 're2like'

/** Stands in for `duration`, whose parser takes the cube of a text's length. */
export const boundedDuration = 'timespan'
const durationCharactersMax = 64
const parseDuration = new Environment().registerVariable('text', 'string').parse('duration(text)')

/** Is called on the list of a macro that reads the event for each item. */
export const boundedItems = 'bounded'
const itemsMax = 1_000

const numeric = (value: unknown): number => Number(value)

/** Mixed arithmetic gives a double, as a person expects who writes `value + 5`. */
const arithmetic = {
  '+': (a: unknown, b: unknown) => numeric(a) + numeric(b),
  '-': (a: unknown, b: unknown) => numeric(a) - numeric(b),
  '*': (a: unknown, b: unknown) => numeric(a) * numeric(b),
  '/': (a: unknown, b: unknown) => numeric(a) / numeric(b),
  '%': (a: unknown, b: unknown) => numeric(a) % numeric(b),
} as const

/** What every expression may use; a bundle adds its aliases to a clone. */
export const library = buildLibrary()

function buildLibrary(): Environment {
  const environment = new Environment({
    homogeneousAggregateLiterals: false,
    limits: { maxAstNodes: 2_000, maxDepth: 50 },
  })
    .registerVariable('payload', 'dyn')
    .registerVariable('headers', 'map<string, dyn>')
    .registerVariable('labels', 'map<string, string>')
    .registerVariable('partition_key', 'string')
    .registerVariable('window_start_ns', 'int')
    .registerVariable('window_end_ns', 'int')
    .registerVariable('watermark_ns', 'int')
    .registerVariable('processing_time_ns', 'int')
    .registerVariable('rule_version', 'int')
    .registerType('Metric', {
      ctor: Metric,
      fields: { value: 'double', has_value: 'bool', labels: 'map<string, string>' },
    })
  for (const [operator, compute] of Object.entries(arithmetic)) {
    environment.registerOperator(`double ${operator} int: double`, compute)
    environment.registerOperator(`int ${operator} double: double`, compute)
  }
  return environment
    .registerOperator('double == int', (a: number, b: bigint) => a === Number(b))
    .registerFunction(`${boundedDuration}(string): google.protobuf.Duration`, durationOf)
    .registerFunction(`list.${boundedItems}(): dyn`, bounded)
    .registerFunction(`map.${boundedItems}(): dyn`, bounded)
    .registerFunction('max(dyn, dyn): double', (a, b) => Math.max(numeric(a), numeric(b)))
    .registerFunction('min(dyn, dyn): double', (a, b) => Math.min(numeric(a), numeric(b)))
    .registerFunction('clamp(dyn, dyn, dyn): double', (value, low, high) =>
      Math.min(Math.max(numeric(value), numeric(low)), numeric(high)),
    )
    .registerFunction('safe_div(dyn, dyn, dyn): double', (a, b, otherwise) =>
      numeric(b) === 0 ? numeric(otherwise) : numeric(a) / numeric(b),
    )
    .registerFunction('int(uint): int', signed)
    .registerFunction('int(google.protobuf.Timestamp): int', (time: Date) =>
      BigInt(Math.floor(time.getTime() / 1_000)),
    )
    .registerFunction('string(google.protobuf.Timestamp): string', (time: Date) =>
      time.toISOString().replace('.000Z', 'Z'),
    )
    .registerFunction('string(google.protobuf.Duration): string', String)
    .registerFunction('last(list): dyn', (list: unknown[]) => list.at(-1) ?? null)
    .registerFunction(`string.${linearMatches}(string): bool`, matchesPattern)
    .registerFunction('coalesce(ast, ast): dyn', coalesce)
}

function signed({ value }: { readonly value: bigint }): bigint {
  if (value < 2n ** 63n) return value
  throw new Error(`${value} is too large for an int`)
}

/** @throws for a text that is no duration. */
export function durationOf(text: string): unknown {
  if (text.length <= durationCharactersMax) return parseDuration({ text })
  throw new Error(`a duration has at most ${durationCharactersMax} characters`)
}

function bounded(items: object): object {
  if ((items instanceof Map ? items.size : Object.keys(items).length) <= itemsMax) return items
  throw new Error(`a macro that reads the event for each item takes at most ${itemsMax} items`)
}

interface CoalesceMacro {
  readonly args: readonly [ASTNode, ASTNode]
}

/** `coalesce(a, b)`: a, or b when a has no value: a missing field, a query without samples, null. */
function coalesce({ args }: CoalesceMacro): unknown {
  return {
    args,
    typeCheck(checker: MacroTools, macro: CoalesceMacro, context: unknown) {
      for (const argument of macro.args) checker.check(argument, context)
      return checker.getType('dyn')
    },
    evaluate(evaluator: MacroTools, macro: CoalesceMacro, context: unknown) {
      try {
        const value = evaluator.run(macro.args[0], context)
        if (value !== null && value !== undefined) return value
      } catch {
        // No value: the second argument stands in.
      }
      return evaluator.run(macro.args[1], context)
    },
  }
}

interface MacroTools {
  check(node: ASTNode, context: unknown): unknown
  getType(name: string): unknown
  run(node: ASTNode, context: unknown): unknown
}
